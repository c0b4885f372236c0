// Inspects, cancels, retries, reschedules and discards tasks without their schemas, for handles, the CLI and the
// HTTP API.

import { KvorumError } from '../../../base/errors.js';
import type { Entry } from '../../../client/index.js';
import { describeArgument, invalidArgumentError } from '../../../client/internal.js';
import { checkOptions } from '../../common/arguments.js';
import { createBatchedReader } from './batched-reader.js';
import { BlockerFinder } from './blockers.js';
import { cancelTree } from './cancel.js';
import { changeDeadLetters, readDeadLetters, selectionFilters, selectionOptionNames } from './dead-letters.js';
import { inspectTask } from './details.js';
import { discardTask, forceDiscard } from './discard.js';
import { countGroup, createGroupReader, scanGroup, type IndexScan, type ListedTask } from './group-list.js';
import { GroupRemoval, type GroupChanges, type GroupSlice } from './group-removal.js';
import { unwrapEnvelope } from '../stored/envelope.js';
import { hasNeverRun } from '../stored/first-run.js';
import { readCurrentHistory } from '../stored/history.js';
import { firstFinishedStepAfterUndone, hasFinishedWork } from '../stored/journal.js';
import { TaskKeys, parseTimedKey, taskStates, timedKey } from '../stored/layout.js';
import { pauseQueue, readLimits, resumeQueue, setLimits } from '../queue/limits.js';
import { locateTask, findLocation, type LocatedTask, type TaskLocation, type TaskReader } from '../stored/locate.js';
import { buildMoveToDelayed, buildReturnToReady } from '../stored/moves.js';
import { encodeStoredRecord, parseHistoryEntry, parseTaskRecord, type HistoryEntry } from '../stored/records.js';
import { prepareMessage, send } from '../starting/send.js';
import { checkGroup } from '../queue/settings.js';
import { parseIndexValue } from '../queue/sweeper.js';
import { checkTime } from '../queue/times.js';
import { commitStateChange, type StateChangePlan, type TaskStore } from '../stored/state-change.js';
import { readStatus } from './status.js';
import { countStuck, findBlocked, type StuckCounts } from './stuck-and-blocked.js';
import type {
  DeadLetterChanges,
  DeadLetterOptions,
  DeadLetterPage,
  DeadLetterSelection,
  DiscardOptions,
  GroupOptions,
  InspectOptions,
  PurgeOptions,
  QueueLimitChanges,
  QueueLimitStatus,
  RetryTaskOptions,
  SendOptions,
  TaskCounts,
  TaskDetails,
  TaskList,
  TaskState,
  TaskStatus,
} from '../types.js';

export type { TaskStore };

/** How many records `list` reads at once. */
const pageSize = 64;
/** For how long `list` reuses what it has read about the tasks that block others. */
const blockerCacheMs = 1_000;

export class TaskAdmin {
  readonly #kv: TaskStore;
  readonly #layout: TaskKeys;

  constructor(kv: TaskStore, prefix: string) {
    this.#kv = kv;
    this.#layout = new TaskKeys(prefix);
  }

