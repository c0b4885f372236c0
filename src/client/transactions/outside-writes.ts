// Records the writes that a `transact` function sends through the client instead of its scope. If such a write changes
// what the function has read, every attempt conflicts with it, and repeats it.

import { AsyncLocalStorage } from 'node:async_hooks';
import type { ByteString } from '../../base/bytes.js';
import { mayWrite, type TransactionStep } from '../../kv/commands.js';
import type { EngineRequest } from '../engine/requests.js';

const recordedKeysMax = 1_000;

const writtenKeys = new AsyncLocalStorage<ByteString[]>();

/** Runs `run`, and adds the keys that it writes through any client to `keys`. */
export function recordOutsideWrites<T>(keys: ByteString[], run: () => Promise<T>): Promise<T> {
  return writtenKeys.run(keys, run);
}

/** Called for every request of a client. */
export function recordIfOutsideWrite(request: EngineRequest): void {
  const keys = writtenKeys.getStore();
  if (keys === undefined || (request.kind !== 'write' && request.kind !== 'transaction')) return;
  const { operation } = request;
  if (operation.kind === 'put' || operation.kind === 'delete' || operation.kind === 'transaction')
    addKeys(keys, operation);
}

function addKeys(keys: ByteString[], step: TransactionStep): void {
  if (keys.length >= recordedKeysMax || !mayWrite(step)) return;
  if (step.kind === 'transaction') for (const inner of [...step.success, ...step.failure]) addKeys(keys, inner);
  else if ('key' in step) keys.push(step.key);
  else if ('prefix' in step) keys.push(step.prefix);
}
