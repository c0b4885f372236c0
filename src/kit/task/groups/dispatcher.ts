// Gives the groups their turns. Each commit offers the next tasks to the workers that have capacity, and withdraws the
// turns that are used up or out of date. It compares the key `dispatcher`, so only the latest dispatcher can write.

import type { Lease, Step } from '../../../client/index.js';
import type { ClaimLimiter } from '../claiming/claim-limiter.js';
import type { ClaimableTask } from '../claiming/ready-partition.js';
import { encodeTurn } from '../stored/turns.js';
import type { Backlog } from './backlogs.js';
import type { DispatchState, DispatchStateHost } from './dispatch-state.js';
import { anyWorker, type Turn } from './offers.js';
import { Vacancies } from './vacancies.js';

/** A queue entry has at most about 15 KB, which keeps a turn below the size of a value. */
const tasksPerTurnMax = 64;
const tasksPerCommitMax = 512;
/** At three bytes each, these leave space in a transaction for one more turn and the keys in gs/. */
const charactersPerCommitMax = 150_000;
const withdrawalsPerCommitMax = 512;
/** A worker that has not taken its turn within this time, or ten round trips, is probably frozen or full. */
const turnExpiryMsMin = 250;
const turnExpiryRoundTrips = 10;
/** Writes that only tidy up wait this long for a commit that is needed anyway. */
const tidyDelayMs = 100;

export interface DispatcherHost extends DispatchStateHost {
  readonly lease: Lease;
  readonly limiter: ClaimLimiter;
  /** Ends the worker's session. */
  readonly fail: (error: unknown) => void;
}

/** The turns of one commit. */
interface Plan {
  readonly vacancies: Vacancies;
  readonly turns: Turn[];
  readonly lastTurnByWorker: Map<string, Turn>;
  taskCount: number;
  characterCount: number;
  /** The backlog whose turn has come, but whose next task must be read first. */
  unread?: Backlog | undefined;
}

export class Dispatcher {
  /** Another dispatcher has begun, or the turns were revoked. */
  isSuperseded = false;
  /** The revision of the last commit with a turn that this worker receives, or 0. */
  ownTurnRevision = 0;
  readonly #host: DispatcherHost;
  readonly #state: DispatchState;
  /** The revision at which it wrote the key `dispatcher`. */
  readonly #revision: number;
  #turnCount = 0;
  #tidyAtMs = Infinity;
  #nextExpiryAtMs = Infinity;

  constructor(host: DispatcherHost, state: DispatchState, revision: number) {
    this.#host = host;
    this.#state = state;
    this.#revision = revision;
  }