  async status(id: string): Promise<TaskStatus | undefined> {
    const found = await locateTask(this.#kv, this.#layout, id);
    return found && readStatus(this.#kv, this.#layout, id, found);
  }

  inspect(id: string, options: InspectOptions = {}): Promise<TaskDetails | undefined> {
    return inspectTask(this.#kv, this.#layout, id, options);
  }

  deadLetters(options: DeadLetterOptions = {}): Promise<DeadLetterPage> {
    return readDeadLetters(this.#kv, this.#layout, options);
  }

  async retryDead(options: DeadLetterSelection & RetryTaskOptions = {}): Promise<DeadLetterChanges> {
    const given = checkOptions(options, 'retryDead', [...selectionOptionNames, 'steps'], selectionFilters);
    const steps = checkRetryStepsOption(given.steps);
    return changeDeadLetters(this.#kv, this.#layout, given, (id) => this.#retry(id, steps, isDead));
  }

  async discardDead(options: DeadLetterSelection = {}): Promise<DeadLetterChanges> {
    const given = checkOptions(options, 'discardDead', selectionOptionNames, selectionFilters);
    return changeDeadLetters(this.#kv, this.#layout, given, (id) => discardTask(this.#kv, this.#layout, id, isDead));
  }

  async counts(options?: GroupOptions): Promise<TaskCounts> {
    return (await this.countsBounded(Infinity, parseGroupOption(options, 'counts'))).counts;
  }

  /** Like `counts`, but the search for stuck tasks reads at most `scannedMax` keys of each index, as does the count of a group. */
  async countsBounded(scannedMax: number, group?: string): Promise<{ counts: TaskCounts; stuck: StuckCounts }> {
    if (group !== undefined)
      return countGroup(createGroupReader(this.#kv, this.#layout), checkGroup(group), scannedMax);
    const names = ['ready', 'delayed', 'waiting', 'running', 'dead', 'ended', 'workers'] as const;
    const count = async (name: (typeof names)[number]): Promise<[string, number]> => [
      name,
      await this.#kv.count({ prefix: this.#layout[name] }),
    ];
    const [sizes, stuck] = await Promise.all([Promise.all(names.map(count)), this.countStuck(scannedMax)]);
    const counts = { ...Object.fromEntries(sizes), stuck: stuck.ready + stuck.delayed + stuck.running };
    return { counts: counts as TaskCounts, stuck };
  }

  countStuck(scannedMax: number): Promise<StuckCounts> {
    return countStuck(this.#kv, this.#layout, scannedMax);
  }

  async countBlocked(scannedMax: number): Promise<{ count: number; isTruncated: boolean }> {
    const { ids, isTruncated } = await findBlocked(this.#kv, this.#layout, scannedMax);
    return { count: ids.length, isTruncated };
  }

  /** Like `listBounded`, for the tasks that `countBlocked` counts, in the order of their ids. */
  async listBlocked(limit: number, scannedMax: number, afterKey = ''): ReturnType<TaskAdmin['listBounded']> {
    const { recordPrefix } = this.#layout;
    const { ids, isTruncated } = await findBlocked(this.#kv, this.#layout, scannedMax);
    const remaining = ids.filter((id) => recordPrefix + id > afterKey).sort();
    const statuses = await Promise.all(remaining.slice(0, limit).map((id) => this.status(id)));
    const lastKey = remaining.length > limit ? `${recordPrefix}${remaining[limit - 1]}` : undefined;
    return { tasks: statuses.flatMap((status) => status ?? []), more: isTruncated || lastKey !== undefined, lastKey };
  }

  async limits(options?: GroupOptions): Promise<QueueLimitStatus> {
    return readLimits(this.#kv, this.#layout, parseGroupOption(options, 'limits'));
  }

  async limit(limits: QueueLimitChanges, options?: GroupOptions): Promise<void> {
    return setLimits(this.#kv, this.#layout, limits, parseGroupOption(options, 'limit'));
  }

  async pause(options?: GroupOptions): Promise<void> {
    return pauseQueue(this.#kv, this.#layout, parseGroupOption(options, 'pause'));
  }

  async resume(options?: GroupOptions): Promise<void> {
    return resumeQueue(this.#kv, this.#layout, parseGroupOption(options, 'resume'));
  }

  async cancelGroup(options: Required<GroupOptions>, slice: GroupSlice = {}): Promise<GroupChanges> {
    const group = checkGroup(checkOptions(options, 'cancel', ['group']).group);
    return new GroupRemoval(this.#kv, this.#layout, group).cancel(slice);
  }

  async purge(options: PurgeOptions, slice: GroupSlice = {}): Promise<GroupChanges> {
    const { group, force } = checkOptions(options, 'purge', ['group', 'force']);
    return new GroupRemoval(this.#kv, this.#layout, checkGroup(group)).purge(slice, checkForce(force));
  }

  /** The tasks of a group that are in any of several states, from one pass over its index. */
  async *listGroup(group: string, states: readonly TaskState[]): AsyncGenerator<TaskStatus> {
    const reader = createGroupReader(this.#kv, this.#layout);
    for await (const { status } of scanGroup(reader, checkGroup(group), states, { keysMax: Infinity })) yield status;
  }

  /** Throws INVALID_ARGUMENT for an unknown state. */
  list(state: TaskState, options?: GroupOptions): TaskList {
    const group = parseGroupOption(options, 'list');
    if (!taskStates.includes(state)) {
      const given = typeof state === 'string' ? JSON.stringify(state.slice(0, 80)) : typeof state;
      throw new KvorumError('INVALID_ARGUMENT', `state must be one of ${taskStates.join(', ')}, not ${given}`);
    }
    const listTasks = (): AsyncGenerator<ListedTask> => this.#scan(state, { keysMax: Infinity }, group);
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
    group?: string,
  ): Promise<{ tasks: TaskStatus[]; more: boolean; lastKey: string | undefined }> {
    const found: ListedTask[] = [];
    const scan: IndexScan = { keysMax: scannedMax, afterKey };
    for await (const listed of this.#scan(state, scan, group)) if (found.push(listed) > limit) break;
    const [lastKey] = [scan.truncatedAfterKey, found.length > limit ? found[limit - 1]?.key : undefined].sort();
    return { tasks: found.slice(0, limit).map(({ status }) => status), more: lastKey !== undefined, lastKey };
  }

  /** If the task takes no messages, `details.state` of the CONFLICT is its outcome, `ending` or `unknown`. */
  async send(id: string, name: string, data: unknown, options?: SendOptions): Promise<boolean> {
    return send(this.#kv, this.#layout, prepareMessage(id, name, data, options));
  }

  cancel(id: string): Promise<boolean> {
    return cancelTree(this.#kv, this.#layout, id);
  }

  async retry(id: string, options: RetryTaskOptions = {}): Promise<boolean> {
    return this.#retry(id, checkRetryStepsOption(checkOptions(options, 'retry', ['steps']).steps), isDeadOrStuck);
  }

  async discard(id: string, options: DiscardOptions = {}): Promise<boolean> {
    const force = checkForce(checkOptions(options, 'discard', ['force']).force);
    return force ? forceDiscard(this.#kv, this.#layout, id) : discardTask(this.#kv, this.#layout, id, isDeadOrStuck);
  }

  async reschedule(id: string, at: Date | number): Promise<boolean> {
    const layout = this.#layout;
    const dueMs = checkTime(this.#kv.clock, at, 'the new time of reschedule');
    const plan = ({ record, location }: LocatedTask): StateChangePlan => {
      if (location?.state !== 'delayed' || !hasNeverRun(location.queueEntry, record.header)) return false;
      if (location.key === timedKey(layout.delayed, dueMs, id)) return true;
      const success = [{ delete: location.key }, ...buildMoveToDelayed(layout, location.queueEntry, record, dueMs)];
      return { compare: [], success, isLast: true };
    };
    return commitStateChange(this.#kv, layout, id, plan, ({ record }) => record.header.dueMs === dueMs);
  }

  #retry(id: string, steps: RetryTaskOptions['steps'], applies: (location: TaskLocation) => boolean): Promise<boolean> {
    const plan = ({ record, location }: LocatedTask): StateChangePlan | Promise<StateChangePlan> => {
      if (location === undefined || !applies(location)) return false;
      if (location.state === 'dead') return this.#planRetry(record, location, steps);
      if (location.state !== 'delayed') return true;
      // Without `declinedBy`, every worker replays its handler again.
      const queueEntry = { ...location.queueEntry, declinedBy: undefined };
      const success = [{ delete: location.key }, ...buildReturnToReady(this.#layout, queueEntry, this.#kv.clock)];
      return { compare: [], success, isLast: true };
    };
    return commitStateChange(this.#kv, this.#layout, id, plan, ({ record }) => record.header.outcome !== 'discarded');
  }

  /** Plans the next round of a dead letter. */
  async #planRetry(
    record: LocatedTask['record'],
    location: TaskLocation,
    steps: RetryTaskOptions['steps'],
  ): Promise<StateChangePlan> {
    const layout = this.#layout;
    const { id, holdsKey, waitedAt, code } = location.queueEntry;
    const { hash, key, group, priority, createdMs, trace, decision, round = 0 } = record.header;
    const { envelope } = unwrapEnvelope(record);
    const history = readCurrentHistory(layout, id, record.header, envelope);
    const isKept = history !== undefined && envelope?.history !== undefined;
    const repeatFrom = isKept ? await this.#findFirstStepToRepeat(id, history, steps) : undefined;
    const header = {
      hash,
      key,
      group,
      priority,
      createdMs,
      trace,
      round: decision === 'undo' ? round + 1 : round,
      repeatFrom,
    };
    const success = [
      { delete: location.key },
      ...(history === undefined || isKept ? [] : [{ delete: { prefix: history } }]),
      { put: layout.recordPrefix + id, value: encodeStoredRecord(header, record.payload) },
      ...buildReturnToReady(
        layout,
        { id, key, group, priority, holdsKey, waitedAt, code, isResumed: true },
        this.#kv.clock,
      ),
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
    // Children that failed their step can fail it again, so the caller may ask for new ones.
    const failedChildrenAt = steps.findIndex((step) => step.state === 'begun' && hasFinishedWork(step));
    if (index < 0 && choice === 'repeat' && failedChildrenAt >= 0) return failedChildrenAt;
    if (index < 0) return undefined;
    if (choice === 'repeat') return index;
    const step = steps[index]?.name;
    const message = `task ${this.#layout.prefix}${id}: step ${JSON.stringify(step)} has finished and was not undone, but an earlier step was; retry with steps set to keep to use its result, or to repeat to run it again under a new id`;
    throw new KvorumError('CONFLICT', message, { details: { id, step } });
  }

  #scan(state: TaskState, scan: IndexScan, group: string | undefined): AsyncGenerator<ListedTask> {
    if (group === undefined) return this.#scanIndexes(state, scan);
    return scanGroup(createGroupReader(this.#kv, this.#layout), checkGroup(group), [state], scan);
  }

  async *#scanIndexes(state: TaskState, scan: IndexScan): AsyncGenerator<ListedTask> {
    const { clock } = this.#kv;
    const reader = createBatchedReader(this.#kv);
    let [blockers, createdMs] = [new BlockerFinder(reader), clock.nowMs()];
    const describe = (page: readonly Entry[], source: TaskIndexName): Promise<ListedTask[]> => {
      if (clock.nowMs() - createdMs > blockerCacheMs)
        [blockers, createdMs] = [new BlockerFinder(reader), clock.nowMs()];
      return this.#describePage(reader, page, source, state, blockers);
    };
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
        yield* await describe(page, source);
        page = [];
      }
      yield* await describe(page, source);
    }
  }

  async #describePage(
    reader: TaskReader,
    page: readonly Entry[],
    source: TaskIndexName,
    state: TaskState,
    blockers: BlockerFinder,
  ): Promise<ListedTask[]> {
    const layout = this.#layout;
    const describe = async (entry: Entry): Promise<ListedTask[]> => {
      const location = source === 'ended' ? undefined : await findLocation(reader, layout, source, entry);
      if (state !== (location === undefined ? parseIndexValue(entry).outcome : location.isStuck ? 'stuck' : source))
        return [];
      const id = location?.queueEntry.id ?? parseTimedKey(layout.ended, entry.keyText).id;
      const record = await reader.get(layout.recordPrefix + id);
      if (record === undefined) return [];
      const found = { record: parseTaskRecord(record), location: location };
      return [{ key: entry.keyText, status: await readStatus(reader, layout, id, found, blockers) }];
    };
    return (await Promise.all(page.map(describe))).flat();
  }
}

const isDead = ({ state }: TaskLocation): boolean => state === 'dead';
const isDeadOrStuck = (location: TaskLocation): boolean => isDead(location) || location.isStuck;

function parseGroupOption(options: GroupOptions = {}, call: string): string | undefined {
  const { group } = checkOptions(options, call, ['group'], { group: 'apply to the whole queue' });
  return group === undefined ? undefined : checkGroup(group);
}

function checkForce(force: unknown = false): boolean {
  if (typeof force === 'boolean') return force;
  throw invalidArgumentError(`force must be a boolean, not ${describeArgument(force)}`);
}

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
