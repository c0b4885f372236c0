// Cancels and purges the tasks of one group, page by page. The tasks of a page that need no worker end in one
// transaction. The newest go first, because the workers take the oldest, and the holder of an ordering key is the oldest.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, Step } from '../../../client/index.js';
import { backoffMs } from '../../common/backoff.js';
import { retryUntilResponse } from '../../common/commit.js';
import { readPages } from '../../common/pages.js';
import { cancelTree } from './cancel.js';
import { forEachInBatches } from '../stored/child-records.js';
import { discardTask, forceDiscard } from './discard.js';
import { unwrapEnvelope } from '../stored/envelope.js';
import { createGroupReader } from './group-list.js';
import { groupPageSize, idOfIndexKey, locateMembers, type GroupMember } from '../stored/group-index.js';
import { parseTimedKey, timedKey, type TaskKeys } from '../stored/layout.js';
import type { TaskLocation } from '../stored/locate.js';
import { releaseIfNoWaiters, type TaskTransition } from '../stored/moves.js';
import { parseSchedule } from '../stored/records.js';
import { planTaskEnd, type TaskStore } from '../stored/state-change.js';
import { buildRevokeTurnsSteps } from '../stored/turns.js';

/** A part of a group, for a caller whose requests must be short. */
export interface GroupSlice {
  /** The `next` of the previous call. */
  readonly after?: string | undefined;
  /** How many tasks to examine. It is rounded up to whole pages. */
  readonly limit?: number | undefined;
}

export interface GroupChanges {
  readonly changed: number;
  readonly next: string | undefined;
}

type OpenMember = GroupMember & { readonly location: TaskLocation };

/** After this many transactions for one page, its remaining tasks are ended one by one. */
const jointCommitsMax = 4;
/** How long a purge waits for workers to end the tasks that it has cancelled. It outlasts a worker's default lease. */
const purgeWaitMs = 20_000;

export class GroupRemoval {
  readonly #kv: TaskStore;
  readonly #layout: TaskKeys;
  readonly #group: string;

  constructor(kv: TaskStore, layout: TaskKeys, group: string) {
    this.#kv = kv;
    this.#layout = layout;
    this.#group = group;
  }

  async cancel(slice: GroupSlice): Promise<GroupChanges> {
    let changed = 0;
    const next = await this.#forEachPage(slice, async (page) => {
      const { endedCount, others } = await this.#endJointly(page, false);
      changed += endedCount;
      await forEachInBatches(others, async ({ id }) => {
        if (await cancelTree(this.#kv, this.#layout, id)) changed++;
      });
    });
    return { changed, next };
  }

  async purge(slice: GroupSlice, isForced: boolean): Promise<GroupChanges> {
    const { clock } = this.#kv;
    if (slice.after === undefined) await this.#removeSchedules();
    let [changed, deadlineMs] = [0, Infinity];
    for (let [passes, after, limit] = [1, slice.after, slice.limit]; ; passes++) {
      const remaining = { count: 0, id: '' };
      const next = await this.#forEachPage({ after, limit }, async (page) => {
        await this.#endAll(page, isForced);
        const { deletedCount, keptIds } = await this.#deleteEnded(page);
        changed += deletedCount;
        [remaining.count, remaining.id] = [remaining.count + keptIds.length, keptIds[0] ?? remaining.id];
      });
      if (remaining.count > 0) limit &&= remaining.count;
      else if (next !== undefined || (await this.#removeLimitsIfEmpty())) return { changed, next };
      // A task was started behind the cursor, for example by a handler of the group that finished meanwhile.
      else [after, limit] = [undefined, slice.limit];
      deadlineMs = Math.min(deadlineMs, clock.nowMs() + purgeWaitMs);
      if (clock.nowMs() >= deadlineMs)
        throw remaining.count > 0 ? this.#unfinishedError(remaining) : this.#newTasksError();
      await clock.sleep(backoffMs(clock, passes, 20, 2_000));
    }
  }

