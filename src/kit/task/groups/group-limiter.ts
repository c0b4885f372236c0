// Enforces the limits of groups in the dispatcher. A task counts from the moment at which it is offered, so no order of
// claims can exceed a limit. This file performs no I/O.

import type { Entry, Step } from '../../../client/index.js';
import { tryParseRecord } from '../../common/json-record.js';
import { addStarts, clampStarts, countStarts, trimStarts, type RecentTaskStarts } from '../claiming/start-log.js';
import { isPaused, mergeGroupLimits, parseLimits, type StoredLimits } from '../queue/limits.js';
import type { QueueContext } from '../queue/settings.js';
import type { Tally } from './tally.js';

/** The value of gs/<group>. */
interface StoredStarts {
  readonly starts: RecentTaskStarts;
  /** The tasks that were offered. The next dispatcher must assume that they were claimed just before it began. */
  readonly offered: number;
}

/** The longest wait for a rate. It limits how late a turn is if the wall clock jumps forward. */
const recheckMsMax = 10_000;
/** Waits that end within this time of each other are checked together. */
const recheckMsMin = 10;
const expiryIntervalMs = 60_000;
const extraWritesMax = 256;

export class GroupLimiter {
  /** The monotonic time from which `takeDueGroups` has work. */
  nextCheckAtMs = Infinity;
  readonly #queue: QueueContext;
  readonly #running: Tally;
  readonly #offered: Tally;
  #perGroup: StoredLimits = {};
  readonly #ownByGroup = new Map<string, { readonly limits: StoredLimits; readonly revision: number }>();
  readonly #startsByGroup = new Map<string, RecentTaskStarts>();
  /** The groups whose key in gs/ is out of date. It counts too much until it is written. */
  readonly #unsavedGroups = new Set<string>();
  readonly #dueMsByGroup = new Map<string, number>();
  #nextExpiryAtMs = 0;

  constructor(queue: QueueContext, running: Tally, offered: Tally) {
    this.#queue = queue;
    this.#running = running;
    this.#offered = offered;
  }

  get hasUnsavedStarts(): boolean {
    return this.#unsavedGroups.size > 0;
  }

  /** Throws INVALID_VALUE. */
  setPerGroupLimits(entry: Entry | undefined): void {
    this.#perGroup = parseLimits(entry);
  }

  /** Throws INVALID_VALUE, and the group then counts as paused. */
  setOwnLimits(group: string, entry: Entry | undefined): void {
    if (entry === undefined) return void this.#ownByGroup.delete(group);
    this.#ownByGroup.set(group, { limits: { isPaused: true }, revision: entry.modRevision });
    this.#ownByGroup.set(group, { limits: parseLimits(entry), revision: entry.modRevision });
  }

  limitsRevision(group: string): number {
    return this.#ownByGroup.get(group)?.revision ?? 0;
  }

  /** Takes over a key in gs/. The limits must be known. */
  loadStarts(group: string, { value }: Entry): void {
    const stored = tryParseRecord<StoredStarts>(value, { starts: 'object', offered: 'number' });
    this.#startsByGroup.set(group, stored?.starts ?? []);
    if (stored?.offered !== 0) this.countClaims(group, stored?.offered ?? 0);
    this.nextCheckAtMs = 0;
  }

  countClaims(group: string, count: number): void {
    const { perMs } = this.#limitsOf(group);
    if (perMs === undefined) return;
    const nowMs = this.#queue.clusterClock.wallMs();
    this.#startsByGroup.set(group, addStarts(this.#recentStarts(group), count, perMs, nowMs));
    this.#unsavedGroups.add(group);
  }

  /** Whether one more task of the group may be offered. If only time can change that, `takeDueGroups` will report it. */
  allowsOffer(group: string): boolean {
    const limits = this.#limitsOf(group);
    const offeredCount = this.#offered.get(group);
    if (isPaused(limits) || this.#running.get(group) + offeredCount >= (limits.running ?? Infinity)) return false;
    if (limits.starts === undefined) return true;
    const recent = this.#recentStarts(group);
    if (countStarts(recent) + offeredCount < limits.starts) return true;
    const { kv, clusterClock } = this.#queue;
    const waitMs = (recent[0]?.[0] ?? Infinity) + (limits.perMs ?? 0) - clusterClock.wallMs();
    const dueMs = kv.clock.nowMs() + Math.min(waitMs, recheckMsMax);
    this.#dueMsByGroup.set(group, dueMs);
    this.nextCheckAtMs = Math.min(this.nextCheckAtMs, dueMs);
    return false;
  }

  /** Returns the groups whose rate may allow a task again, and forgets the claims that no longer count. */
  takeDueGroups(nowMs: number): string[] {
    if (nowMs < this.nextCheckAtMs) return [];
    if (nowMs >= this.#nextExpiryAtMs) {
      this.#nextExpiryAtMs = nowMs + expiryIntervalMs;
      for (const group of this.#startsByGroup.keys())
        if (this.#recentStarts(group).length === 0) this.#unsavedGroups.add(group);
    }
    const due: string[] = [];
    let nextMs = this.#startsByGroup.size > 0 ? this.#nextExpiryAtMs : Infinity;
    for (const [group, dueMs] of this.#dueMsByGroup) {
      if (dueMs <= nowMs) due.push(group);
      else nextMs = Math.min(nextMs, dueMs);
    }
    for (const group of due) this.#dueMsByGroup.delete(group);
    this.nextCheckAtMs = Math.max(nextMs, nowMs + recheckMsMin);
    return due;
  }

  /** The writes that must be committed with new turns for `offeredGroups`, and some of those that can wait. */
  takeWrites(offeredGroups: Iterable<string>): Step[] {
    const groups = new Set(this.#unsavedGroups.values().take(extraWritesMax));
    for (const group of offeredGroups) if (group !== '' && this.#limitsOf(group).perMs !== undefined) groups.add(group);
    return [...groups].map((group) => {
      const key = this.#queue.layout.groupStartsPrefix + group;
      const hasRate = this.#limitsOf(group).perMs !== undefined;
      const stored: StoredStarts = {
        starts: this.#recentStarts(group),
        offered: hasRate ? this.#offered.get(group) : 0,
      };
      this.#unsavedGroups.delete(group);
      if (stored.starts.length === 0 && stored.offered === 0) {
        this.#startsByGroup.delete(group);
        return { delete: key };
      }
      this.#startsByGroup.set(group, stored.starts);
      this.nextCheckAtMs = Math.min(this.nextCheckAtMs, this.#nextExpiryAtMs);
      return { put: key, value: JSON.stringify(stored) };
    });
  }

  #limitsOf(group: string): StoredLimits {
    return mergeGroupLimits(this.#perGroup, this.#ownByGroup.get(group)?.limits);
  }

  #recentStarts(group: string): RecentTaskStarts {
    const known = this.#startsByGroup.get(group);
    if (known === undefined) return [];
    const nowMs = this.#queue.clusterClock.wallMs();
    const recent = trimStarts(clampStarts(known, nowMs), this.#limitsOf(group).perMs ?? 0, nowMs);
    this.#startsByGroup.set(group, recent);
    return recent;
  }
}
