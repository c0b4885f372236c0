// Writes to a mirror's target. Each step is one transaction, which succeeds only if the mirror record is
// unchanged since this process last read or wrote it. A retried step is therefore applied once, and if two
// mirrors run concurrently, the one that loses the race stops.

import { KvorumError, type Kvorum, type TransactionResult, type WriteStep } from '../client/index.js';
import type { OutageRetrier } from './outages.js';
import { revisionMarginMin } from '../kv/revision-gaps.js';
import { encodeRecord, parseRecord, recordKey, type MirrorRecord } from './record.js';

export class MirrorTarget {
  /** The record's `modRevision` in the target, or 0 if there is no record. */
  recordModRevision = 0;
  /** The target's own revision at the last `read`. */
  lastReadRevision = 0;
  private readonly client: Kvorum;
  private readonly retrier: OutageRetrier;
  private readonly signal: AbortSignal;

  constructor(client: Kvorum, retrier: OutageRetrier, signal: AbortSignal) {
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

  /** Atomically applies the writes and stores the record. */
  async write(writes: readonly WriteStep[], record: MirrorRecord): Promise<void> {
    const value = encodeRecord(record);
    const done = await this.commit([...writes, { put: recordKey, value }]);
    if (done.succeeded) {
      this.recordModRevision = done.revision;
      return;
    }
    // An earlier attempt of this step may have succeeded, with its response lost.
    const entry = await this.fetchRecord();
    if (entry === undefined || Buffer.compare(entry.value, value) !== 0) throw recordChangedError();
    this.recordModRevision = entry.modRevision;
  }

  /** Deletes the record, which makes the target an independent cluster. */
  async release(): Promise<void> {
    const { succeeded } = await this.commit([{ delete: recordKey }]);
    if (!succeeded && (await this.fetchRecord()) !== undefined) throw recordChangedError();
  }

  /** The record that a switch-over has deleted, while it is still in the target's history. */
  async readSwitchedOverRecord(): Promise<MirrorRecord | undefined> {
    const { client, signal } = this;
    const [deletion, last] = await this.retrier.retry('target', () => client.history(recordKey, { limit: 2, signal }));
    const record = last?.entry && parseRecord(last.entry.value);
    if (deletion === undefined || deletion.entry !== undefined || record?.phase !== 'following') return undefined;
    // A record that was deleted by hand is not preceded by a raise of the revision.
    return deletion.revision >= record.revision + revisionMarginMin ? record : undefined;
  }

  private commit(success: readonly WriteStep[]): Promise<TransactionResult> {
    const { recordModRevision: modRevision, signal } = this;
    const transaction = { compare: [{ key: recordKey, modRevision }], success };
    return this.retrier.retry('target', () => this.client.txn(transaction, { signal }));
  }

  private fetchRecord(): ReturnType<Kvorum['get']> {
    return this.retrier.retry('target', () => this.client.get(recordKey, { signal: this.signal }));
  }
}

function recordChangedError(): KvorumError {
  return new KvorumError(
    'CONFLICT',
    `another mirror or client has modified the target's mirror record (${recordKey}): this mirror has stopped, and has written nothing since`,
  );
}
