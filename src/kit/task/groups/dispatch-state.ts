// All that the dispatcher knows of the store: it reads the keys once, and then follows them by one watch. The changes of
// a revision are applied together, so a claimed task counts as either offered or running, and never as neither.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, WatchEvent } from '../../../client/index.js';
import { singleKeyRange } from '../../common/changes.js';
import type { ClaimableTask } from '../claiming/ready-partition.js';
import type { QueueWorkers } from '../queue/queue-workers.js';
import type { QueueContext } from '../queue/settings.js';
import { parseQueueEntry } from '../stored/records.js';
import { Backlogs, type Backlog } from './backlogs.js';
import { GroupLimiter } from './group-limiter.js';
import { Intake } from './intake.js';
import { Offers } from './offers.js';
import { WorkerLoads } from './worker-loads.js';

const searchPageSize = 256;
/** A long search for groups is interrupted for turns after this many requests. */
const searchPagesMax = 16;
const tasksPerReadMax = 2_048;

export interface DispatchStateHost {
  readonly queue: QueueContext;
  readonly workers: QueueWorkers;
  readonly reportError: (error: unknown) => void;
  /** The dispatcher may have something to do. */
  readonly onWork: () => void;
}

export class DispatchState {
  readonly backlogs: Backlogs;
  readonly offers = new Offers();
  readonly loads = new WorkerLoads();
  readonly limiter: GroupLimiter;
  readonly intake: Intake;
  /** The groups whose own limits have changed since their tasks were offered. The claims of those would fail. */
  readonly changedGroups = new Set<string>();
  readonly #host: DispatchStateHost;
  /** The groups with a task that was left out because no live worker has its `code`. */
  readonly #groupsWithUnfitTasks = new Set<string>();
  /** Events wait for a read of the backlogs, whose result would otherwise undo them. */
  #pendingRead: Promise<unknown> | undefined;
  /** It is lowered while the queue entries are large. */
  #tasksPerRead = tasksPerReadMax;

  constructor(host: DispatchStateHost, groups: readonly string[]) {
    this.#host = host;
    this.backlogs = new Backlogs(host.queue.layout, groups);
    this.limiter = new GroupLimiter(host.queue, this.loads.byGroup, this.offers.byGroup);
    this.intake = new Intake(host.queue);
  }

  /** Reads all but the backlogs as of `revision`. */
  async load(revision: number): Promise<void> {
    const { kv, layout } = this.#host.queue;
    const read = (prefix: string): Promise<Entry[]> => kv.range({ prefix, revision }).all();
    const [perGroup, starts, ...others] = await Promise.all([
      kv.get(layout.perGroupLimitsKey, { revision }),
      read(layout.groupStartsPrefix),
      ...[layout.running, layout.overduePrefix, layout.groupLimitsPrefix].map(read),
    ]);
    this.limiter.setPerGroupLimits(perGroup);
    for (const entry of others.flat()) {
      if (entry.keyText.startsWith(layout.groupLimitsPrefix)) this.#onOwnLimits(entry.keyText, entry);
      else this.loads.onChange(entry.keyText, entry, -Infinity);
    }
    for (const entry of starts) this.limiter.loadStarts(entry.keyText.slice(layout.groupStartsPrefix.length), entry);
  }

