// The hook through which the kit creates spans, so that it depends on no tracing library.

import { describeArgument, invalidArgumentError, platform, sharedWeakMap } from '../../client/internal.js';
import { toErrorRecord } from './errors.js';
import { parseTraceContext, type StoredTrace, type TraceContext } from './trace-context.js';

/** What a span covers. */
export interface TracedOperation {
  /**
   * `create`: an event or task is created. `process`: a handler gets an event, or a worker runs a task until it ends, fails or
   * waits. `step`, `undo`, `confirm`: that function of a step runs. `flush`: a follower flushes a batch.
   */
  readonly kind: 'create' | 'process' | 'step' | 'undo' | 'confirm' | 'flush';
  /** The prefix of the log, the follower or the queue. */
  readonly prefix: string;
  /** The id of the event or task. */
  readonly id?: string | undefined;
  /** The type of the event, or the name of the step. */
  readonly name?: string | undefined;
  readonly attempt?: number | undefined;
  /** The span's parent: a stored context, the caller's `active` span, or `none` for a new trace. */
  readonly parent: TraceContext | 'active' | 'none';
  /** The stored contexts of the events or the task that it handles. */
  readonly links?: readonly TraceContext[] | undefined;
}

/** A span of your tracing library. */
export interface TraceSpan {
  /** The span's own context. The kit stores that of a `create` span, unless it is invalid. */
  readonly context: TraceContext | undefined;
  /** Calls `fn` once, with this span as the active one, and returns its result. */
  run<T>(fn: () => T): T;
  /** Called once. `failure` is set if the operation has failed. */
  end(failure?: { readonly error: unknown }): void;
}

/** Starts a span. If it or a method of the span throws, the kit warns once and continues. */
export type Tracer = (operation: TracedOperation) => TraceSpan;

/** Returns the context that a new event or task stores. */
export type TraceSource = (prefix: string, id: string, name?: string) => TraceContext | undefined;

const tracerByProcess = sharedWeakMap<object, Tracer>('tracerByProcess');
let hasWarned = false;

/**
 * Turns trace propagation on for all logs and queues of this process, or off with `undefined`. Events and tasks then store
 * their trace context, and their handlers continue it. The package's `examples/opentelemetry` has a tracer for OpenTelemetry.
 *
 * @example
 * ```ts
 * import { setTracer } from 'kvorum/kit';
 *
 * setTracer(({ kind, prefix }) => ({ context: undefined, run: (fn) => fn(), end: () => console.log(kind, prefix) }));
 * ```
 */
export function setTracer(tracer: Tracer | undefined): void {
  hasWarned = false;
  if (tracer === undefined) tracerByProcess.delete(globalThis);
  else if (typeof tracer === 'function') tracerByProcess.set(globalThis, tracer);
  else throw invalidArgumentError(`setTracer takes a function or undefined, not ${describeArgument(tracer)}`);
}

export const traceCreation: TraceSource = (prefix, id, name) =>
  guardTracer(() => {
    const span = tracerByProcess.get(globalThis)?.({ kind: 'create', prefix, id, name, parent: 'active' });
    span?.end();
    return parseTraceContext(span?.context);
  });

/** The parent and the links of the span that handles a stored event or task. */
export function continueTrace(stored: StoredTrace | undefined): Pick<TracedOperation, 'parent' | 'links'> {
  const context = parseTraceContext(stored);
  if (context === undefined) return { parent: 'none' };
  return { parent: stored?.isLink === true ? 'none' : context, links: [context] };
}

/** Runs `fn` in a span if there is a tracer. `handledFailure` returns a failure that `fn` did not throw. */
export function withSpan<T>(
  describe: () => TracedOperation,
  fn: () => Promise<T>,
  handledFailure?: () => { readonly error: unknown } | undefined,
): Promise<T> {
  const tracer = tracerByProcess.get(globalThis);
  const span = tracer && guardTracer(() => tracer(describe()));
  if (span === undefined) return fn();
  // A faulty tracer must neither skip nor repeat the work.
  let started: Promise<T> | undefined;
  const startOnce = (): Promise<T> => (started ??= fn());
  void guardTracer(() => span.run(startOnce));
  const result = startOnce();
  result.then(
    () => guardTracer(() => span.end(handledFailure?.())),
    (error: unknown) => guardTracer(() => span.end({ error })),
  );
  return result;
}

function guardTracer<T>(call: () => T): T | undefined {
  try {
    return call();
  } catch (error) {
    if (!hasWarned)
      platform.warn(`the function given to setTracer failed, so spans are missing: ${toErrorRecord(error).message}`);
    hasWarned = true;
    return undefined;
  }
}