  /** Returns the id after which to continue, unless it has reached the end. */
  async #forEachPage(
    { after, limit = Infinity }: GroupSlice,
    action: (page: readonly Entry[]) => Promise<void>,
  ): Promise<string | undefined> {
    const prefix = this.#layout.groupIndexPrefix(this.#group);
    const range = { prefix, reverse: true, after: after && prefix + after, limit: groupPageSize };
    let examinedCount = 0;
    for await (const page of readPages(this.#kv, range)) {
      await action(page);
      examinedCount += page.length;
      if (examinedCount >= limit && page.length === groupPageSize) return idOfIndexKey(page.at(-1)?.keyText ?? '');
    }
    return undefined;
  }

  async #endAll(page: readonly Entry[], isForced: boolean): Promise<void> {
    const [kv, layout] = [this.#kv, this.#layout];
    await forEachInBatches((await this.#endJointly(page, true)).others, async ({ id, location }) => {
      if (isForced) return forceDiscard(kv, layout, id);
      // Cancelling a dead saga reaches the children that an operator has retried.
      await cancelTree(kv, layout, id);
      return location.state === 'dead' && discardTask(kv, layout, id, ({ state }) => state === 'dead');
    });
  }

  /** Returns the unfinished tasks that it has left, each of which takes requests of its own. */
  async #endJointly(
    page: readonly Entry[],
    includesDead: boolean,
  ): Promise<{ endedCount: number; others: OpenMember[] }> {
    const reader = createGroupReader(this.#kv, this.#layout);
    for (let [commits, endedCount] = [0, 0]; ; commits++) {
      const members = await locateMembers(
        reader,
        page,
        ({ outcome }) => outcome === undefined || (includesDead && outcome === 'dead'),
      );
      const open = members.filter((member): member is OpenMember => member.location !== undefined);
      const plans = await Promise.all(open.map((member) => this.#planEnd(reader.batched, member)));
      const planned = plans.filter((plan) => plan !== undefined);
      if (planned.length === 0 || commits === jointCommitsMax) return { endedCount, others: open };
      const transaction = joinTransitions(planned);
      const { response } = await retryUntilResponse(this.#kv, () => this.#kv.txn(transaction));
      if (response.succeeded) endedCount += planned.length;
      if (response.succeeded && planned.length === open.length) return { endedCount, others: [] };
    }
  }

  /** Returns `undefined` for a task with a handler, steps, a parent, or others that wait for its ordering key. */
  async #planEnd(
    batched: Pick<TaskStore, 'get'>,
    { id, record, recordRevision, location }: OpenMember,
  ): Promise<TaskTransition | undefined> {
    const layout = this.#layout;
    const { state, key, modRevision, queueEntry } = location;
    const isSaga = (record.header.decision ?? record.header.round) !== undefined;
    if (state === 'running' || isSaga || unwrapEnvelope(record).envelope?.parent !== undefined) return undefined;
    const [step, counter] = await Promise.all([
      queueEntry.isResumed === true ? batched.get(layout.journalEntryKey(id, 0)) : undefined,
      queueEntry.holdsKey === true ? batched.get(`${layout.orderingKeyPrefix}${queueEntry.key}`) : undefined,
    ]);
    if (step !== undefined || (queueEntry.holdsKey === true && counter?.text() !== '1')) return undefined;
    const release = releaseIfNoWaiters(layout, queueEntry);
    const released = { ...location, queueEntry: { ...queueEntry, holdsKey: undefined } };
    const end = await planTaskEnd(this.#kv, layout, record, released, state === 'dead' ? 'discarded' : 'cancelled');
    return {
      compare: [
        { key: layout.recordPrefix + id, modRevision: recordRevision },
        { key, modRevision },
        ...release.compare,
      ],
      success: [...end.success, ...release.success],
    };
  }

  /** Deletes all keys of the page's ended tasks. Returns the ids of the others. */
  async #deleteEnded(page: readonly Entry[]): Promise<{ deletedCount: number; keptIds: string[] }> {
    const layout = this.#layout;
    const members = await locateMembers(createGroupReader(this.#kv, layout), page);
    const keptIds = members.flatMap(({ id, location }) => (location === undefined ? [] : [id]));
    const ended = members.filter(({ location }) => location === undefined);
    const obsolete = page.filter(({ keyText }) => !keptIds.includes(idOfIndexKey(keyText)));
    if (obsolete.length === 0) return { deletedCount: 0, keptIds };
    const compare = [
      ...obsolete.map(({ keyText, modRevision }) => ({ key: keyText, modRevision })),
      ...ended.map(({ id, recordRevision }) => ({ key: layout.recordPrefix + id, modRevision: recordRevision })),
    ];
    const success = [
      ...obsolete.map(({ keyText }) => ({ delete: keyText })),
      ...ended.flatMap(({ id, record }): Step[] => [
        { delete: layout.recordPrefix + id },
        { delete: timedKey(layout.ended, record.header.endedMs ?? 0, id) },
        { delete: layout.locatorPrefix + id },
        { delete: { prefix: `${layout.mailboxesPrefix}${id}\0` } },
        { delete: { prefix: layout.historiesPrefix(id) } },
        { delete: { prefix: layout.overdueHandlersPrefix(id) } },
      ]),
    ];
    const { response } = await retryUntilResponse(this.#kv, () => this.#kv.txn({ compare, success }));
    if (response.succeeded) return { deletedCount: ended.length, keptIds };
    return { deletedCount: 0, keptIds: page.map(({ keyText }) => idOfIndexKey(keyText)) };
  }

  /**
   * Schedules have no index by group. A timer can lie later than its schedule says, and an interrupted purge may have
   * deleted only the schedule, so every timer without a schedule is deleted.
   */
  async #removeSchedules(): Promise<void> {
    const [kv, { schedulesPrefix, scheduleTimersPrefix }] = [this.#kv, this.#layout];
    const otherKeys = new Set<string>();
    for await (const page of readPages(kv, { prefix: schedulesPrefix })) {
      const own: Entry[] = [];
      for (const entry of page) {
        if (parseSchedule(entry).header.group === this.#group) own.push(entry);
        else otherKeys.add(entry.keyText);
      }
      await this.#delete(own);
    }
    for await (const page of readPages(kv, { prefix: scheduleTimersPrefix, keysOnly: true })) {
      const success = page.flatMap(({ keyText }) => {
        const key = schedulesPrefix + parseTimedKey(scheduleTimersPrefix, keyText).id;
        // The compare spares a schedule that was defined in the meantime.
        const transaction = { compare: [{ key, exists: false }], success: [{ delete: keyText }] };
        return otherKeys.has(key) ? [] : [{ transaction }];
      });
      if (success.length > 0) await kv.txn({ success });
    }
  }

  async #delete(entries: readonly Entry[]): Promise<void> {
    if (entries.length > 0) await this.#kv.txn({ success: entries.map(({ keyText }) => ({ delete: keyText })) });
  }

  /** Returns whether the group had no task left. The turns name it too, and the dispatcher must not write its rate again. */
  async #removeLimitsIfEmpty(): Promise<boolean> {
    const layout = this.#layout;
    const compare = [{ prefix: layout.groupIndexPrefix(this.#group), exists: false }];
    const keys = [layout.groupLimitsPrefix + this.#group, layout.groupStartsPrefix + this.#group];
    const success = [...keys.map((key) => ({ delete: key })), ...buildRevokeTurnsSteps(layout)];
    const { response } = await retryUntilResponse(this.#kv, () => this.#kv.txn({ compare, success }));
    return response.succeeded;
  }

  #newTasksError(): KvorumError {
    const message = `the group ${JSON.stringify(this.#group)} of ${this.#layout.prefix} still gets new tasks after ${purgeWaitMs} ms; stop what starts them, or pause the group if its own handlers do, and repeat the purge`;
    return new KvorumError('CONFLICT', message, { details: { reason: 'unfinished' } });
  }

  #unfinishedError({ count, id }: { readonly count: number; readonly id: string }): KvorumError {
    const message = `the group ${JSON.stringify(this.#group)} of ${this.#layout.prefix} still has unfinished tasks (${count}, such as ${JSON.stringify(id)}) after ${purgeWaitMs} ms, because only a worker can stop or undo them; run a worker, end any pause and repeat the purge, or purge with force to leave out their undos`;
    return new KvorumError('CONFLICT', message, { details: { id, reason: 'unfinished' } });
  }
}

/** A transaction cannot write a key twice, so the changes of each counter are added up. */
function joinTransitions(transitions: readonly TaskTransition[]): TaskTransition {
  const changesByCounter = new Map<string, number>();
  const success: Step[] = [];
  for (const step of transitions.flatMap((transition) => transition.success)) {
    if ('increment' in step && typeof step.increment === 'string')
      changesByCounter.set(step.increment, (changesByCounter.get(step.increment) ?? 0) + Number(step.by ?? 1));
    else success.push(step);
  }
  for (const [increment, by] of changesByCounter) success.push({ increment, by });
  return { compare: transitions.flatMap(({ compare }) => compare), success };
}
