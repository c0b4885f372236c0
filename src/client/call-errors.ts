// The errors of calls as their callers see them. Each is made after the public method has awaited the
// engine's answer: only then does the stack lead to the line that made the call, and a call that succeeds
// pays nothing for it.

import { fromByteString, type ByteString } from '../base/bytes.js';
import { isErrorCode, KvorumError } from '../base/errors.js';
import type { ClientOperation, Revision } from '../kv/commands.js';
import type { WriteAnswer } from '../wire/clients/answers.js';
import type { EngineRequest, EngineResult, EngineWrite } from './engine/requests.js';
import { operationRule } from './engine/requests.js';
import { Entry } from './entry.js';
import { ConflictError } from './errors.js';
import { isFinalRefusal } from './engine/final-refusal.js';

interface Asked {
  readonly operation: string;
  readonly key?: string;
  readonly start?: string;
  readonly end?: string;
}

/** Characters of a key in `details`. */
const shownKeyCharactersMax = 100;
const unprintable = /[\p{C}\p{Z}\\"]/gu;
const decoder = new TextDecoder();

/**
 * A key as one short printable word: what a terminal or a log could take for something else is escaped as in
 * JSON, what is too long ends in an ellipsis.
 */
export function shownKey(key: ByteString): string {
  const text = decoder.decode(fromByteString(key.slice(0, 4 * shownKeyCharactersMax)));
  const short = text.length > shownKeyCharactersMax ? `${text.slice(0, shownKeyCharactersMax)}…` : text;
  return short.replace(unprintable, (character) =>
    character === ' ' ? ' ' : `\\u${(character.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}`,
  );
}

/** The error of a request that failed in the engine or at a node. `call`: where its kind does not tell it. */
export function callError(error: KvorumError, request: EngineRequest, call?: string): KvorumError {
  const asked = whatOf(request);
  return errorAbout(call === undefined ? asked : { ...asked, operation: call }, error);
}

/** The error of an update, whichever of its requests it comes from. */
export function updateError(error: KvorumError, key: ByteString): KvorumError {
  return errorOfKey('update', key, error);
}

/** An error that is about what a key holds, or shall hold. */
export function errorOfKey(operation: string, key: ByteString, error: KvorumError): KvorumError {
  return errorAbout({ operation, key: shownKey(key) }, error);
}

/** The write took effect, and what was there before could not be read. */
export function previousError(
  error: KvorumError,
  operation: ClientOperation,
  revision: Revision,
): KvorumError {
  const { code, cause, details } = callError(error, { kind: 'write', operation });
  const message = `the write took effect, but what it replaced could not be read: ${error.message}`;
  const facts = { ...details, revision };
  return withCodeInStack(new KvorumError(code, message, { outcome: 'applied', details: facts, cause }));
}

function errorAbout(what: Asked, error: KvorumError): KvorumError {
  const { code, outcome, cause } = error;
  const details = { ...what, ...error.details };
  const known = isErrorCode(code);
  const made = new KvorumError(known ? code : 'INTERNAL', sentenceOf(what, error.message), {
    outcome,
    details,
    cause,
  });
  // Of a newer node: kept as it came.
  if (!known) Object.defineProperty(made, 'code', { value: code, enumerable: true });
  return withCodeInStack(made);
}

/** Why no leader could be reached by `connect`. `seen`: what became of each endpoint. */
export function connectError(
  failure: KvorumError,
  timeoutMs: number,
  seen: { readonly words: string; readonly endpoints: Readonly<Record<string, string>> },
): KvorumError {
  const details = { ...failure.details, operation: 'connect', timeoutMs, endpoints: seen.endpoints };
  if (failure.code === 'ABORTED') {
    const message = 'connect was aborted before a leader answered';
    return withCodeInStack(new KvorumError('ABORTED', message, { details, cause: failure.cause }));
  }
  if (isFinalRefusal(failure)) {
    return withCodeInStack(
      new KvorumError(failure.code, `connect: ${failure.message}`, { details, cause: failure }),
    );
  }
  const message =
    failure.code === 'IDENTITY'
      ? `${failure.message} (${seen.words}); check the endpoints and the authority that it was given`
      : `no leader answered within ${timeoutMs} ms (${seen.words}); ` +
        `check the endpoints and that a majority of the nodes runs`;
  return withCodeInStack(new KvorumError('UNAVAILABLE', message, { details, cause: failure }));
}

/** The error of a write whose condition did not hold. */
export function conflictError(operation: ClientOperation, answer: WriteAnswer): ConflictError {
  const current = answer.current === undefined ? undefined : new Entry(answer.current);
  const wanted = operationRule(operation).condition(operation)?.revision;
  const found =
    current === undefined ? 'the key does not exist' : `the key is at revision ${current.modRevision}`;
  const expected = wanted === 0 ? 'it should not exist' : `revision ${wanted} was expected`;
  const details = { ...whatOf({ kind: 'write', operation }), revision: answer.revision };
  const message = sentenceOf(details, `${found}, ${expected}; nothing was changed`);
  return withCodeInStack(new ConflictError(message, current, { details }));
}

/** Called where the answer was awaited, so that the error's stack leads to the caller. */
export function answered<Answer extends EngineResult>(
  answer: Answer | KvorumError,
  request: EngineRequest,
): Answer {
  if (answer instanceof KvorumError) throw callError(answer, request);
  return answer;
}

/** As `answered`; a condition that did not hold is an error too. */
export function written(given: WriteAnswer | KvorumError, request: EngineWrite): WriteAnswer {
  const answer = answered(given, request);
  if (answer.code === 'OK') return answer;
  throw conflictError(request.operation, answer);
}

/** Begins with the call and its key, for logs that keep nothing but messages. */
function sentenceOf({ operation, key }: Asked, message: string): string {
  return `${operation}${key === undefined ? '' : ` ${key}`}: ${message}`;
}

/** Where a call has another name than what it asks. */
const callNames = new Map<string, string>([
  ['deleteRange', 'delete'],
  ['changes', 'diff'],
  ['changeMember', 'members'],
]);

/** What was asked, for `details`. */
function whatOf(request: EngineRequest): Asked {
  const asked = request.kind === 'write' ? request.operation : request;
  const operation = callNames.get(asked.kind) ?? asked.kind;
  if ('key' in asked) return { operation, key: shownKey(asked.key) };
  if (!('start' in asked)) return { operation };
  const { start, end } = asked;
  return { operation, start: shownKey(start), ...(end === undefined ? {} : { end: shownKey(end) }) };
}

/** `structuredClone` keeps of an error its message, stack and cause alone: the stack begins with the code. */
function withCodeInStack<Made extends KvorumError>(error: Made): Made {
  const { stack, name, code } = error;
  if (stack?.startsWith(name) === true) error.stack = `${name} [${code}]${stack.slice(name.length)}`;
  return error;
}
