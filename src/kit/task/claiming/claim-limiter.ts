// Enforces the limits of a queue in one worker. One watch mirrors the key `gate` and the keys in run/, so the worker
// knows both at one revision. A limited claim compares and rewrites `gate`. Claims are thus serialized, and run/ can only
// have shrunk since that revision. Ending a task needs no decrement, so a crash leaks nothing. Overdue handlers count
// like tasks in run/ (`queue/overdue.ts`).

import type { Entry } from '../../../client/index.js';
import { singleKeyRange } from '../../common/changes.js';
import { clockErrorMsMax } from '../../common/cluster-clock.js';
import { parseRecord } from '../../common/json-record.js';
import { isLimited, isPaused, parseLimits, type StoredLimits } from '../queue/limits.js';
import type { TaskTransition } from '../stored/moves.js';
import { mirrorKeys, type KeyChange } from '../queue/notifications.js';
import type { QueueContext } from '../queue/settings.js';
import { addStarts, clampStarts, countStarts, removeStart, trimStarts, type RecentTaskStarts } from './start-log.js';

/** The longest wait for the rate. It limits how late a claim is if the wall clock jumps forward. */
const recheckMsMax = 10_000;
/** The watch normally reports a repaired gate sooner. */
const repairWaitMs = 100;
const refundAttemptsMax = 10;

/** Allows one transaction to claim up to `count` tasks of a limited queue. */
export interface ClaimPermit {
  readonly taskCount: number;
  readonly limitsRevision: number;
  readonly claimGateKeyRevision: number;
  /** How many times the gate has been written. All workers see the same number. */
  readonly gateVersion: number;
  /** Identifies the state of the gate within this worker. */
  readonly gateChangeCount: number;
  readonly recentTaskStarts: RecentTaskStarts;
}

export interface ClaimLimiterHost {
  readonly queue: QueueContext;
  /** Aborts when the worker's session ends. */
  readonly signal: AbortSignal;
  /** A claim that was refused may be allowed now. */
  readonly onCapacityAvailable: () => void;
  readonly fail: (error: unknown) => void;
}

export class ClaimLimiter {
  readonly #host: ClaimLimiterHost;
  #limits: StoredLimits = {};
  #limitsRevision = 0;
  /** The revision of the store at which the limits were last seen. */
  #limitsSeenAtRevision = 0;
  #mirrorController: AbortController | undefined;
  /** `undefined` until the watch has delivered the current keys. */
  #mirror: { gate: Entry | undefined; readonly claimKeys: Set<string>; readonly overdueKeys: Set<string> } | undefined;
  #gateChangeCount = 0;
  #usedGateChangeCount = -1;
  /** Refunds are made one at a time, because each compares the gate. */
  #lastRefund: Promise<void> = Promise.resolve();

