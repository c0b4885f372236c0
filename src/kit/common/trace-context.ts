// Validates the W3C trace context that events and tasks store (https://www.w3.org/TR/trace-context/). This file has no
// Node imports.

/** The values of the W3C headers of the same names. */
export interface TraceContext {
  /** The ids of the trace and of the span that created the event or task. */
  readonly traceparent: string;
  /** Data of tracing vendors. It is dropped if it is invalid or has more than 512 characters. */
  readonly tracestate?: string | undefined;
}

/** The field `trace` in the header of an event or a task. It may be invalid, so readers use `parseTraceContext`. */
export interface StoredTrace extends TraceContext {
  /** The event is older than the follower that handles it, so the handler only links to its trace. */
  readonly isLink?: true | undefined;
}

const traceparentPattern = /^(?!ff)([\da-f]{2})(-(?!0{32})[\da-f]{32}-(?!0{16})[\da-f]{16}-[\da-f]{2})(-|$)/;
const tracestateMemberPattern = /^[ \t]*(?:[a-z\d][a-z\d_*/@-]*=[ -<>-~]+\t*)?$/;
const tracestateCharactersMax = 512;

/** Returns only the two fields, or `undefined` if `given` has no valid `traceparent`. */
export function parseTraceContext(given: unknown): TraceContext | undefined {
  if (typeof given !== 'object' || given === null) return undefined;
  const { traceparent, tracestate } = given as Partial<Record<keyof TraceContext, unknown>>;
  const [, version, fields, more] = (typeof traceparent === 'string' && traceparentPattern.exec(traceparent)) || [];
  // Only a later version may have more fields, and it is passed on as version 00.
  if (fields === undefined || (version === '00' && more !== '')) return undefined;
  return { traceparent: `00${fields}`, ...(isTracestate(tracestate) && { tracestate }) };
}

function isTracestate(value: unknown): value is string {
  if (typeof value !== 'string' || value === '' || value.length > tracestateCharactersMax) return false;
  return value.split(',').every((member) => tracestateMemberPattern.test(member));
}
