// Builds the error of a write that has found its stream at another version than expected.

import { KvorumError } from '../../base/errors.js';
import type { TransactionScope } from '../../client/index.js';
import { formatDiscardCommand } from './discard-command.js';
import { parseStreamVersion, type StreamVersion } from './layout.js';
import type { LogStore } from './store.js';

/** Reads the stream's version, through `tx` if it is given. */
export async function readVersionConflict(
  { kv, keys }: LogStore,
  call: 'append' | 'finish',
  { stream, version: expected }: StreamVersion,
  tx?: TransactionScope,
): Promise<KvorumError> {
  const range = { prefix: keys.streamPrefix(stream), reverse: true, limit: 1, keysOnly: true };
  const [[newest], seal] = await Promise.all([
    tx?.range(range) ?? kv.range(range).all(),
    (tx ?? kv).get(keys.streamSealKey(stream)),
  ]);
  const version = newest === undefined || seal !== undefined ? 0 : parseStreamVersion(newest.keyText);
  const message =
    seal === undefined
      ? `${call}: the stream ${JSON.stringify(stream)} is at version ${version}, but ${expected} was expected; read it again and retry`
      : `${call}: the finished stream ${JSON.stringify(stream)} is being deleted, and its name can be used again afterwards, or it is being restored; if kvorum log untrim has stopped and a rerun cannot complete it, delete the rest with: ${formatDiscardCommand(keys.prefix, stream)}`;
  return new KvorumError('CONFLICT', message, { details: { stream, expected, version } });
}
