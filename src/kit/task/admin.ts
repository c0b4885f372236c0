// Inspects, cancels, retries, reschedules and discards tasks without their schemas, for handles, the CLI and the
// HTTP API.

import { KvorumError } from '../../base/errors.js';
import type { Entry, Kvorum, Step } from '../../client/index.js';
import { describeArgument, invalidArgumentError } from '../../client/internal.js';
import { checkOptions } from '../common/arguments.js';
import { ClusterClock } from '../common/cluster-clock.js';
import { retryUntilResponse } from '../common/commit.js';
import { buildOutcome, noParentReport, planReportToParent } from './child-report.js';
import { changeDeadLetters, readDeadLetters, selectionOptionNames } from './dead-letters.js';
import { inspectTask } from './details.js';
import { unwrapEnvelope } from './envelope.js';
import { hasNeverRun } from './first-run.js';
import { readCurrentHistory } from './history.js';
import { firstFinishedStepAfterUndone } from './journal.js';
import { TaskKeys, parseTimedKey, taskStates, timedKey } from './layout.js';
import { pauseQueue, readLimits, resumeQueue, setLimits } from './limits.js';
import {
  locateTask,
  findLocation,
  buildStatus,
  type LocatedTask,
  type TaskLocation,
  type TaskReader,
} from './locate.js';
import { Mailbox } from './mailbox.js';
import {
  planOrderingKeyRelease,
  buildMoveToDelayed,
  buildMoveToEnd,
  buildMoveToReady,
  type TaskTransition,
} from './moves.js';
import { encodeStoredRecord, noPayload, parseHistoryEntry, parseTaskRecord, type HistoryEntry } from './records.js';
import { prepareMessage, send } from './send.js';
import { checkTime } from './settings.js';
import type {
  DeadLetterChanges,
  DeadLetterOptions,
  DeadLetterPage,
  DeadLetterSelection,
  InspectOptions,
  QueueLimits,
  QueueLimitStatus,
  RetryTaskOptions,
  SendOptions,
  TaskCounts,
  TaskDetails,
  TaskList,
  TaskState,
  TaskStatus,
} from './types.js';

export type TaskStore = TaskReader & Pick<Kvorum, 'txn' | 'getMany' | 'count' | 'clock' | 'access'>;

/**
 * The next step of a retry, cancel or discard: either its result, or a transaction to commit (`TaskTransition`).
 * `isLast` is set if that transaction completes the operation.
 */
type StateChangePlan = boolean | (TaskTransition & { readonly isLast: boolean });

interface ListedTask {
  /** Its key in the index of its state. */
  readonly key: string;
  readonly status: TaskStatus;
}

interface IndexScan {
  readonly keysMax: number;
  readonly afterKey?: string | undefined;
  /** Set when an index has more than `keysMax` keys. */
  truncatedAfterKey?: string | undefined;
}

/** How many records `list` reads at once. */
const pageSize = 32;
/** A call gives up after losing this many races with workers. */
const conflictRetriesMax = 100;

export class TaskAdmin {
  readonly #kv: TaskStore;
  readonly #layout: TaskKeys;

  constructor(kv: TaskStore, prefix: string) {
    this.#kv = kv;
    this.#layout = new TaskKeys(prefix);
  }

