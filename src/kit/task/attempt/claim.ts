// A task that a worker has claimed: its state as the worker knows it, and every write that the worker makes
// for it. The claim is the key run/<id>. Each write compares that key's `modRevision`, so of two runs of a
// task at most one commits.

import { isSameBytes, toBytes } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import type { Entry, Step } from '../../../client/index.js';
import type { DetachedCommit } from '../../../client/internal.js';
import { backoffMs, sleepUnlessAborted } from '../../common/backoff.js';
import { isTransient } from '../../common/commit.js';
import { wasGeneratedAt } from '../../common/ids.js';
import { buildOutcome, noParentReport, planReportToParent } from '../stored/child-report.js';
import {
  taskFormatVersion,
  unwrapEnvelope,
  wrapInEnvelope,
  type TaskInputEnvelope,
  type ParentLink,
} from '../stored/envelope.js';
import { decodeUndoCause, interruptedError } from '../stored/errors.js';
import { readCurrentHistory, buildHistoryWrites } from '../stored/history.js';
import { Journal, type StepState } from '../stored/journal.js';
import { buildHolderHint } from '../stored/key-holders.js';
import { Mailbox } from '../stored/mailbox.js';
import { needsOtherCodeVersion, wasStartedByLegacyWorker } from '../stored/older-records.js';
import type { QueueWorkers } from '../queue/queue-workers.js';
import {
  planOrderingKeyRelease,
  releaseIfNoWaiters,
  buildMoveToDelayed,
  buildMoveToEnd,
  buildReturnToReady,
  type OrderingKeyRelease,
  type TaskTransition,
} from '../stored/moves.js';
import type { OverdueMarkers } from '../queue/overdue.js';
import {
  encodeStoredRecord,
  noPayload,
  parseHistoryEntry,
  parseJournalEntry,
  type TaskFailure,
  type JournalEntry,
  type Outcome,
  type StepFunctionNames,
  type StoredRecord,
  type TaskRecord,
  type TaskQueueEntry,
} from '../stored/records.js';
import type { QueueContext } from '../queue/settings.js';
import type { TaskWait } from '../types.js';

/**
 * The most entries of a journal (a task's recorded steps) that are deleted key by key. A longer journal is
 * deleted as a range, which costs a scan, because its keys might not fit into one transaction.
 */
const individualDeletesMax = 64;
/** How long a task waits when no worker can run it, before one of them checks again. */
const incompatibleTaskDelayMs = 5_000;
/** A cluster that does not serve a read within this time counts as unreachable. */
const probeTimeoutMs = 1_000;

/** What a worker learns from the transaction that claims a task. */
export interface ClaimedTask {
  /**
   * The value of the task's key in run/. Its `attempt` counts this claim; the other fields are as they were
   * in the ready queue.
   */
  readonly queueEntry: TaskQueueEntry & { readonly attempt: number };
  readonly record: StoredRecord<TaskRecord>;
  /** The `modRevision` of its key in run/. */
  readonly revision: number;
  readonly isCancelled: boolean;
  /** No handler has been called for the task. */
  readonly isFirstRun: boolean;
  /** Why the record could not be read, in which case `record` is a placeholder. */
  readonly corruptionError?: unknown;
  readonly isRunningLimited: boolean;
  /** The time under which the claim counts towards `starts`, if the queue has that limit. */
  readonly countedAtMs: number | undefined;
}

/** What a claim needs from its worker's session. */
export interface ClaimHost {
  readonly queue: QueueContext;
  readonly workers: QueueWorkers;
  readonly overdueMarkers: OverdueMarkers;
  /** Ends the retries when the session is over. */
  readonly signal: AbortSignal;
}

/** What `suspend` commits, besides the move of the task. */
interface Suspension extends Partial<TaskTransition> {
  readonly stepIndex: number;
  readonly wait: TaskWait;
  readonly functions?: StepFunctionNames | undefined;
  /** When the task is woken at the latest. */
  readonly dueMs: number;
  readonly relativeDelay?: TaskRecord['relativeDelay'];
  /** Replaces the error of an earlier attempt. */
  readonly error?: TaskFailure | undefined;
}

