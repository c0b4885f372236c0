// Writes to a mirror's target. Each step is one transaction, which succeeds only if the mirror record is
// unchanged since this process last read or wrote it. A retried step is therefore applied once, and if two
// mirrors run concurrently, the one that loses the race stops.
//
// Several steps may be in flight, so that a distant target does not cost a round trip for each. A step that is sent
// early requires the record of the step before it, so steps are applied in order or not at all.

import { KvorumError, type CompareOptions, type Kvorum, type TransactionResult } from '../client/index.js';
import { estimateBytes } from './backlog.js';
import { toWriteStep, type MirrorWrite } from './mirrored-keys.js';
import type { MirrorEnv, OutageRetrier } from './outages.js';
import { revisionMarginMin } from '../kv/revision-gaps.js';
import { encodeRecord, parseRecord, recordKey, type MirrorRecord } from './record.js';
import { TransferTime } from './transfer-time.js';

export interface MirrorStep {
  readonly writes: readonly MirrorWrite[];
  /** Differs from the record of every other step. */
  readonly record: MirrorRecord;
}

interface PendingStep {
  readonly recordValue: Uint8Array;
  readonly bytes: number;
  readonly done: Promise<void>;
}

/** The limit on steps in flight. */
export const pendingStepsMax = 32;
/** No step is added once those in flight hold this much. A step contains a whole revision, however large that is. */
const pendingBytesMax = 16 * 1_048_576;
/**
 * Each step that is faster than this allows one more in flight, and each slower one allows one less. On a link of
 * limited bandwidth, steps would otherwise queue until they time out.
 */
const slowStepMs = 1_000;

export class MirrorTarget {
  /** The record's `modRevision` in the target, or 0 if there is no record. */
  recordModRevision = 0;
  /** The target's own revision at the last `read`. */
  lastReadRevision = 0;
  /** Called when a step is known to be written, with the last revision of the target that was seen before it. */
  onStep: (previous: number, revision: number) => void = () => undefined;
  private readonly client: Kvorum;
  private readonly retrier: OutageRetrier;
  private readonly env: MirrorEnv;
  private readonly signal: AbortSignal;
  /** The steps in flight, oldest first. */
  private readonly pendingSteps: PendingStep[] = [];
  private pendingStepsLimit = 1;
  private readonly transferTime = new TransferTime();

  constructor(client: Kvorum, retrier: OutageRetrier, env: MirrorEnv, signal: AbortSignal) {
    this.env = env;
    this.client = client;
    this.retrier = retrier;
    this.signal = signal;
  }

  /** Reads the record. Later writes fail if another client has changed it. */
  async read(): Promise<Uint8Array | undefined> {
    const { client, signal } = this;
    const { entry, revision } = await this.retrier.retry('target', () => client.getWithRevision(recordKey, { signal }));
    this.recordModRevision = entry?.modRevision ?? 0;
    this.lastReadRevision = revision;
    return entry?.value;
  }

  /** The size of a step that the link carries well within a call's timeout. */
  get stepBytesMax(): number {
    return this.transferTime.stepBytesMax;
  }

  /** Whether another step may be written before the earlier ones have ended. */
  get hasCapacity(): boolean {
    return this.hasCapacityAfter(0);
  }

  /** Like `hasCapacity`, if this many other steps are about to be written. */
  hasCapacityAfter(stepCount: number): boolean {
    const pendingBytes = this.pendingSteps.reduce((sum, { bytes }) => sum + bytes, 0);
    return this.pendingSteps.length + stepCount < this.pendingStepsLimit && pendingBytes < pendingBytesMax;
  }

  /**
   * Atomically applies the step's writes and stores its record, after all earlier steps. If the step is too large
   * for a transaction, it writes the pieces that `split` returns, the last of which must have the step's record.
   * Calls end in the order in which they were made.
   */
  write(step: MirrorStep, split?: () => readonly MirrorStep[]): Promise<void> {
    const previous = this.pendingSteps.at(-1);
    // A step that has failed stays pending, so that all later ones fail too instead of skipping it.
    const done = this.writeAfter(previous, step, split).then(() => void this.pendingSteps.shift());
    this.pendingSteps.push({ recordValue: encodeRecord(step.record), bytes: estimateBytes(step.writes), done });
    return done;
  }

  /** Deletes the record, which makes the target an independent cluster. */
  async release(): Promise<void> {
    const { succeeded } = await this.commit([{ delete: recordKey }]);
    if (!succeeded && (await this.fetchRecord()) !== undefined) throw recordChangedError();
  }

  /** The record that a switch-over has deleted, while it is still in the target's history. */
  async readSwitchedOverRecord(): Promise<{ record: MirrorRecord; deletedRevision: number } | undefined> {
    const { client, signal } = this;
    const [deletion, last] = await this.retrier.retry('target', () => client.history(recordKey, { limit: 2, signal }));
    const record = last?.entry && parseRecord(last.entry.value);
    if (deletion === undefined || deletion.entry !== undefined || record?.phase !== 'following') return undefined;
    // A record that was deleted by hand is not preceded by a raise of the revision.
    return deletion.revision >= record.revision + revisionMarginMin
      ? { record, deletedRevision: deletion.revision }
      : undefined;
  }

