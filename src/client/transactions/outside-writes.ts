// Records the writes that a `transact` function sends through its client instead of its scope. If such a write changes
// what the function has read, every attempt conflicts with it, and repeats it.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { mayWrite, type TransactionStep } from '../../kv/commands.js';
import type { EngineRequest, EngineResult } from '../engine/requests.js';

const recordedKeysMax = 1_000;

const recording = new AsyncLocalStorage<{ readonly engine: object; readonly keys: ByteString[] }>();

/** Runs `run`, and adds the keys that it writes through the client of `engine` to `keys`. */
export function recordOutsideWrites<T>(engine: object, keys: ByteString[], run: () => Promise<T>): Promise<T> {
  return recording.run({ engine, keys }, run);
}

/** Called for every request of a client. Only the writes that were executed count. */
export function recordIfOutsideWrite(
  engine: object,
  request: EngineRequest,
  pending: Promise<EngineResult | KvorumError>,
): void {
  if (request.kind !== 'write' && request.kind !== 'transaction') return;
  const current = recording.getStore();
  if (current?.engine !== engine) return;
  const { operation } = request;
  if (operation.kind !== 'put' && operation.kind !== 'delete' && operation.kind !== 'transaction') return;
  void pending.then((response) => {
    if (response instanceof KvorumError) return;
    if ('path' in response) addKeys(current.keys, operation, Iterator.from(response.path));
    else if (response.kind === 'written' && response.code === 'OK') addKeys(current.keys, operation, Iterator.from(''));
  });
}

/** `path` says of each transaction that was reached whether its compares held. */
function addKeys(keys: ByteString[], step: TransactionStep, path: Iterator<string, undefined>): void {
  if (step.kind === 'transaction') {
    for (const inner of path.next().value === '\x01' ? step.success : step.failure) addKeys(keys, inner, path);
  } else if (keys.length < recordedKeysMax && mayWrite(step)) {
    if ('key' in step) keys.push(step.key);
    else if ('prefix' in step) keys.push(step.prefix);
  }
}
