// Runs the change of one indexed record once it has its turn: as a transaction or, if it changes nothing, on a shared read.

import { fromByteString } from '../../../base/bytes.js';
import type { Kvorum } from '../../api.js';
import { checkGuard } from '../../arguments.js';
import { Entry } from '../../entry.js';
import type { GetResult, WriteOptions } from '../../options.js';
import type { TransactionScope, TransactResult } from '../../transactions/types.js';
import { asErrorOfWrite } from './write-errors.js';
import type { QueuedWrite, WriteTurn } from './write-queues.js';

export interface RecordChange<T> {
  run(scope: TransactionScope): Promise<T>;
  /** Whether `run` has written nothing. */
  wasSkipped(result: T): boolean;
  /** Whether `run` has failed because the caller's function threw. */
  hasCallerThrown?(): boolean;
  /** Returns the result that `run` would have, if it would write nothing. */
  trySkip(stored: Entry | undefined): { readonly result: T } | undefined;
}

export async function runChange<T>(
  client: Kvorum,
  write: QueuedWrite,
  { queue, position, timeLeftMs, waitForTtlChanges }: WriteTurn,
  { signal, guard }: WriteOptions,
  change: RecordChange<T>,
): Promise<TransactResult<T>> {
  const { key } = write;
  if (queue.maySkip(position)) {
    const checked = checkGuard(guard);
    const guardId = checked && `${checked.createRevision} ${checked.key}`;
    const read = (): Promise<GetResult> =>
      readRecord(client, fromByteString(key), { timeoutMs: timeLeftMs(), signal, guard });
    // If the read fails, the transaction reports the cause as an error of the write.
    const shared = await queue.shareRead(position, guardId, read).catch(() => undefined);
    // Each caller gets bytes of its own.
    const skipped = shared && change.trySkip(shared.entry && new Entry({ ...shared.entry, key }));
    if (shared !== undefined && skipped !== undefined) return { result: skipped.result, revision: shared.revision };
  }
  if (queue.isBlockedByTtlChanges()) await waitForTtlChanges();
  queue.onSending();
  try {
    const outcome = await client.transactWithRevision(change.run, { timeoutMs: timeLeftMs(), signal, guard });
    if (change.wasSkipped(outcome.result)) queue.onSkipped();
    return outcome;
  } catch (error) {
    // The functions of the next updates may throw too. A shared read would not reveal the store's own refusals.
    if (change.hasCallerThrown?.()) queue.onSkipped();
    throw asErrorOfWrite(error, write);
  }
}

async function readRecord(client: Kvorum, key: Uint8Array, { guard, ...options }: WriteOptions): Promise<GetResult> {
  if (guard === undefined) return client.getWithRevision(key, { ...options, consistency: 'linearizable' });
  // Only a commit checks a guard.
  const { results, revision } = await client.txn({ success: [{ get: key }] }, { ...options, guard });
  return { entry: results[0]?.entry, revision };
}