  /** Whether an operator has deleted the mark of a takeover, in order to mirror into this cluster again. */
  async isTakeoverWithdrawn(): Promise<boolean> {
    const { client, signal } = this;
    const [, last] = await this.retrier.retry('target', () => client.history(recordKey, { limit: 2, signal }));
    return last?.entry !== undefined && parseRecord(last.entry.value)?.phase === 'released';
  }

  private async writeAfter(
    previous: PendingStep | undefined,
    step: MirrorStep,
    split: (() => readonly MirrorStep[]) | undefined,
  ): Promise<void> {
    const startedMs = this.env.nowMs();
    const isWritten = previous !== undefined && (await this.tryWriteEarly(previous, step));
    if (!isWritten) {
      try {
        await this.writeNext(step);
      } catch (error) {
        if (split === undefined || !KvorumError.is(error, 'TOO_LARGE')) throw error;
        for (const piece of split()) await this.writeNext(piece);
      }
    }
    if (previous !== undefined && !isWritten) return;
    const change = this.env.nowMs() - startedMs < slowStepMs ? 1 : -1;
    this.pendingStepsLimit = Math.max(1, Math.min(pendingStepsMax, this.pendingStepsLimit + change));
  }

  /**
   * Sends a step while the previous one is in flight, on the condition that the target has the previous record by
   * then. Waits for both, and returns whether this step was written. Rejects if the previous one failed.
   */
  private async tryWriteEarly(previous: PendingStep, step: MirrorStep): Promise<boolean> {
    const attempt = this.commit(withRecord(step), { key: recordKey, value: previous.recordValue });
    await Promise.allSettled([attempt, previous.done]);
    await previous.done;
    const result = await attempt.catch((error: unknown) => {
      // Such a step is split once it is the oldest.
      if (!KvorumError.is(error, 'TOO_LARGE')) throw error;
    });
    if (result?.succeeded === true) {
      this.noteWritten(result.revision);
      return true;
    }
    // Steps that are sent early from now on would overtake this one, and fail too.
    this.pendingStepsLimit = 1;
    return this.isWritten(step);
  }

  /** Writes a step whose predecessors are all written. */
  private async writeNext(step: MirrorStep): Promise<void> {
    const { succeeded, revision } = await this.commit(withRecord(step));
    if (succeeded) this.noteWritten(revision);
    else if (!(await this.isWritten(step))) throw recordChangedError();
  }

  /**
   * Whether an attempt of the oldest pending step, or of a piece of it, has succeeded and its response was lost.
   * The target then has its record, or that of a step that was sent after it.
   */
  private async isWritten({ record }: MirrorStep): Promise<boolean> {
    const entry = await this.fetchRecord();
    const values = [encodeRecord(record), ...this.pendingSteps.map(({ recordValue }) => recordValue)];
    if (entry === undefined || !values.some((value) => Buffer.compare(entry.value, value) === 0)) return false;
    this.noteWritten(entry.modRevision);
    return true;
  }

  private noteWritten(revision: number): void {
    this.onStep(Math.max(this.recordModRevision, this.lastReadRevision), revision);
    this.recordModRevision = revision;
  }

  private commit(
    writes: readonly MirrorWrite[],
    condition: CompareOptions = { key: recordKey, modRevision: this.recordModRevision },
  ): Promise<Pick<TransactionResult, 'succeeded' | 'revision'>> {
    const { client, env, signal } = this;
    let wasSent = false;
    return this.retrier.retry('target', async () => {
      // On a slow link, an attempt that timed out may still be in transit. Grants for TTLs would wait behind it, and use
      // up the time of every retry. This read waits instead, and shows whether the step must be retried at all.
      if (wasSent) {
        const { entry, revision } = await client.getWithRevision(recordKey, { signal });
        if ('modRevision' in condition && condition.modRevision !== (entry?.modRevision ?? 0))
          return { succeeded: false, revision };
      }
      wasSent = true;
      return this.transferTime.measure(estimateBytes(writes), env, (shortestTtlMs) => {
        const nowMs = env.nowMs();
        const success = writes.map((write) => toWriteStep(write, nowMs, shortestTtlMs));
        return client.txn({ compare: [condition], success }, { signal });
      });
    });
  }

  private fetchRecord(): ReturnType<Kvorum['get']> {
    return this.retrier.retry('target', () => this.client.get(recordKey, { signal: this.signal }));
  }
}

function withRecord({ writes, record }: MirrorStep): MirrorWrite[] {
  return [...writes, { put: recordKey, value: encodeRecord(record) }];
}

function recordChangedError(): KvorumError {
  return new KvorumError(
    'CONFLICT',
    `another mirror or client has modified the target's mirror record (${recordKey}): this mirror has stopped, and has written nothing since`,
  );
}
