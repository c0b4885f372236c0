// The target of a mirror: every step is one transaction, which holds only while the record is the one that
// this process has written or found last. So a step is done once however often it is sent, and two mirrors
// never mix: who comes second stops.

import { KvorumError, type Kvorum, type TransactionResult, type WriteStep } from '../../client/index.js';
import type { Outages } from './outages.js';
import { encodeRecord, recordKey, type MirrorRecord } from './record.js';

export class MirrorTarget {
  /** Of the target, at which it had the record; 0: there is none. */
  revision = 0;
  /** The target's own revision at the last `read`. */
  readRevision = 0;
  private readonly client: Kvorum;
  private readonly outages: Outages;
  private readonly signal: AbortSignal;

  constructor(client: Kvorum, outages: Outages, signal: AbortSignal) {
    this.client = client;
    this.outages = outages;
    this.signal = signal;
  }

  /** What the record holds; from now on nobody else may change it. */
  async read(): Promise<Uint8Array | undefined> {
    const { client, signal } = this;
    const { entry, revision } = await this.outages.untilAnswered('target', () =>
      client.getWithRevision(recordKey, { signal }),
    );
    this.revision = entry?.modRevision ?? 0;
    this.readRevision = revision;
    return entry?.value;
  }

  /** Does all of it, with the record, or nothing. */
  async write(writes: readonly WriteStep[], record: MirrorRecord): Promise<void> {
    const value = encodeRecord(record);
    const done = await this.commit([...writes, { put: recordKey, value }]);
    if (done.succeeded) {
      this.revision = done.revision;
      return;
    }
    // An earlier copy of this very step may have been done, of which the answer was lost.
    const entry = await this.current();
    if (entry === undefined || Buffer.compare(entry.value, value) !== 0) throw overtaken();
    this.revision = entry.modRevision;
  }

  /** The target is no mirror any more. */
  async release(): Promise<void> {
    const { succeeded } = await this.commit([{ delete: recordKey }]);
    if (!succeeded && (await this.current()) !== undefined) throw overtaken();
  }

  private commit(success: readonly WriteStep[]): Promise<TransactionResult> {
    const { revision: modRevision, signal } = this;
    const transaction = { compare: [{ key: recordKey, modRevision }], success };
    return this.outages.untilAnswered('target', () => this.client.txn(transaction, { signal }));
  }

  private current(): ReturnType<Kvorum['get']> {
    return this.outages.untilAnswered('target', () => this.client.get(recordKey, { signal: this.signal }));
  }
}

function overtaken(): KvorumError {
  return new KvorumError(
    'CONFLICT',
    `another mirror or client has modified the target's mirror record (${recordKey}): this mirror has stopped, and has written nothing since`,
  );
}