interface ClaimWrite extends TaskTransition {
  /** The reads and writes of a handler or step, to commit in the same transaction. */
  readonly draftCommit?: DetachedCommit | undefined;
  /** Fail if a cancellation request exists. */
  readonly failsIfCancelled: boolean;
  /** A key that the write creates, which shows afterwards whether it was applied. */
  readonly commitMarker?: { readonly put: string; readonly value: string | Uint8Array };
}

/**
 * Methods that take a `draftCommit` return false if a key that the draft read has changed. All methods throw if the
 * claim is lost or they find a cancellation request, after setting `isLost` or `isCancelled`.
 */
export class Claim {
  readonly queueEntry: ClaimedTask['queueEntry'];
  readonly revision: number;
  /** The input without its envelope. */
  readonly input: Uint8Array;
  readonly corruptionError: unknown;
  readonly isRunningLimited: boolean;
  readonly journal: Journal;
  record: TaskRecord;
  isCancelled: boolean;
  isLost = false;
  /** How many claims in a row have ended in conflicts, since a step last finished. */
  conflictDelays: number;
  /** The task has left this worker to wait. */
  isSuspended = false;
  /** The claim has only shown that the task cannot go on here, so it does not count towards `starts`. */
  wasOnlyChecked = false;
  /** Whether user code that was called under this claim has not returned. */
  hasRunningHandler: () => boolean = () => false;
  /** A commit may have written the key of an overdue handler. */
  wasCountedAsOverdue = false;
  readonly #queue: QueueContext;
  readonly #workers: QueueWorkers;
  readonly #overdueMarkers: OverdueMarkers;
  /** Ends the retries when the worker's session is over. */
  readonly #signal: AbortSignal;
  readonly #isFirstRun: boolean;
  readonly #parent: ParentLink | undefined;
  #inputEnvelope: TaskInputEnvelope | undefined;
  /** What follows the record's header: the input, in its envelope if it has one. */
  #payload: Uint8Array;
  /** The write of the envelope while it is under way. Other writes wait for it. */
  #inputEnvelopeWrite: Promise<void> | undefined;

  constructor({ queue, workers, overdueMarkers, signal }: ClaimHost, claimed: ClaimedTask) {
    const { queueEntry, record, revision, isCancelled } = claimed;
    const { envelope: stored, input } = unwrapEnvelope(record);
    // A child's first envelope only names its parent. The child gets its code and nonce like any other task.
    const isLinkOnly = stored?.format === taskFormatVersion && stored.parent !== undefined && stored.code === undefined;
    const envelope = isLinkOnly ? undefined : stored;
    this.#parent = stored?.parent;
    this.corruptionError = claimed.corruptionError;
    this.isRunningLimited = claimed.isRunningLimited;
    this.#queue = queue;
    this.#workers = workers;
    this.#overdueMarkers = overdueMarkers;
    this.#signal = signal;
    this.#isFirstRun = claimed.isFirstRun && envelope === undefined;
    this.#inputEnvelope = envelope;
    this.#payload = record.payload;
    this.queueEntry = queueEntry;
    this.conflictDelays = queueEntry.conflictDelays ?? 0;
    this.revision = revision;
    this.record = { ...record.header, waitingFor: undefined, relativeDelay: undefined };
    this.journal = new Journal(record.header);
    this.input = input;
    this.isCancelled = isCancelled;
  }

  /** The attempt of the current step, or of the handler if it has no steps. */
  get attempt(): number {
    return this.queueEntry.attempt - this.journal.firstAttempt + 1;
  }