  constructor(host: ClaimLimiterHost) {
    this.#host = host;
    host.signal.addEventListener('abort', () => this.#mirrorController?.abort());
  }

  get limits(): StoredLimits {
    return this.#limits;
  }

  get isLimited(): boolean {
    return isLimited(this.#limits);
  }

  get isRunningLimited(): boolean {
    return this.#limits.running !== undefined;
  }

  /** Takes the limits as they were at `revision`, unless later ones are known. Throws INVALID_VALUE. */
  setLimits(entry: Entry | undefined, revision: number): void {
    if (revision < this.#limitsSeenAtRevision) return;
    this.#limitsSeenAtRevision = revision;
    if ((entry?.modRevision ?? 0) === this.#limitsRevision) return;
    [this.#limits, this.#limitsRevision] = [parseLimits(entry), entry?.modRevision ?? 0];
    this.#restartMirror();
  }

  /** Returns a permit, or how long to wait for one; `undefined` waits for `onCapacityAvailable` or for new limits. */
  async requestPermit(): Promise<ClaimPermit | number | undefined> {
    const { clusterClock } = this.#host.queue;
    await clusterClock.sync();
    if (this.#mirror === undefined || this.#usedGateChangeCount === this.#gateChangeCount) return undefined;
    const { running = Infinity, starts: startsMax = Infinity, perMs = 0 } = this.#limits;
    const { gate, claimKeys, overdueKeys } = this.#mirror;
    const freeSlotCount = running - claimKeys.size - overdueKeys.size;
    if (freeSlotCount <= 0) return undefined;
    const nowMs = clusterClock.wallMs();
    const recentTaskStarts = perMs === 0 ? [] : trimStarts(parseRecentTaskStarts(gate), perMs, nowMs);
    if ((recentTaskStarts.at(-1)?.[0] ?? 0) > nowMs + clockErrorMsMax)
      return this.#repairFutureStarts(gate).then(() => repairWaitMs);
    const startsLeft = startsMax - countStarts(recentTaskStarts);
    if (startsLeft <= 0) return Math.min((recentTaskStarts[0]?.[0] ?? nowMs) + perMs - nowMs, recheckMsMax);
    return {
      taskCount: Math.min(startsLeft, freeSlotCount),
      limitsRevision: this.#limitsRevision,
      claimGateKeyRevision: gate?.modRevision ?? 0,
      gateVersion: gate?.version ?? 0,
      gateChangeCount: this.#gateChangeCount,
      recentTaskStarts,
    };
  }

  /** Whether its claim has succeeded or failed, the gate or the limits have changed. The next permit waits to see that. */
  onPermitUsed({ gateChangeCount }: ClaimPermit): void {
    this.#usedGateChangeCount = gateChangeCount;
  }

  /** What the transaction that claims `count` tasks must add. Every claim compares the limits that it has followed. */
  buildClaimTransition(
    permit: ClaimPermit | undefined,
    count: number,
  ): TaskTransition & { readonly countedAtMs?: number | undefined } {
    const { layout, clusterClock } = this.#host.queue;
    // The limits can have changed since the worker decided to claim. Revision 0 then makes a claim without a permit fail.
    const modRevision = permit?.limitsRevision ?? (this.isLimited ? 0 : this.#limitsRevision);
    const limits = { key: layout.limitsKey, modRevision };
    if (permit === undefined) return { compare: [limits], success: [] };
    const { perMs } = this.#limits;
    const starts = perMs === undefined ? [] : addStarts(permit.recentTaskStarts, count, perMs, clusterClock.wallMs());
    return {
      countedAtMs: starts.at(-1)?.[0],
      compare: [limits, { key: layout.claimGateKey, modRevision: permit.claimGateKeyRevision }],
      success: [{ put: layout.claimGateKey, value: JSON.stringify({ starts }) }],
    };
  }

  /**
   * Corrects the rate after the commit at `revision` has claimed only `count` of its tasks. If that fails, the queue
   * only runs below its rate for one window.
   */
  async refundUnusedStarts(permit: ClaimPermit, count: number, revision: number): Promise<void> {
    if (this.#limits.perMs === undefined) return;
    const { compare, success } = this.buildClaimTransition({ ...permit, claimGateKeyRevision: revision }, count);
    await this.#host.queue.kv.txn({ compare, success }).catch(() => undefined);
  }

  /** Takes back the start of a claim that did no work. If that fails, the queue runs below its rate for one window. */
  refundStart(countedAtMs: number): void {
    this.#lastRefund = this.#lastRefund.then(() => this.#refundStart(countedAtMs)).catch(() => undefined);
  }

  async #refundStart(countedAtMs: number): Promise<void> {
    const { kv, layout, clusterClock } = this.#host.queue;
    for (let attempt = 0; attempt < refundAttemptsMax; attempt++) {
      const gate = await kv.get(layout.claimGateKey);
      // Once the claim has left the window, its entry may be gone, and the refund would take another claim's.
      if (gate === undefined || countedAtMs <= clusterClock.wallMs() - (this.#limits.perMs ?? 0)) return;
      if (await this.#replaceStarts(gate, removeStart(parseRecentTaskStarts(gate), countedAtMs))) return;
    }
  }

  /** The gate has claims in the future, so either this worker's view of the leader's clock is wrong, or theirs was. */
  async #repairFutureStarts(gate: Entry | undefined): Promise<void> {
    const { clusterClock } = this.#host.queue;
    await clusterClock.sync(0);
    if (gate !== undefined)
      await this.#replaceStarts(gate, clampStarts(parseRecentTaskStarts(gate), clusterClock.wallMs()));
  }

  async #replaceStarts({ keyText: key, modRevision }: Entry, starts: RecentTaskStarts): Promise<boolean> {
    const success = [{ put: key, value: JSON.stringify({ starts }) }];
    return (await this.#host.queue.kv.txn({ compare: [{ key, modRevision }], success })).succeeded;
  }

  /** A new watch starts after the limits were written, so it includes the claims that were made without them. */
  #restartMirror(): void {
    const { queue, signal, fail } = this.#host;
    const { kv, layout } = queue;
    this.#mirrorController?.abort();
    this.#mirror = undefined;
    if (!this.isLimited || isPaused(this.#limits) || signal.aborted) return;
    const counted = this.isRunningLimited ? [{ prefix: layout.running }, { prefix: layout.overduePrefix }] : [];
    const wanted = {
      ranges: [singleKeyRange(layout.claimGateKey), ...counted],
      keysOnly: this.#limits.perMs === undefined,
      onChanges: (changes: readonly KeyChange[], isSnapshot: boolean) => this.#applyChanges(changes, isSnapshot),
    };
    this.#mirrorController = new AbortController();
    mirrorKeys(kv, wanted, this.#mirrorController.signal).catch(fail);
  }

  #applyChanges(changes: readonly KeyChange[], isSnapshot: boolean): void {
    const { layout } = this.#host.queue;
    if (isSnapshot || this.#mirror === undefined) {
      this.#mirror = { gate: undefined, claimKeys: new Set(), overdueKeys: new Set() };
      this.#gateChangeCount++;
    }
    for (const { keyText, entry } of changes) {
      const keys = keyText.startsWith(layout.running) ? this.#mirror.claimKeys : this.#mirror.overdueKeys;
      if (keyText === layout.claimGateKey) {
        this.#mirror.gate = entry;
        this.#gateChangeCount++;
      } else if (entry === undefined) keys.delete(keyText);
      else keys.add(keyText);
    }
    this.#host.onCapacityAvailable();
  }
}

function parseRecentTaskStarts(entry: Entry | undefined): RecentTaskStarts {
  return entry === undefined
    ? []
    : parseRecord<{ starts: RecentTaskStarts }>(entry, 'the recent claims of a queue', { starts: 'object' }).starts;
}
