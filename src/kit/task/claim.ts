// A task that a worker has claimed: its state as the worker knows it, and every write that the worker makes
// for it. The claim is the key run/<id>. Each write compares that key's `modRevision`, so of two runs of a
// task at most one commits.

import { isSameBytes, toBytes } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Step } from '../../client/index.js';
import type { DetachedCommit } from '../../client/internal.js';
import { backoffMs, pause } from '../common/backoff.js';
import { isTransient } from '../common/commit.js';
import type { ErrorRecord } from '../common/errors.js';
import { interruption } from './errors.js';
import { planRelease, releaseUnwanted, toDelayed, toEnd, toReady, type Move } from './moves.js';
import {
  encodeStored,
  noPayload,
  parseJournalEntry,
  type JournalEntry,
  type Stored,
  type TaskRecord,
  type Ticket,
} from './records.js';
import type { Queue } from './settings.js';

/**
 * The most entries of a journal (a task's recorded steps) that are deleted key by key. A longer journal is
 * deleted as a range, which costs a scan, because its keys might not fit into one transaction.
 */
const singleDeletesMax = 64;

/** What a worker learns from the transaction that claims a task. */
export interface Claimed {
  /**
   * The value of the task's key in run/. Its `attempt` counts this claim; the other fields are as they were
   * in the ready queue.
   */
  readonly ticket: Ticket & { readonly attempt: number };
  readonly record: Stored<TaskRecord>;
  /** The `modRevision` of its key in run/. */
  readonly revision: number;
  readonly isCancelled: boolean;
  /** Why the record could not be read, in which case `record` is a placeholder. */
  readonly corruption?: unknown;
}

interface Write extends Move {
  /** The reads and writes of a handler or step, to commit in the same transaction. */
  readonly draft?: DetachedCommit | undefined;
  /** Fail if a cancellation request exists. */
  readonly unlessCancelled: boolean;
  /** A key that the write creates, which shows afterwards whether it was applied. */
  readonly proof?: { readonly put: string; readonly value: string | Uint8Array };
}

/**
 * Methods that take a `draft` return false if a key that the draft read has changed. All methods throw if the
 * claim is lost or they find a cancellation request, after setting `isLost` or `isCancelled`.
 */
export class Claim {
  readonly ticket: Claimed['ticket'];
  readonly revision: number;
  readonly input: Uint8Array;
  readonly corruption: unknown;
  readonly journal: Stored<JournalEntry>[] = [];
  /** The journal's entries of the kind `run`. */
  readonly steps: Stored<JournalEntry>[] = [];
  record: TaskRecord;
  isCancelled: boolean;
  isLost = false;
  readonly #queue: Queue;
  /** Ends the retries when the worker's session is over. */
  readonly #signal: AbortSignal;

  constructor(queue: Queue, claimed: Claimed, signal: AbortSignal) {
    const { ticket, record, revision, isCancelled } = claimed;
    this.corruption = claimed.corruption;
    this.#queue = queue;
    this.#signal = signal;
    this.ticket = ticket;
    this.revision = revision;
    this.record = record.header;
    this.input = record.payload;
    this.isCancelled = isCancelled;
  }

  /** The attempt of the current step, or of the handler if it has no steps. */
  get attempt(): number {
    return this.ticket.attempt - (this.journal.at(-1)?.header.attempt ?? 1) + 1;
  }

  async loadJournal(): Promise<void> {
    const { kv, layout } = this.#queue;
    const entries = await this.#retrying(() => kv.range({ prefix: layout.journalOf(this.ticket.id) }).all());
    for (const entry of entries) this.#remember(parseJournalEntry(entry));
  }