  /** The `code` that the task runs with. */
  get codeVersion(): number {
    if (this.#inputEnvelope !== undefined) return this.#inputEnvelope.code ?? 1;
    // A task with a higher code gets its envelope before it runs, so these steps were recorded under code 1.
    if (this.journal.length > 0) return 1;
    return this.#isFirstRun ? this.#queue.codeVersion : (this.queueEntry.code ?? 1);
  }

  /**
   * What separates the ids that this task generates from those of an earlier task with its id. A task that first
   * ran under 0.2.0 has none, so that it keeps its ids, and neither has one whose own id cannot have been reused.
   */
  get nonce(): string | undefined {
    if (this.#inputEnvelope !== undefined) return this.#inputEnvelope.nonce;
    const { createdMs } = this.record;
    return this.#wasRunByLegacyWorker || wasGeneratedAt(this.queueEntry.id, createdMs)
      ? undefined
      : createdMs.toString(16);
  }

  get hasNewerFormat(): boolean {
    return (this.#inputEnvelope?.format ?? 0) > taskFormatVersion || this.journal.hasUnknownEntry;
  }

  get wasDeclinedByThisWorker(): boolean {
    return this.queueEntry.declinedBy?.includes(this.#workers.ownId) === true;
  }

  get parent(): ParentLink | undefined {
    return this.#parent;
  }

  get mailbox(): Mailbox {
    return new Mailbox(this.#queue.layout, this.queueEntry.id, this.record.createdMs);
  }

  /**
   * The queue entry with which `suspend` leaves the task. A task that has reached a wait is no longer stuck, and no
   * longer suspected of crashing its workers.
   */
  suspendedQueueEntry({ kind }: TaskWait): TaskQueueEntry {
    const awaitsChildren = kind === 'children' || undefined;
    return { ...this.#nextQueueEntry(false), worker: undefined, stuckAt: undefined, deaths: undefined, awaitsChildren };
  }

  get #wasRunByLegacyWorker(): boolean {
    return !this.#isFirstRun && wasStartedByLegacyWorker(this.queueEntry, this.#inputEnvelope !== undefined);
  }

  /** Whether the task may have steps from an earlier claim. */
  get mayHaveSteps(): boolean {
    return this.queueEntry.isResumed === true || this.#inputEnvelope?.history !== undefined;
  }

  async loadJournal(): Promise<void> {
    const { kv, layout } = this.#queue;
    if (this.hasNewerFormat) return;
    const read = (prefix: string | undefined): Promise<Entry[]> =>
      prefix === undefined ? Promise.resolve([]) : this.withRetries(() => kv.range({ prefix }).all());
    const [history, entries] = await Promise.all([
      read(readCurrentHistory(layout, this.queueEntry.id, this.record, this.#inputEnvelope)),
      read(layout.journalPrefix(this.queueEntry.id)),
    ]);
    for (const { header, payload } of history.map(parseHistoryEntry)) this.journal.addHistoryEntry(header, payload);
    for (const { header, payload } of entries.map(parseJournalEntry)) this.journal.add(header, payload);
    // A worker of 0.3.0 stored the cause only in the journal.
    if (this.record.decision === 'undo' && !this.hasNewerFormat)
      this.record = { ...this.record, undoCause: decodeUndoCause(this.journal.decisionPayload ?? noPayload) };
  }

  /** Stores the task's `code` and `nonce` in an envelope, unless it has one. Later writes wait for it. */
  ensureEnvelope(): Promise<void> | undefined {
    if (this.#inputEnvelope !== undefined) return this.#inputEnvelopeWrite;
    const { layout } = this.#queue;
    const { id } = this.queueEntry;
    this.#setInputEnvelope(undefined);
    const written = this.#commit({
      // A copy of this write that arrives late must not overwrite the record's decision.
      compare: [{ key: layout.journalEntryKey(id, this.journal.length), exists: false }],
      success: [{ put: layout.recordPrefix + id, value: encodeStoredRecord(this.record, this.#payload) }],
      failsIfCancelled: false,
    });
    const wrapping = written.then(() => {
      this.#inputEnvelopeWrite = undefined;
    });
    // The next write reports the failure.
    wrapping.catch(() => undefined);
    this.#inputEnvelopeWrite = wrapping;
    return wrapping;
  }

  /** Whether the cluster is out of reach now. */
  async isClusterUnreachable(): Promise<boolean> {
    const { kv, layout } = this.#queue;
    return kv.get(layout.running + this.queueEntry.id, { timeoutMs: probeTimeoutMs }).then(
      () => false,
      (error: unknown) => KvorumError.is(error, 'TIMEOUT') || KvorumError.is(error, 'UNAVAILABLE'),
    );
  }

  /** Records that a step is about to run, or that its `run`, `undo` or `confirm` has finished. */
  async appendToJournal(
    entry: Omit<JournalEntry, 'attempt'>,
    payload: Uint8Array,
    draftCommit?: DetachedCommit,
    extra: TaskTransition = { compare: [], success: [] },
    failsIfCancelled = this.record.decision === undefined,
  ): Promise<boolean> {
    const attempt =
      entry.kind === 'begin' || entry.kind === 'wait' ? this.journal.firstAttempt : this.queueEntry.attempt;
    const header = { ...entry, attempt, atMs: this.#queue.clusterClock.wallMs() };
    const key = this.#queue.layout.journalEntryKey(this.queueEntry.id, this.journal.length);
    const commitMarker = { put: key, value: encodeStoredRecord(header, payload) };
    const compare = [{ key, exists: false }];
    const write = { compare: [...compare, ...extra.compare], success: [commitMarker, ...extra.success] };
    if (!(await this.#commit({ ...write, draftCommit, failsIfCancelled, commitMarker }))) return false;
    this.journal.add(header, payload);
    this.conflictDelays = 0;
    return true;
  }

  /**
   * Delays the task without counting the attempt, and journals the wait if it is new. Returns false if one of the
   * given compares does not hold.
   */
  async suspend({
    stepIndex,
    wait,
    functions,
    dueMs,
    relativeDelay,
    compare = [],
    success = [],
    error,
  }: Suspension): Promise<boolean> {
    const { layout } = this.#queue;
    const isUndoing = this.record.decision !== undefined;
    // An error that asks for other code no longer holds, because this worker has run the task.
    const keepsError = isUndoing && !needsOtherCodeVersion(this.record);
    const header = { ...this.record, waitingFor: wait, relativeDelay, error: keepsError ? this.record.error : error };
    const delayed = buildMoveToDelayed(
      layout,
      this.suspendedQueueEntry(wait),
      { header, payload: this.#payload },
      dueMs,
    );
    const hint = buildHolderHint(layout, this.queueEntry);
    // Before the decision, the only call that can be open is the one that is being suspended.
    const leave = isUndoing ? this.#buildLeaveSteps() : [{ delete: layout.running + this.queueEntry.id }];
    const move = { compare, success: [...leave, ...delayed, ...hint, ...success] };
    const committed =
      this.journal.unfinishedWaitAt(stepIndex) === undefined
        ? this.appendToJournal(
            { kind: 'wait', step: stepIndex, name: wait.name, wait, functions },
            noPayload,
            undefined,
            move,
          )
        : this.#commit({ ...move, failsIfCancelled: !isUndoing });
    // After a lost response, the repeated commit finds that its first attempt has ended the claim.
    this.isSuspended = await committed.catch((cause: unknown) => {
      if (this.isLost) return true;
      throw cause;
    });
    return this.isSuspended;
  }

  /** Commits steps that leave the task in its state. They must be safe to repeat. */
  async commitTransition(transition: TaskTransition): Promise<void> {
    await this.#commit({ ...transition, failsIfCancelled: false });
  }

  /** Writes the decision of a saga. It comes before the first confirm or undo, and is never changed. */
  async recordSagaDecision(
    decision: 'confirm' | 'undo',
    payload: Uint8Array,
    error: TaskFailure | undefined,
  ): Promise<void> {
    const record = { ...this.record, decision, error, undoCause: error };
    const write = {
      put: this.#queue.layout.recordPrefix + this.queueEntry.id,
      value: encodeStoredRecord(record, this.#payload),
    };
    await this.appendToJournal(
      { kind: 'decision' },
      payload,
      undefined,
      { compare: [], success: [write] },
      decision === 'confirm',
    );
    this.record = record;
  }

  succeed(result: Uint8Array, draftCommit?: DetachedCommit): Promise<boolean> {
    return this.#endTask('succeeded', { header: { ...this.record, error: undefined }, payload: result }, draftCommit);
  }

  async endCancelled(error: TaskFailure | undefined): Promise<void> {
    await this.#endTask('cancelled', { header: { ...this.record, error }, payload: noPayload });
  }

  /** Makes the task a dead letter, which keeps its input and its ordering key, and `steps` as its history. */
  async moveToDeadLetters(error: TaskFailure | undefined, steps: readonly StepState[]): Promise<void> {
    const { layout, clusterClock } = this.#queue;
    const { id } = this.queueEntry;
    const { createdMs, round = 0 } = this.record;
    const batches = buildHistoryWrites(layout, layout.historyPrefix(id, createdMs, round), steps);
    const success: Step[] = [...(batches.pop() ?? []), ...this.#journalDeletes()];
    for (const batch of batches) await this.#commit({ compare: [], success: batch, failsIfCancelled: false });
    const previous = readCurrentHistory(layout, id, this.record, this.#inputEnvelope);
    const isKept = steps.some(({ state }) => state !== 'undone');
    // The envelope names the history whose steps a retry must keep.
    if (isKept || previous !== undefined) this.#setInputEnvelope(isKept ? round : undefined);
    if (previous !== undefined) success.push({ delete: { prefix: previous } });
    const record = { header: { ...this.record, error, repeatFrom: undefined }, payload: this.#payload };
    const queueEntry = { ...this.#nextQueueEntry(true), isResumed: undefined };
    success.push(
      ...this.#buildLeaveSteps(),
      ...buildHolderHint(layout, queueEntry),
      ...buildMoveToEnd(layout, queueEntry, record, 'dead', clusterClock.wallMs()),
    );
    for (let isDone = false; !isDone;) {
      const report = await this.#planParentReport('dead', error, noPayload);
      isDone = await this.#commitTaskEnd({ compare: [], success, failsIfCancelled: true }, report);
    }
  }

  /** Schedules the next attempt. The task keeps its ordering key. */
  async retryLater(
    delayMs: number,
    error: TaskFailure,
    { isCounted, isStuck }: { readonly isCounted: boolean; readonly isStuck: boolean },
  ): Promise<void> {
    await this.#retryAfterError(
      { ...this.#nextQueueEntry(isCounted), stuckAt: this.#stuckJournalIndex(isStuck) },
      error,
      delayMs,
    );
  }

  /** Delays the task without counting the attempt. It keeps its last error, unless that asked for other code. */
  async postpone(delayMs: number): Promise<void> {
    const error = needsOtherCodeVersion(this.record) ? undefined : this.record.error;
    await this.#retryAfterError({ ...this.#nextQueueEntry(false), stuckAt: undefined }, error, delayMs);
  }

  /** Like `retryLater`, after conflicts. A saga that is stuck stays so. */
  async retryAfterConflicts(delayMs: number, error: TaskFailure, isCounted: boolean, isStuck: boolean): Promise<void> {
    const next = { ...this.#nextQueueEntry(isCounted), conflictDelays: this.conflictDelays + 1 };
    await this.#retryAfterError(isStuck ? { ...next, stuckAt: this.journal.length } : next, error, delayMs);
  }

  /** Leaves a task that this worker cannot run to the others, without counting the attempt. */
  async decline(error: TaskFailure, isStuck: boolean): Promise<void> {
    const next = this.#nextQueueEntry(false);
    // A task that has not run gets the code of the worker that can run it.
    const queueEntry = { ...next, code: this.#isFirstRun && !isStuck ? undefined : next.code };
    const { declinedBy, hasOtherEligibleWorker } = this.#workers.decline({
      ...queueEntry,
      declinedBy: this.queueEntry.declinedBy,
    });
    const declined = { ...queueEntry, declinedBy, stuckAt: this.#stuckJournalIndex(isStuck) };
    await this.#retryAfterError(declined, error, hasOtherEligibleWorker ? undefined : incompatibleTaskDelayMs);
    this.wasOnlyChecked = true;
  }

  /** Returns the task to the ready queue without counting the attempt. */
  async requeue(): Promise<void> {
    const { kv, layout } = this.#queue;
    await this.#commitLeave(buildReturnToReady(layout, this.#nextQueueEntry(false), kv.clock), false);
  }

  /** Records the error, and delays the task or, without `delayMs`, makes it ready. */
  async #retryAfterError(
    queueEntry: TaskQueueEntry,
    error: TaskFailure | undefined,
    delayMs: number | undefined,
  ): Promise<void> {
    const { kv, layout, clusterClock } = this.#queue;
    const [header, payload] = [{ ...this.record, error }, this.#payload];
    const sinceMs = clusterClock.wallMs();
    const relativeDelay = { sinceMs, untilMs: sinceMs + 1 + (delayMs ?? 0) };
    const steps =
      delayMs === undefined
        ? [
            { put: layout.recordPrefix + queueEntry.id, value: encodeStoredRecord(header, payload) },
            ...buildReturnToReady(layout, queueEntry, kv.clock),
          ]
        : buildMoveToDelayed(
            layout,
            queueEntry,
            { header: { ...header, relativeDelay }, payload },
            relativeDelay.untilMs,
          );
    await this.#commitLeave(steps, !this.isCancelled && this.record.decision === undefined);
  }

  #stuckJournalIndex(isStuck: boolean): number | undefined {
    return isStuck ? this.journal.length : undefined;
  }

  #nextQueueEntry(isCounted: boolean): TaskQueueEntry {
    const attempt = this.queueEntry.attempt - (isCounted ? 0 : 1);
    const code = this.#wasRunByLegacyWorker ? undefined : this.codeVersion;
    return {
      ...this.queueEntry,
      attempt,
      code,
      isResumed: true,
      isOrphan: undefined,
      conflictDelays: undefined,
      declinedBy: undefined,
      awaitsChildren: undefined,
    };
  }

  #setInputEnvelope(history: number | undefined): void {
    this.#inputEnvelope = {
      format: taskFormatVersion,
      nonce: this.nonce,
      code: this.codeVersion,
      history,
      parent: this.#parent,
    };
    this.#payload = wrapInEnvelope({ header: this.record, payload: this.input }, this.#inputEnvelope);
  }

  async #planParentReport(
    state: Outcome,
    error: TaskFailure | undefined,
    payload: Uint8Array,
  ): Promise<OrderingKeyRelease> {
    const parent = this.#parent;
    if (parent === undefined) return noParentReport;
    const outcome = { header: buildOutcome(state, { ...this.record, error }), payload };
    return this.withRetries(() => planReportToParent(this.#queue.kv, parent, this.queueEntry.id, outcome));
  }

  /** The steps that end the claim. A handler that has not returned still counts towards the `running` limit. */
  #buildLeaveSteps(): Step[] {
    const leave = { delete: this.#queue.layout.running + this.queueEntry.id };
    if (!this.hasRunningHandler()) return [leave];
    this.wasCountedAsOverdue = true;
    return [leave, ...this.#overdueMarkers.buildSteps(this)];
  }

  #journalDeletes(): Step[] {
    const { layout } = this.#queue;
    const { id } = this.queueEntry;
    if (this.journal.length > individualDeletesMax) return [{ delete: { prefix: layout.journalPrefix(id) } }];
    return Array.from({ length: this.journal.length }, (_, at) => ({ delete: layout.journalEntryKey(id, at) }));
  }

  async #commitLeave(steps: readonly Step[], failsIfCancelled: boolean): Promise<void> {
    const success = [...this.#buildLeaveSteps(), ...steps, ...buildHolderHint(this.#queue.layout, this.queueEntry)];
    await this.#commit({ compare: [], success, failsIfCancelled });
  }

  async #endTask(
    outcome: 'succeeded' | 'cancelled',
    { header, payload }: StoredRecord<TaskRecord>,
    draftCommit?: DetachedCommit,
  ): Promise<boolean> {
    const { kv, layout, clusterClock, keepMs } = this.#queue;
    const { queueEntry } = this;
    const hasHistory = this.#inputEnvelope?.history !== undefined;
    const steps = [
      ...this.#buildLeaveSteps(),
      ...(outcome === 'cancelled' ? [{ delete: layout.cancelPrefix + queueEntry.id }] : []),
      ...buildMoveToEnd(layout, queueEntry, { header: { ...header, keepMs }, payload }, outcome, clusterClock.wallMs()),
      ...(hasHistory ? [{ delete: { prefix: layout.historiesPrefix(queueEntry.id) } }] : []),
      ...(this.journal.usesMailbox || outcome === 'cancelled' ? [this.mailbox.buildClearStep()] : []),
      ...this.#journalDeletes(),
    ];
    const plan = (): ReturnType<typeof planOrderingKeyRelease> =>
      this.withRetries(() => planOrderingKeyRelease(kv, layout, queueEntry));
    // If this task had to wait for its ordering key, others probably wait too, so read the waiters first.
    let release = queueEntry.waitedAt === undefined ? releaseIfNoWaiters(layout, queueEntry) : await plan();
    // A task without a parent sends its commit in this tick, ahead of the next claim.
    let report =
      this.#parent === undefined ? noParentReport : await this.#planParentReport(outcome, header.error, payload);
    for (;;) {
      const { compare, success } = release;
      const expectedState = `${release.expectedState} ${report.expectedState}`;
      const failsIfCancelled = outcome === 'succeeded';
      const write = { compare, success: [...steps, ...success], draftCommit, failsIfCancelled };
      if (await this.#commitTaskEnd(write, report)) return true;
      [release, report] = await Promise.all([plan(), this.#planParentReport(outcome, header.error, payload)]);
      if (draftCommit !== undefined && `${release.expectedState} ${report.expectedState}` === expectedState)
        return false;
    }
  }

  /** A child whose worker may not write its parent's keys ends without the report. The parent's next check finds it. */
  #commitTaskEnd(write: ClaimWrite, report: TaskTransition): Promise<boolean> {
    if (report === noParentReport) return this.#commit(write);
    const compare = [...write.compare, ...report.compare];
    return this.#commit({ ...write, compare, success: [...write.success, ...report.success] }).catch(
      (error: unknown) => {
        if (KvorumError.is(error, 'DENIED')) return this.#commit(write);
        throw error;
      },
    );
  }

  async #commit({ compare, success, draftCommit, failsIfCancelled, commitMarker }: ClaimWrite): Promise<boolean> {
    const { kv, layout } = this.#queue;
    if (this.#inputEnvelopeWrite !== undefined) await this.#inputEnvelopeWrite;
    const [claimKey, cancelKey] = [layout.running + this.queueEntry.id, layout.cancelPrefix + this.queueEntry.id];
    const transaction = {
      compare: [
        { key: claimKey, modRevision: this.revision },
        ...(failsIfCancelled ? [{ key: cancelKey, exists: false }] : []),
        ...compare,
      ],
      success,
    };
    const response = await this.withRetries(() =>
      draftCommit === undefined ? kv.txn(transaction) : draftCommit(transaction),
    );
    if (response.succeeded) return true;
    const keys = [claimKey, cancelKey, ...(commitMarker === undefined ? [] : [commitMarker.put])];
    const [claim, cancel, written] = await this.withRetries(() => kv.getMany(keys));
    if (claim?.modRevision !== this.revision) throw this.#markLost();
    if (commitMarker !== undefined && written !== undefined) {
      if (isSameBytes(written.value, toBytes(commitMarker.value))) return true;
      throw new KvorumError('INTERNAL', `the journal of task ${layout.prefix}${this.queueEntry.id} grew unexpectedly`);
    }
    if (failsIfCancelled && cancel !== undefined) {
      this.isCancelled = true;
      throw interruptedError('the task was cancelled');
    }
    if ('unmet' in response && response.unmet === true) {
      throw new KvorumError('CONFLICT', 'a compare given to tx.expect does not hold', {
        details: { unmet: true },
      });
    }
    return false;
  }

  /** Every write is idempotent or makes one of its own compares false, so it is safe to retry whatever its outcome was. */
  async withRetries<T>(call: () => Promise<T>): Promise<T> {
    const { clock } = this.#queue.kv;
    for (let failures = 1; ; failures++) {
      try {
        return await call();
      } catch (error) {
        if (KvorumError.is(error, 'CLOSED')) throw this.#markLost();
        if (!isTransient(error)) throw error;
      }
      if (!(await sleepUnlessAborted(clock, backoffMs(clock, failures, 20, 1_000), this.#signal)))
        throw this.#markLost();
    }
  }

  #markLost(): KvorumError {
    this.isLost = true;
    return interruptedError('this worker no longer has the claim of the task');
  }
}