  async status(id: string): Promise<TaskStatus | undefined> {
    const found = await locateTask(this.#kv, this.#layout, id);
    return found && buildStatus(id, found.record, found.location);
  }

  inspect(id: string, options: InspectOptions = {}): Promise<TaskDetails | undefined> {
    return inspectTask(this.#kv, this.#layout, id, options);
  }

  deadLetters(options: DeadLetterOptions = {}): Promise<DeadLetterPage> {
    return readDeadLetters(this.#kv, this.#layout, options);
  }

  async retryDead(options: DeadLetterSelection & RetryTaskOptions = {}): Promise<DeadLetterChanges> {
    const given = checkOptions(options, 'retryDead', [...selectionOptionNames, 'steps']);
    const steps = checkRetryStepsOption(given.steps);
    return changeDeadLetters(this.#kv, this.#layout, given, (id) => this.#retry(id, steps, isDead));
  }

  async discardDead(options: DeadLetterSelection = {}): Promise<DeadLetterChanges> {
    const given = checkOptions(options, 'discardDead', selectionOptionNames);
    return changeDeadLetters(this.#kv, this.#layout, given, (id) => this.#discard(id, isDead));
  }

  async counts(): Promise<TaskCounts> {
    const names = ['ready', 'delayed', 'waiting', 'running', 'dead', 'ended', 'workers'] as const;
    const count = async (name: keyof TaskCounts): Promise<[string, number]> => [
      name,
      await this.#kv.count({ prefix: this.#layout[name] }),
    ];
    return Object.fromEntries(await Promise.all(names.map(count))) as TaskCounts;
  }

  limits(): Promise<QueueLimitStatus> {
    return readLimits(this.#kv, this.#layout);
  }

  limit(limits: QueueLimits): Promise<void> {
    return setLimits(this.#kv, this.#layout, limits);
  }

  pause(): Promise<void> {
    return pauseQueue(this.#kv, this.#layout);
  }

  resume(): Promise<void> {
    return resumeQueue(this.#kv, this.#layout);
  }

  /** Throws INVALID_ARGUMENT for an unknown state. */
  list(state: TaskState): TaskList {
    if (!taskStates.includes(state)) {
      const given = typeof state === 'string' ? JSON.stringify(state.slice(0, 80)) : typeof state;
      throw new KvorumError('INVALID_ARGUMENT', `state must be one of ${taskStates.join(', ')}, not ${given}`);
    }
    const listTasks = (): AsyncGenerator<ListedTask> => this.#scanIndexes(state, { keysMax: Infinity });
    return {
      async *[Symbol.asyncIterator]() {
        for await (const { status } of listTasks()) yield status;
      },
      all: async () => {
        const all: TaskStatus[] = [];
        for await (const { status } of listTasks()) all.push(status);
        return all;
      },
    };
  }

  /**
   * Like `list`, but with bounded work. Some states share an index, so finding a few tasks can take a scan of many
   * others. This reads at most `scannedMax` keys of each index; `more` is true if either limit cut the list short.
   * `lastKey` is then the `afterKey` of the next call.
   */
  async listBounded(
    state: TaskState,
    limit: number,
    scannedMax: number,
    afterKey?: string,
  ): Promise<{ tasks: TaskStatus[]; more: boolean; lastKey: string | undefined }> {
    const found: ListedTask[] = [];
    const scan: IndexScan = { keysMax: scannedMax, afterKey };
    for await (const listed of this.#scanIndexes(state, scan)) if (found.push(listed) > limit) break;
    const [lastKey] = [scan.truncatedAfterKey, found.length > limit ? found[limit - 1]?.key : undefined].sort();
    return { tasks: found.slice(0, limit).map(({ status }) => status), more: lastKey !== undefined, lastKey };
  }

  /** If the task takes no messages, `details.state` of the CONFLICT is its outcome, `ending` or `unknown`. */
  async send(id: string, name: string, data: unknown, options?: SendOptions): Promise<boolean> {
    return send(this.#kv, this.#layout, prepareMessage(id, name, data, options));
  }

  cancel(id: string): Promise<boolean> {
    const layout = this.#layout;
    const request = { put: layout.cancelPrefix + id, value: '' };
    return this.#commitStateChange(id, async ({ record, location }) => {
      if (location === undefined) return record.header.outcome === 'cancelled';
      if (location.state === 'dead' || record.header.decision === 'confirm') return false;
      if (location.state === 'running') return { compare: [], success: [request], isLast: true };
      const hasJournal = (await this.#kv.get(layout.journalEntryKey(id, 0))) !== undefined;
      if (!hasJournal) return this.#planTaskEnd(record, location, 'cancelled', [request]);
      // Only a worker can undo the steps.
      const makeReady =
        location.state === 'delayed' ? [{ delete: location.key }, buildMoveToReady(layout, location.queueEntry)] : [];
      return { compare: [], success: [request, ...makeReady], isLast: true };
    });
  }

  async retry(id: string, options: RetryTaskOptions = {}): Promise<boolean> {
    return this.#retry(id, checkRetryStepsOption(checkOptions(options, 'retry', ['steps']).steps), isDeadOrStuck);
  }

  discard(id: string): Promise<boolean> {
    return this.#discard(id, isDeadOrStuck);
  }

  async reschedule(id: string, at: Date | number): Promise<boolean> {
    const layout = this.#layout;
    const dueMs = checkTime(at);
    const plan = ({ record, location }: LocatedTask): StateChangePlan => {
      if (location?.state !== 'delayed' || !hasNeverRun(location.queueEntry, record.header)) return false;
      if (location.key === timedKey(layout.delayed, dueMs, id)) return true;
      const success = [{ delete: location.key }, ...buildMoveToDelayed(layout, location.queueEntry, record, dueMs)];
      return { compare: [], success, isLast: true };
    };
    return this.#commitStateChange(id, plan, ({ record }) => record.header.dueMs === dueMs);
  }

  #retry(id: string, steps: RetryTaskOptions['steps'], applies: (place: TaskLocation) => boolean): Promise<boolean> {
    const plan = ({ record, location }: LocatedTask): StateChangePlan | Promise<StateChangePlan> => {
      if (location === undefined || !applies(location)) return false;
      if (location.state === 'dead') return this.#planRetry(record, location, steps);
      if (location.state !== 'delayed') return true;
      const success = [{ delete: location.key }, buildMoveToReady(this.#layout, location.queueEntry)];
      return { compare: [], success, isLast: true };
    };
    return this.#commitStateChange(id, plan, ({ record }) => record.header.outcome !== 'discarded');
  }

  /** Plans the next round of a dead letter. */
  async #planRetry(
    record: LocatedTask['record'],
    place: TaskLocation,
    steps: RetryTaskOptions['steps'],
  ): Promise<StateChangePlan> {
    const layout = this.#layout;
    const { id, holdsKey, waitedAt, code } = place.queueEntry;
    const { hash, key, createdMs, decision, round = 0 } = record.header;
    const { envelope } = unwrapEnvelope(record);
    const history = readCurrentHistory(layout, id, record.header, envelope);
    const isKept = history !== undefined && envelope?.history !== undefined;
    const repeatFrom = isKept ? await this.#findFirstStepToRepeat(id, history, steps) : undefined;
    const header = { hash, key, createdMs, round: decision === 'undo' ? round + 1 : round, repeatFrom };
    const success = [
      { delete: place.key },
      ...(history === undefined || isKept ? [] : [{ delete: { prefix: history } }]),
      { put: layout.recordPrefix + id, value: encodeStoredRecord(header, record.payload) },
      buildMoveToReady(layout, { id, key, holdsKey, waitedAt, code, isResumed: true }),
    ];
    return { compare: [], success, isLast: true };
  }

  /** Throws CONFLICT if the history leaves a choice that the caller has not made. */
  async #findFirstStepToRepeat(
    id: string,
    history: string,
    choice: RetryTaskOptions['steps'],
  ): Promise<number | undefined> {
    if (choice === 'keep') return undefined;
    const steps: HistoryEntry[] = [];
    for await (const entry of this.#kv.range({ prefix: history })) steps.push(parseHistoryEntry(entry).header);
    const index = firstFinishedStepAfterUndone(steps);
    if (index < 0) return undefined;
    if (choice === 'repeat') return index;
    const step = steps[index]?.name;
    const message = `task ${this.#layout.prefix}${id}: step ${JSON.stringify(step)} has finished and was not undone, but an earlier step was; retry with steps set to keep to use its result, or to repeat to run it again under a new id`;
    throw new KvorumError('CONFLICT', message, { details: { id, step } });
  }

  #discard(id: string, applies: (place: TaskLocation) => boolean): Promise<boolean> {
    return this.#commitStateChange(
      id,
      ({ record, location }) =>
        location !== undefined && applies(location) && this.#planTaskEnd(record, location, 'discarded', []),
      ({ record }) => record.header.outcome === 'discarded',
    );
  }

  /**
   * Plans the transaction that ends a task. If that takes two transactions, it plans the first, and adds the
   * steps `ifDeferred` to it.
   */
  async #planTaskEnd(
    record: LocatedTask['record'],
    { state, key, queueEntry }: TaskLocation,
    outcome: 'cancelled' | 'discarded',
    ifDeferred: readonly Step[],
  ): Promise<StateChangePlan> {
    const layout = this.#layout;
    const clock = ClusterClock.forClient(this.#kv);
    await clock.sync();
    const nowMs = clock.wallMs();
    const { envelope } = unwrapEnvelope(record);
    const parent = envelope?.parent;
    if (state === 'ready' && (queueEntry.holdsKey === true || parent?.prefix === layout.prefix)) {
      // The next task with this ordering key, or the parent, may join the lane that this task leaves. One transaction
      // cannot both delete a key and add a sequential key under one prefix, so this task is delayed first.
      const success = [
        { delete: key },
        ...buildMoveToDelayed(layout, queueEntry, record, nowMs + 5_000),
        ...ifDeferred,
      ];
      return { compare: [], success, isLast: false };
    }
    const release = await planOrderingKeyRelease(this.#kv, layout, queueEntry);
    const ended = { header: buildOutcome(outcome, record.header.error), payload: noPayload };
    const report =
      parent === undefined ? noParentReport : await planReportToParent(this.#kv, parent, queueEntry.id, ended);
    const success: Step[] = [
      { delete: key },
      { delete: { prefix: new Mailbox(layout, queueEntry.id, record.header.createdMs).prefix } },
      { delete: layout.cancelPrefix + queueEntry.id },
      ...buildMoveToEnd(layout, queueEntry, { header: record.header, payload: noPayload }, outcome, nowMs),
      ...release.success,
      ...report.success,
    ];
    if (state === 'waiting') success.push({ increment: `${layout.orderingKeyPrefix}${queueEntry.key}`, by: -1 });
    if (queueEntry.stuckAt !== undefined) success.push({ delete: { prefix: layout.journalPrefix(queueEntry.id) } });
    if (readCurrentHistory(layout, queueEntry.id, record.header, envelope) !== undefined) {
      success.push({ delete: { prefix: layout.historiesPrefix(queueEntry.id) } });
    }
    return { compare: [...release.compare, ...report.compare], success, isLast: true };
  }

  /**
   * Plans and commits a change of a task's state, and starts over if the task's state or record has changed
   * meanwhile. After an unknown outcome, `showsEffect` says whether the task is in a state that the change
   * would have led to.
   */
  async #commitStateChange(
    id: string,
    plan: (found: LocatedTask) => StateChangePlan | Promise<StateChangePlan>,
    showsEffect: (found: LocatedTask) => boolean = () => false,
  ): Promise<boolean> {
    let isUncertain = false;
    for (let races = 0; races < conflictRetriesMax; races++) {
      const found = await locateTask(this.#kv, this.#layout, id);
      if (found === undefined) return false;
      if (isUncertain && showsEffect(found)) return true;
      const move = await plan(found);
      if (typeof move === 'boolean' || found.location === undefined) return move === true;
      const compare = [
        { key: this.#layout.recordPrefix + id, modRevision: found.recordRevision },
        { key: found.location.key, modRevision: found.location.modRevision },
        ...move.compare,
      ];
      const transaction = { compare, success: move.success };
      const { response, wasRetried } = await retryUntilResponse(this.#kv, () => this.#kv.txn(transaction));
      if (response.succeeded && move.isLast) return true;
      isUncertain ||= wasRetried;
    }
    const message = `task ${this.#layout.prefix}${id} changed state ${conflictRetriesMax} times during the call; retry the call`;
    throw new KvorumError('CONFLICT', message);
  }

  async *#scanIndexes(state: TaskState, scan: IndexScan): AsyncGenerator<ListedTask> {
    for (const source of indexesForState(state)) {
      let page: Entry[] = [];
      let scanned = 0;
      let lastKey: string | undefined;
      for await (const entry of this.#kv.range({ prefix: this.#layout[source], after: scan.afterKey })) {
        if (++scanned > scan.keysMax) {
          scan.truncatedAfterKey ??= lastKey;
          break;
        }
        lastKey = entry.keyText;
        if (page.push(entry) < pageSize) continue;
        yield* await this.#describePage(page, source, state);
        page = [];
      }
      yield* await this.#describePage(page, source, state);
    }
  }

  async #describePage(page: readonly Entry[], source: TaskIndexName, state: TaskState): Promise<ListedTask[]> {
    const layout = this.#layout;
    const describe = async (entry: Entry): Promise<ListedTask[]> => {
      const place = source === 'ended' ? undefined : await findLocation(this.#kv, layout, source, entry);
      if (state !== (place === undefined ? entry.text() : place.isStuck ? 'stuck' : source)) return [];
      const id = place?.queueEntry.id ?? parseTimedKey(layout.ended, entry.keyText).id;
      const record = await this.#kv.get(layout.recordPrefix + id);
      return record === undefined
        ? []
        : [{ key: entry.keyText, status: buildStatus(id, parseTaskRecord(record), place) }];
    };
    return (await Promise.all(page.map(describe))).flat();
  }
}

const isDead = ({ state }: TaskLocation): boolean => state === 'dead';
const isDeadOrStuck = (place: TaskLocation): boolean => isDead(place) || place.isStuck;

function checkRetryStepsOption(steps: unknown): RetryTaskOptions['steps'] {
  if (steps === undefined || steps === 'keep' || steps === 'repeat') return steps;
  throw invalidArgumentError(`steps must be 'keep' or 'repeat', not ${describeArgument(steps)}`);
}

type TaskIndexName = TaskLocation['state'] | 'ended';

/** The indexes are in key order, so that one key marks a position in all of them. */
function indexesForState(state: TaskState): readonly TaskIndexName[] {
  if (state === 'stuck') return ['delayed', 'ready', 'running'];
  return state === 'succeeded' || state === 'cancelled' || state === 'discarded' ? ['ended'] : [state];
}