  /** Applies the changes after `revision`. Resolves when the state must be read again. */
  async follow(revision: number, signal: AbortSignal): Promise<void> {
    const { kv, layout } = this.#host.queue;
    const prefixes = [layout.ready, layout.running, layout.overduePrefix, layout.groupLimitsPrefix, layout.turnsPrefix];
    const finalKeys = [layout.dispatcherKey, layout.perGroupLimitsKey];
    const ranges = [...prefixes.map((prefix) => ({ prefix })), ...finalKeys.map(singleKeyRange)];
    let changes: readonly WatchEvent[] = [];
    for await (const { kind, events, more } of kv.watch({ ranges, startRevision: revision + 1, signal })) {
      if (kind === 'resync' || events.some(({ keyText }) => finalKeys.includes(keyText))) return;
      changes = changes.concat(events);
      if (more) continue;
      while (this.#pendingRead !== undefined) await this.#pendingRead;
      const nowMs = kv.clock.nowMs();
      for (const event of changes) this.#apply(event, nowMs);
      changes = [];
      this.#host.onWork();
    }
  }

  /** Looks for the groups that were ready before the watch began. Returns whether it must be called again. */
  async searchGroups(): Promise<boolean> {
    for (let pages = 0; pages < searchPagesMax; pages++) {
      const range = this.backlogs.nextSearch;
      if (range === undefined) return false;
      const page = this.#host.queue.kv.range({ ...range, limit: searchPageSize }).all();
      await this.#holdEventsDuring(
        page.then((entries) => this.backlogs.addSearchResult(entries, entries.length === searchPageSize, this.#parse)),
      );
    }
    return true;
  }

  /** Reads more tasks of a backlog, and of those whose turns follow. */
  async readBacklogs(first: Backlog): Promise<void> {
    const reads = this.backlogs.planReads(first, this.#tasksPerRead);
    const done = this.#host.queue.kv.txn({ success: reads.map(({ range }) => ({ range })) }).then(({ results }) => {
      reads.forEach((read, at) => this.backlogs.addPage(read, results[at]?.entries ?? [], this.#parse));
    });
    await this.#holdEventsDuring(done).catch((error: unknown) => {
      if (!KvorumError.is(error, 'TOO_LARGE') || this.#tasksPerRead === 1) throw error;
      this.#tasksPerRead >>= 1;
    });
  }

  /** Must not be called during a read. */
  onWorkersChanged(): void {
    this.loads.forgetAllBut(this.#host.workers.turnTakers);
    for (const group of this.#groupsWithUnfitTasks) this.backlogs.rewind(group);
    this.#groupsWithUnfitTasks.clear();
  }

  /** Whether a live worker can run the task. If not, its backlog is read again when the workers change. */
  checkFit({ queueEntry }: ClaimableTask): boolean {
    if (this.#host.workers.candidatesFor(queueEntry).length > 0) return true;
    this.#groupsWithUnfitTasks.add(queueEntry.group ?? '');
    return false;
  }

  async #holdEventsDuring(read: Promise<void>): Promise<void> {
    await (this.#pendingRead = read.catch(() => undefined).then(() => (this.#pendingRead = undefined)));
    return read;
  }

  #apply({ keyText: key, entry }: WatchEvent, nowMs: number): void {
    const { layout } = this.#host.queue;
    if (key.startsWith(layout.backlogsPrefix)) {
      this.#onBacklogChange(key, entry);
    } else if (key.startsWith(layout.ready)) {
      this.intake.onChange(key, entry);
    } else if (key.startsWith(layout.turnsPrefix)) {
      for (const task of entry === undefined ? this.offers.removeTurn(key) : []) {
        this.backlogs.add(task);
        this.backlogs.unblock(task.queueEntry.group ?? '');
      }
    } else if (key.startsWith(layout.groupLimitsPrefix)) {
      this.#onOwnLimits(key, entry);
    } else {
      const group = this.loads.onChange(key, entry, nowMs);
      if (group === undefined) return;
      if (entry !== undefined && key.startsWith(layout.running)) this.limiter.countClaims(group, 1);
      this.backlogs.unblock(group);
    }
  }

  #onBacklogChange(key: string, entry: Entry | undefined): void {
    if (entry !== undefined) {
      const task = this.#parse(entry);
      if (task !== undefined) this.backlogs.add(task);
      return;
    }
    const offered = this.offers.removeTask(key);
    if (offered === undefined) this.backlogs.remove(key);
    else this.backlogs.unblock(offered.queueEntry.group ?? '');
  }

  #onOwnLimits(key: string, entry: Entry | undefined): void {
    const group = key.slice(this.#host.queue.layout.groupLimitsPrefix.length);
    if (this.offers.byGroup.get(group) > 0) this.changedGroups.add(group);
    this.backlogs.unblock(group);
    try {
      this.limiter.setOwnLimits(group, entry);
    } catch (error) {
      this.#host.reportError(error);
    }
  }

  readonly #parse = (entry: Entry): ClaimableTask | undefined => {
    try {
      return this.offers.has(entry.keyText) ? undefined : { key: entry.keyText, queueEntry: parseQueueEntry(entry) };
    } catch (error) {
      this.#host.reportError(error);
      return undefined;
    }
  };
}