  /** Records a finished step, undo or confirm, or the beginning of the first step. */
  async append(
    entry: Omit<JournalEntry, 'attempt'>,
    payload: Uint8Array,
    draft?: DetachedCommit,
    also: readonly Step[] = [],
    unlessCancelled = this.record.decision === undefined,
  ): Promise<boolean> {
    const header = { ...entry, attempt: entry.kind === 'begin' ? 1 : this.ticket.attempt };
    const key = this.#queue.layout.journalEntry(this.ticket.id, this.journal.length);
    const proof = { put: key, value: encodeStored(header, payload) };
    const compare = [{ key, exists: false }];
    if (!(await this.#commit({ compare, success: [proof, ...also], draft, unlessCancelled, proof })))
      return false;
    this.#remember({ header, payload });
    return true;
  }

  /** Writes the decision of a saga. It comes before the first confirm or undo, and is never changed. */
  async decide(
    decision: 'confirm' | 'undo',
    payload: Uint8Array,
    error: ErrorRecord | undefined,
  ): Promise<void> {
    const record = { ...this.record, decision, error };
    const write = {
      put: this.#queue.layout.records + this.ticket.id,
      value: encodeStored(record, this.input),
    };
    await this.append({ kind: 'decision' }, payload, undefined, [write], decision === 'confirm');
    this.record = record;
  }

  succeed(result: Uint8Array, draft?: DetachedCommit): Promise<boolean> {
    return this.#end('succeeded', { header: { ...this.record, error: undefined }, payload: result }, draft);
  }

  async endCancelled(error: ErrorRecord | undefined): Promise<void> {
    await this.#end('cancelled', { header: { ...this.record, error }, payload: noPayload });
  }

  /** Makes the task a dead letter, which keeps its input and its ordering key. */
  async bury(error: ErrorRecord | undefined): Promise<void> {
    const { kv, layout } = this.#queue;
    const record = { header: { ...this.record, error }, payload: this.input };
    const steps = toEnd(layout, this.ticket, record, 'dead', Math.floor(kv.clock.wallMs()));
    await this.#leave([...steps, ...this.#journalDeletes()], true);
  }

  /** Schedules the next attempt. The task keeps its ordering key. */
  async delay(
    delayMs: number,
    error: ErrorRecord,
    { isCounted, isStuck }: { readonly isCounted: boolean; readonly isStuck: boolean },
  ): Promise<void> {
    const { kv, layout } = this.#queue;
    const ticket = { ...this.#nextTicket(isCounted), stuckAt: isStuck ? this.journal.length : undefined };
    const header = { ...this.record, error };
    const dueMs = Math.ceil(kv.clock.wallMs() + delayMs);
    const steps = toDelayed(layout, ticket, { header, payload: this.input }, dueMs);
    await this.#leave(steps, !this.isCancelled && this.record.decision === undefined);
  }

  /** Returns the task to the ready queue without counting the attempt. */
  async giveBack(): Promise<void> {
    await this.#leave([toReady(this.#queue.layout, this.#nextTicket(false))], false);
  }

  #nextTicket(isCounted: boolean): Ticket {
    const attempt = this.ticket.attempt - (isCounted ? 0 : 1);
    return { ...this.ticket, attempt, isResumed: true, isOrphan: undefined };
  }

  #remember(entry: Stored<JournalEntry>): void {
    this.journal.push(entry);
    if (entry.header.kind === 'run') this.steps.push(entry);
  }

  #journalDeletes(): Step[] {
    const { layout } = this.#queue;
    const { id } = this.ticket;
    if (this.journal.length > singleDeletesMax) return [{ delete: { prefix: layout.journalOf(id) } }];
    return this.journal.map((_, at) => ({ delete: layout.journalEntry(id, at) }));
  }

  async #leave(steps: readonly Step[], unlessCancelled: boolean): Promise<void> {
    const success = [{ delete: this.#queue.layout.running + this.ticket.id }, ...steps];
    await this.#commit({ compare: [], success, unlessCancelled });
  }

  async #end(
    outcome: 'succeeded' | 'cancelled',
    record: Stored<TaskRecord>,
    draft?: DetachedCommit,
  ): Promise<boolean> {
    const { kv, layout } = this.#queue;
    const { ticket } = this;
    const steps = [
      { delete: layout.running + ticket.id },
      ...(outcome === 'cancelled' ? [{ delete: layout.cancels + ticket.id }] : []),
      ...toEnd(layout, ticket, record, outcome, Math.floor(kv.clock.wallMs())),
      ...this.#journalDeletes(),
    ];
    const plan = (): ReturnType<typeof planRelease> => this.#retrying(() => planRelease(kv, layout, ticket));
    // If this task had to wait for its ordering key, others probably wait too, so read the waiters first.
    let release = ticket.waitedAt === undefined ? releaseUnwanted(layout, ticket) : await plan();
    for (;;) {
      const { compare, success, basis } = release;
      const unlessCancelled = outcome === 'succeeded';
      if (await this.#commit({ compare, success: [...steps, ...success], draft, unlessCancelled }))
        return true;
      release = await plan();
      if (draft !== undefined && release.basis === basis) return false;
    }
  }

  async #commit({ compare, success, draft, unlessCancelled, proof }: Write): Promise<boolean> {
    const { kv, layout } = this.#queue;
    const [claimKey, cancelKey] = [layout.running + this.ticket.id, layout.cancels + this.ticket.id];
    const transaction = {
      compare: [
        { key: claimKey, modRevision: this.revision },
        ...(unlessCancelled ? [{ key: cancelKey, exists: false }] : []),
        ...compare,
      ],
      success,
    };
    const response = await this.#retrying(() =>
      draft === undefined ? kv.txn(transaction) : draft(transaction),
    );
    if (response.succeeded) return true;
    const keys = [claimKey, cancelKey, ...(proof === undefined ? [] : [proof.put])];
    const [claim, cancel, written] = await this.#retrying(() => kv.getMany(keys));
    if (claim?.modRevision !== this.revision) throw this.#lose();
    if (proof !== undefined && written !== undefined) {
      if (isSameBytes(written.value, toBytes(proof.value))) return true;
      throw new KvorumError(
        'INTERNAL',
        `the journal of task ${layout.prefix}${this.ticket.id} grew unexpectedly`,
      );
    }
    if (unlessCancelled && cancel !== undefined) {
      this.isCancelled = true;
      throw interruption('the task was cancelled');
    }
    if ('unmet' in response && response.unmet === true) {
      throw new KvorumError('CONFLICT', 'a compare given to tx.expect does not hold', {
        details: { unmet: true },
      });
    }
    return false;
  }

  /** Every write makes one of its own compares false, so it is safe to retry whatever its outcome was. */
  async #retrying<T>(call: () => Promise<T>): Promise<T> {
    const { clock } = this.#queue.kv;
    for (let failures = 1; ; failures++) {
      try {
        return await call();
      } catch (error) {
        if (KvorumError.is(error, 'CLOSED')) throw this.#lose();
        if (!isTransient(error)) throw error;
      }
      if (!(await pause(clock, backoffMs(clock, failures, 20, 1_000), this.#signal))) throw this.#lose();
    }
  }

  #lose(): KvorumError {
    this.isLost = true;
    return interruption('this worker no longer has the claim of the task');
  }
}
