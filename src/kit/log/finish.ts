// Records that the owner of a stream has declared it finished. `trim-streams.ts` deletes the stream later.

import type { TransactionScope } from '../../client/index.js';
import { requireScopeControl } from '../../client/internal.js';
import { checkInteger, checkName, checkOptions } from '../common/arguments.js';
import { ClusterClock } from '../common/cluster-clock.js';
import { retryUntilResponse } from '../common/commit.js';
import { sendUsingReserve } from '../common/reserve.js';
import { streamVersionMax, type FinishRecord } from './layout.js';
import { prepareToWrite } from './retention.js';
import type { LogStore } from './store.js';
import type { FinishOptions } from './types.js';
import { readVersionConflict } from './version-conflict.js';

/** A retry may write a second record. That is harmless, and retention deletes it too. */
export async function finish(store: LogStore, stream: string, options: FinishOptions): Promise<void> {
  const { kv, keys } = store;
  const version = checkArguments(stream, options);
  const clock = ClusterClock.forClient(kv);
  await Promise.all([prepareToWrite(store), clock.sync()]);
  const record: FinishRecord = { stream, version, timeMs: clock.wallMs() };
  const transaction = {
    compare: [
      { key: keys.streamEventKey(stream, version), exists: true },
      { key: keys.streamEventKey(stream, version + 1), exists: false },
    ],
    success: [{ putStamped: keys.finishedPrefix, value: JSON.stringify(record) }],
  };
  const { response } = await retryUntilResponse(kv, () =>
    sendUsingReserve(transaction, keys.settingsKey, (sent) => kv.txn(sent)),
  );
  if (!response.succeeded) throw await readVersionConflict(store, 'finish', record);
}

export async function finishInScope(
  store: LogStore,
  tx: TransactionScope,
  stream: string,
  options: FinishOptions,
): Promise<void> {
  const { kv, keys } = store;
  const version = checkArguments(stream, options);
  const clock = ClusterClock.forClient(kv);
  requireScopeControl(tx).delayCommitUntil(prepareToWrite(store));
  const [last, next] = await Promise.all([
    tx.get(keys.streamEventKey(stream, version)),
    tx.get(keys.streamEventKey(stream, version + 1)),
    clock.sync(),
  ]);
  const record: FinishRecord = { stream, version, timeMs: clock.wallMs() };
  if (last === undefined || next !== undefined) throw await readVersionConflict(store, 'finish', record, tx);
  tx.putStamped(keys.finishedPrefix, JSON.stringify(record));
}

/** Returns the expected version. */
function checkArguments(stream: string, options: FinishOptions): number {
  checkName(stream, 'stream');
  return checkInteger(checkOptions(options ?? {}, 'finish', ['expected']).expected, 'expected', 1, streamVersionMax);
}