  /** Makes at most one commit and one read. Returns how long to wait before the next call, unless an event comes. */
  async dispatch(): Promise<number | undefined> {
    const { queue, workers, limiter: queueLimiter } = this.#host;
    const { backlogs, limiter, loads, offers } = this.#state;
    const nowMs = queue.kv.clock.nowMs();
    for (const group of limiter.takeDueGroups(nowMs)) backlogs.unblock(group);
    const { outdated, spent } = this.#reviewTurns(nowMs);
    const plan = this.#planTurns(new Vacancies(workers, loads, offers, queueLimiter.limits, nowMs));
    this.#tidyAtMs =
      spent.length > 0 || limiter.hasUnsavedStarts ? Math.min(this.#tidyAtMs, nowMs + tidyDelayMs) : Infinity;
    const hasCommit = plan.turns.length > 0 || outdated.length > 0 || this.#tidyAtMs <= nowMs;
    await Promise.all([
      hasCommit && this.#commit(plan.turns, [...outdated, ...spent].slice(0, withdrawalsPerCommitMax)),
      plan.unread && this.#state.readBacklogs(plan.unread),
    ]);
    if (hasCommit || plan.unread !== undefined) return 0;
    const wakeAtMs = Math.min(this.#tidyAtMs, this.#nextExpiryAtMs, limiter.nextCheckAtMs);
    return wakeAtMs === Infinity ? undefined : Math.max(1, wakeAtMs - nowMs);
  }

  /** Returns the turns that must be withdrawn, and those whose tasks have all left. */
  #reviewTurns(nowMs: number): { outdated: Turn[]; spent: Turn[] } {
    const { offers, loads, changedGroups } = this.#state;
    const expiryMs = Math.max(turnExpiryMsMin, turnExpiryRoundTrips * loads.roundTripMs);
    const [outdated, spent]: [Turn[], Turn[]] = [[], []];
    this.#nextExpiryAtMs = Infinity;
    for (const turn of offers.turnsByKey.values()) {
      const { workerId, tasks, writtenAtMs, isWithdrawn } = turn;
      if (isWithdrawn) continue;
      if (tasks.size === 0) spent.push(turn);
      else if (changedGroups.size > 0 && tasks.values().some((task) => changedGroups.has(task.queueEntry.group ?? '')))
        outdated.push(turn);
      else if (workerId === undefined) {
        if (tasks.values().some((task) => this.#isOutranked(task) || !this.#state.checkFit(task))) outdated.push(turn);
      } else if (nowMs >= writtenAtMs + expiryMs) {
        loads.unresponsive.add(workerId);
        outdated.push(turn);
      } else this.#nextExpiryAtMs = Math.min(this.#nextExpiryAtMs, writtenAtMs + expiryMs);
    }
    if (outdated.length <= withdrawalsPerCommitMax) changedGroups.clear();
    return { outdated, spent };
  }

  /** An open turn can wait for long, so it gives way to a later task of its group with a higher priority. */
  #isOutranked({ queueEntry: { group = '', priority = 0 } }: ClaimableTask): boolean {
    const next = this.#state.backlogs.get(group)?.tasks.find((task) => this.#state.checkFit(task));
    return (next?.queueEntry.priority ?? 0) > priority;
  }

  /** The tasks without a group alternate with the groups, as they do in a worker. */
  #planTurns(vacancies: Vacancies): Plan {
    const { backlogs, limiter } = this.#state;
    const plan: Plan = { vacancies, turns: [], lastTurnByWorker: new Map(), taskCount: 0, characterCount: 0 };
    const canGoOn = (isGrouped: boolean): boolean =>
      plan.unread === undefined &&
      plan.taskCount < tasksPerCommitMax &&
      plan.characterCount < charactersPerCommitMax &&
      vacancies.hasAny(isGrouped);
    const offerUngrouped = (): boolean => {
      const backlog = backlogs.get('');
      return backlog !== undefined && canGoOn(false) && this.#offerNext(plan, backlog);
    };
    // A group that has had its turn is added to the end, where this loop meets it again.
    for (const backlog of backlogs.turnOrder) {
      if (!canGoOn(true)) break;
      if (!limiter.allowsOffer(backlog.group)) backlogs.turnOrder.delete(backlog);
      else if (this.#offerNext(plan, backlog)) offerUngrouped();
    }
    for (let isOffered = true; isOffered;) isOffered = offerUngrouped();
    return plan;
  }

  /** Returns whether it has offered a task. */
  #offerNext(plan: Plan, backlog: Backlog): boolean {
    const { backlogs, offers } = this.#state;
    for (let at = 0, task = backlog.tasks[0]; task !== undefined; task = backlog.tasks[at]) {
      if (!this.#state.checkFit(task)) {
        backlogs.remove(task.key);
        continue;
      }
      const workerId = plan.vacancies.take(task.queueEntry);
      if (workerId === undefined) {
        at++;
        continue;
      }
      backlog.tasks.splice(at, 1);
      backlogs.endTurn(backlog);
      offers.addTask(this.#turnFor(plan, workerId), task);
      plan.taskCount++;
      const { id, key = '', declinedBy = [] } = task.queueEntry;
      plan.characterCount += 2 * (task.key.length + id.length + key.length) + 16 * declinedBy.length;
      return true;
    }
    if (backlog.tasks.length === 0 && backlog.unreadFrom !== undefined) plan.unread = backlog;
    return false;
  }

  /** An open turn has one task, so that its claim deletes it and the other workers learn of that. */
  #turnFor({ turns, lastTurnByWorker }: Plan, workerId: string): Turn {
    const last = lastTurnByWorker.get(workerId);
    if (workerId !== anyWorker && last !== undefined && last.tasks.size < tasksPerTurnMax) return last;
    const addressee = workerId === anyWorker ? undefined : workerId;
    const name = `${this.#revision}.${(this.#turnCount++).toString(16).padStart(12, '0')}`;
    const turn = this.#state.offers.addTurn(this.#host.queue.layout.workerTurnsPrefix(addressee) + name, addressee);
    turns.push(turn);
    lastTurnByWorker.set(workerId, turn);
    return turn;
  }

  async #commit(turns: readonly Turn[], withdrawn: readonly Turn[]): Promise<void> {
    const { queue, workers, lease } = this.#host;
    const { limiter, loads } = this.#state;
    const success: Step[] = withdrawn.map(({ key }) => ({ delete: key }));
    const groups = new Set<string>();
    for (const turn of turns) {
      const tasks = [...turn.tasks.values()].map(({ key, queueEntry }) => {
        groups.add(queueEntry.group ?? '');
        return { key, queueEntry, limitsRevision: limiter.limitsRevision(queueEntry.group ?? '') };
      });
      success.push({ put: turn.key, value: encodeTurn(tasks), lease: lease.id });
    }
    success.push(...limiter.takeWrites(groups));
    for (const turn of withdrawn) turn.isWithdrawn = true;
    this.#tidyAtMs = Infinity;
    const sentAtMs = queue.kv.clock.nowMs();
    const compare = [{ key: queue.layout.dispatcherKey, modRevision: this.#revision }];
    const { succeeded, revision } = await queue.kv.txn({ compare, success });
    const nowMs = queue.kv.clock.nowMs();
    this.isSuperseded = !succeeded;
    loads.roundTripMs += (Math.min(nowMs - sentAtMs, turnExpiryMsMin) - loads.roundTripMs) / 4;
    for (const turn of turns) turn.writtenAtMs = nowMs;
    if (turns.some(({ workerId = workers.ownId }) => workerId === workers.ownId)) this.ownTurnRevision = revision;
  }
}
