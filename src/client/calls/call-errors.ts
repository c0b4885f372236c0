// Builds the errors that client calls throw. Each error is created after the public method has awaited its
// response, so that the stack trace leads to the caller and a successful call does not pay for capturing one.

import { fromByteString, type ByteString } from '../../base/bytes.js';
import { isErrorCode, KvorumError } from '../../base/errors.js';
import { countOf } from '../../base/plural.js';
import type { ClientOperation, Revision } from '../../kv/commands.js';
import type { WriteResponse } from '../../wire/clients/responses.js';
import type { EngineRequest, EngineResult, EngineWrite } from '../engine/requests.js';
import { operationTraits } from '../engine/requests.js';
import { Entry } from '../entry.js';
import { ConflictError } from './errors.js';
import { isFinalRejection, refusalError } from '../engine/failures.js';

export interface CallContext {
  readonly operation: string;
  readonly key?: string;
  readonly start?: string;
  readonly end?: string;
}

/** The maximum length of a key in `details`. */
const shownKeyCharactersMax = 100;
const unprintablePattern = /[\p{C}\p{Z}\\"]/gu;
const decoder = new TextDecoder();
const refusalStacksPerSecondMax = 100;
let refusals = { second: 0, count: 0 };

/**
 * Formats a key for a message. Characters that could confuse a terminal or log are escaped as in JSON, and a
 * long key is truncated with an ellipsis.
 */
export function formatKey(key: ByteString): string {
  const text = decoder.decode(fromByteString(key.slice(0, 4 * shownKeyCharactersMax)));
  const short = text.length > shownKeyCharactersMax ? `${text.slice(0, shownKeyCharactersMax)}…` : text;
  return short.replace(unprintablePattern, (character) =>
    character === ' ' ? ' ' : `\\u${(character.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}`,
  );
}

/**
 * The error for a request that failed in the engine or on a node. `call` overrides the name of the operation.
 */
export function withCallContext(error: KvorumError, request: EngineRequest, call?: string): KvorumError {
  // Only the bounds of an increment make a node refuse a transaction with CONFLICT.
  const isUnmet = request.kind === 'transaction' && error.code === 'CONFLICT';
  const context = isUnmet ? { ...callContext(request), unmet: true } : callContext(request);
  return withContext(call === undefined ? context : { ...context, operation: call }, error);
}

/**
 * Like `withCallContext`, for the tracing channel. An `OVERLOADED` error gets no stack trace, so it does not count
 * against `refusalStacksPerSecondMax`.
 */
export function withTraceContext(error: KvorumError, request: EngineRequest): KvorumError {
  return withContext(callContext(request), error, () => false);
}

/** The error for an update, whether its read or its write failed. */
export function withUpdateContext(error: KvorumError, key: ByteString): KvorumError {
  return withKeyContext('update', key, error);
}

/**
 * Adds a call's earlier conflicts to the message of its timeout. The deadline usually strikes during a request, whose
 * own error looks like an outage. The code and the outcome stay as they are.
 */
export function withConflictCount(error: KvorumError, conflicts: number): KvorumError {
  if (error.code !== 'TIMEOUT' || conflicts === 0) return error;
  const { outcome, details, cause } = error;
  const message = `${error.message}; before that, the call lost time to contention: it conflicted with other writes ${countOf(conflicts, 'time')}`;
  return new KvorumError('TIMEOUT', message, { outcome, details: { ...details, conflicts }, cause });
}

/** Adds the operation and the key to an error's message and details. */
export function withKeyContext(operation: string, key: ByteString, error: KvorumError): KvorumError {
  return withContext({ operation, key: formatKey(key) }, error);
}

/** The error for a write that was applied but whose previous entry could not be read. */
export function previousEntryReadError(
  error: KvorumError,
  operation: ClientOperation,
  revision: Revision,
): KvorumError {
  const { code, cause, details } = withCallContext(error, { kind: 'write', operation });
  const message = `the write took effect, but the previous entry could not be read: ${error.message}`;
  const allDetails = { ...details, revision };
  return withCodeInStack(new KvorumError(code, message, { outcome: 'applied', details: allDetails, cause }));
}

function withContext(what: CallContext, error: KvorumError, takeStack: () => boolean = takeRefusalStack): KvorumError {
  const { code, outcome, cause } = error;
  const details = { ...what, ...error.details };
  const known = isErrorCode(code);
  const message = prefixMessage(what, error.message);
  const options = { outcome, details, cause };
  if (code === 'OVERLOADED' && !takeStack()) return withCodeInStack(refusalError(message, options));
  const made = new KvorumError(known ? code : 'INTERNAL', message, options);
  // Preserve an unknown code from a newer node.
  if (!known) Object.defineProperty(made, 'code', { value: code, enumerable: true });
  return withCodeInStack(made);
}

/** Whether another refusal may capture a stack in this second. Thousands of them would take most of a core. */
function takeRefusalStack(): boolean {
  const second = Math.floor(performance.now() / 1_000);
  if (second !== refusals.second) refusals = { second, count: 0 };
  return ++refusals.count <= refusalStacksPerSecondMax;
}

/** The error for a `connect` that reached no leader. `seen` describes the state of each endpoint. */
export function connectError(
  failure: KvorumError,
  timeoutMs: number,
  seen: { readonly description: string; readonly endpoints: Readonly<Record<string, string>> },
): KvorumError {
  const details = { ...failure.details, operation: 'connect', timeoutMs, endpoints: seen.endpoints };
  if (failure.code === 'ABORTED') {
    const message = 'connect was aborted before a leader responded';
    return withCodeInStack(new KvorumError('ABORTED', message, { details, cause: failure.cause }));
  }
  if (isFinalRejection(failure) || failure.code === 'OVERLOADED') {
    return withCodeInStack(new KvorumError(failure.code, `connect: ${failure.message}`, { details, cause: failure }));
  }
  const message =
    failure.code === 'IDENTITY'
      ? `${failure.message} (${seen.description}); check the endpoints and the CA (tls.ca)`
      : `no leader responded within ${timeoutMs} ms (${seen.description}); check the endpoints and that a majority of the nodes is running`;
  return withCodeInStack(new KvorumError('UNAVAILABLE', message, { details, cause: failure }));
}

/** The error for a write whose condition did not hold. */
export function conflictError(
  operation: ClientOperation,
  response: Pick<WriteResponse, 'revision' | 'current'>,
): ConflictError {
  const current = response.current === undefined ? undefined : new Entry(response.current);
  const wanted = operationTraits(operation).condition(operation)?.revision;
  const found = current === undefined ? 'the key does not exist' : `the key is at revision ${current.modRevision}`;
  const expected = wanted === 0 ? 'it should not exist' : `revision ${wanted} was expected`;
  const details = { ...callContext({ kind: 'write', operation }), revision: response.revision };
  const message = prefixMessage(details, `${found}, ${expected}; nothing was changed`);
  return withCodeInStack(new ConflictError(message, current, { details }));
}

/**
 * Returns the response or throws its error. Call it right after the `await`, so that the stack leads to the
 * caller.
 */
export function responseOrThrow<Result extends EngineResult>(
  response: Result | KvorumError,
  request: EngineRequest,
): Result {
  if (response instanceof KvorumError) throw withCallContext(response, request);
  return response;
}

/** Like `responseOrThrow`, but also throws if the write's condition did not hold. */
export function writeResultOrThrow(given: WriteResponse | KvorumError, request: EngineWrite): WriteResponse {
  const response = responseOrThrow(given, request);
  if (response.code === 'OK') return response;
  throw conflictError(request.operation, response);
}

/** Prefixes a message with the operation and key, for logs that record only messages. */
function prefixMessage({ operation, key }: CallContext, message: string): string {
  return `${operation}${key === undefined ? '' : ` ${key}`}: ${message}`;
}

/** The public method names of request kinds, where they differ. */
const callNameByKind = new Map<string, string>([
  ['deleteRange', 'delete'],
  ['changes', 'diff'],
  ['changeMember', 'members'],
]);

/** The operation and keys of a request, for `details`. */
export function callContext(request: EngineRequest): CallContext {
  const context = request.kind === 'write' ? request.operation : request;
  const operation = callNameByKind.get(context.kind) ?? context.kind;
  if ('key' in context) return { operation, key: formatKey(context.key) };
  if (!('start' in context)) return { operation };
  const { start, end } = context;
  return { operation, start: formatKey(start), ...(end === undefined ? {} : { end: formatKey(end) }) };
}

/**
 * Puts the code into the stack, because `structuredClone` preserves only an error's message, stack and cause.
 */
function withCodeInStack<Made extends KvorumError>(error: Made): Made {
  const { stack, name, code } = error;
  if (stack?.startsWith(name) === true) error.stack = `${name} [${code}]${stack.slice(name.length)}`;
  return error;
}
