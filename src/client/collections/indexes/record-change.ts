// Runs the change of one indexed record once it has its turn: as a transaction or, if it changes nothing, on a shared read.

import { fromByteString } from '../../../base/bytes.js';
import type { Kvorum } from '../../api.js';
import { Entry } from '../../entry.js';
import type { GetResult, WriteOptions } from '../../options.js';
import type { TransactionScope, TransactResult } from '../../transactions/types.js';
import { asErrorOfWrite } from './write-errors.js';
import type { QueuedWrite, WriteTurn } from './write-queues.js';

export interface RecordChange<T> {
  run(scope: TransactionScope): Promise<T>;
  /** Whether `run` has written nothing. */
  wasSkipped(result: T): boolean;
  /** Returns the result that `run` would have, if it would write nothing. */
  trySkip(stored: Entry | undefined): { readonly result: T } | undefined;
}

export async function runChange<T>(
  client: Kvorum,
  write: QueuedWrite,
  { queue, position, timeLeftMs }: WriteTurn,
  { signal, guard }: WriteOptions,
  change: RecordChange<T>,
): Promise<TransactResult<T>> {
  const { key } = write;
  // Only a commit checks a guard.
  if (guard === undefined && queue.maySkip(position)) {
    const read = (): Promise<GetResult> =>
      client.getWithRevision(fromByteString(key), { consistency: 'linearizable', timeoutMs: timeLeftMs(), signal });
    // If the read fails, the transaction reports the cause as an error of the write.
    const shared = await queue.shareRead(position, read).catch(() => undefined);
    // Each caller gets bytes of its own.
    const skipped = shared && change.trySkip(shared.entry && new Entry({ ...shared.entry, key }));
    if (shared !== undefined && skipped !== undefined) return { result: skipped.result, revision: shared.revision };
  }
  queue.onSending();
  try {
    const outcome = await client.transactWithRevision(change.run, { timeoutMs: timeLeftMs(), signal, guard });
    if (change.wasSkipped(outcome.result)) queue.onSkipped();
    return outcome;
  } catch (error) {
    throw asErrorOfWrite(error, write);
  }
}
