// Keeps the keys overdue/<id>\0<n> of one worker session. Each stands for a handler that still runs although its task
// has left run/, and counts towards the queue's `running` limit. The commit that ends the attempt writes the key, so
// the handler is counted without a gap. The key has the session's lease, so a worker that ends leaves nothing.

import type { Kvorum, Lease, Step } from '../../../client/index.js';
import { parseRecord } from '../../common/json-record.js';
import type { TaskKeys } from '../stored/layout.js';
import { parseTaskRecord } from '../stored/records.js';
import type { QueueContext } from './settings.js';
import type { OverdueHandler } from '../types.js';

/** The part of a claim that identifies its handler. */
export interface ClaimIdentity {
  readonly queueEntry: { readonly id: string; readonly group?: string | undefined };
  readonly revision: number;
}

const listedHandlersMax = 100;
const keysPerRequestMax = 256;

export async function readOverdueHandlers(kv: Pick<Kvorum, 'range'>, layout: TaskKeys): Promise<OverdueHandler[]> {
  const entries = await kv.range({ prefix: layout.overduePrefix, limit: listedHandlersMax }).all();
  return entries.map((entry) =>
    parseRecord(entry, 'an overdue handler', { id: 'string', worker: 'string', sinceMs: 'number' }),
  );
}

export class OverdueMarkers {
  readonly #queue: QueueContext;
  readonly #lease: Lease;
  readonly #workerId: string;
  /** The keys of handlers that have returned. */
  readonly #obsoleteKeys: string[] = [];

  constructor(queue: QueueContext, lease: Lease, workerId: string) {
    this.#queue = queue;
    this.#lease = lease;
    this.#workerId = workerId;
  }

  /** The steps that count a claim's handler as overdue. They do not fail their transaction if the lease has ended. */
  buildSteps(claim: ClaimIdentity, sinceMs = this.#queue.clusterClock.wallMs()): Step[] {
    if (!this.#lease.isAlive) return [];
    const { id, group } = claim.queueEntry;
    const handler: OverdueHandler = { id, group, worker: this.#workerId, sinceMs };
    const compare = [{ key: this.#queue.layout.workers + this.#workerId, exists: true }];
    const success = [{ put: this.#keyOf(claim), value: JSON.stringify(handler), lease: this.#lease.id }];
    return [{ transaction: { compare, success } }];
  }

  /** Writes the key of a handler that has outlasted an earlier session, unless its task has been discarded. */
  async restore(claim: ClaimIdentity, sinceMs: number): Promise<void> {
    if (!(await this.#isDiscarded(claim))) await this.#queue.kv.txn({ success: this.buildSteps(claim, sinceMs) });
  }

  onHandlerReturned(claim: ClaimIdentity): void {
    this.#obsoleteKeys.push(this.#keyOf(claim));
  }

  async deleteObsoleteKeys(): Promise<void> {
    while (this.#obsoleteKeys.length > 0) {
      const keys = this.#obsoleteKeys.slice(0, keysPerRequestMax);
      await this.#queue.kv.txn({ success: keys.map((key) => ({ delete: key })) });
      this.#obsoleteKeys.splice(0, keys.length);
    }
  }

  /** Whether a forced discard has removed the claim, or the key of its overdue handler. */
  async isFenced(claim: ClaimIdentity, isOverdue: boolean): Promise<boolean> {
    const { kv, layout } = this.#queue;
    if (isOverdue) return (await kv.get(this.#keyOf(claim))) === undefined;
    const current = await kv.get(layout.running + claim.queueEntry.id);
    return current?.modRevision !== claim.revision && this.#isDiscarded(claim);
  }

  async #isDiscarded({ queueEntry }: ClaimIdentity): Promise<boolean> {
    const entry = await this.#queue.kv.get(this.#queue.layout.recordPrefix + queueEntry.id);
    // The purge of a group deletes a record right after it has discarded the task.
    if (entry === undefined) return queueEntry.group !== undefined;
    return parseTaskRecord(entry).header.outcome === 'discarded';
  }

  #keyOf({ queueEntry, revision }: ClaimIdentity): string {
    return `${this.#queue.layout.overdueHandlersPrefix(queueEntry.id)}${revision}`;
  }
}
