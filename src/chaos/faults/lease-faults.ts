// The fault that outlasts a lease: it pauses a service and cuts it off until its lease has expired and the other
// programs have had time to act. Every second time that a service gets this fault, it is only cut off.
//
// A lease does not name its holder, and the proxies cannot read TLS. So the fault is an experiment: if the lease is
// renewed or released while a service is stopped, another program holds it, and the fault tries again.

import { Prng } from '../../base/prng.js';
import { formatDuration } from '../../base/units.js';
import { abortableSleep, type RunClock } from '../clock.js';
import type { LinkRule, ProxiedLinks } from '../links.js';
import { leaseFaultIntervalMs, leaseFaultStartMsMax, type FaultName, type PlannedLeaseFault } from '../plan.js';
import { deadlineNs, wasRenewedAfter, type Holding, type ProgramLeases } from '../program-leases.js';
import type { AppControl } from '../programs.js';

/** The longest TTL that the fault outlasts. */
export const outlastedTtlMsMax = 120_000;
/** In a paced plan, the longest TTL of a key that it outlasts. A short one may be a reservation, which is worth the time. */
const pacedKeyTtlMsMax = 10_000;
/** How long the fault goes on after the expiry, so that another program can take over. */
const takeoverMs = 5_000;
/** The time without faults after the service has resumed, so that its late writes arrive. */
const aftermathMs = 2_000;
/** How long the fault looks for a holder, besides the time in which it waits for renewals. */
const searchMsMax = 10_000;
const attemptsMax = 50;
/** How long the fault prefers to wait for a new holding, to an older one that may be about to end. */
const newHoldingWaitMs = 1_000;
/** The same, if earlier holdings have ended. The holder of an old one may then still be recovering from a fault. */
const turnoverWaitMs = 3_000;
/**
 * A pause must fall inside the critical section: after the holder has learned that it has the lock, and before its
 * last write. That write and the release take two commits, which are most of a holding on a slow cluster. So the pause
 * comes after this share of the usual duration of a holding, and at most `pauseDelayMsMax` after it began.
 */
const pauseDelayShare = 0.25;
const pauseDelayMsMax = 1_500;
/** While the usual duration is unknown, a holding gets this long to end, and so to become a sample. */
const longHoldingMsMin = 4_000;
/** After searching for this long, one short holding is enough of a sample. Before that, it takes two. */
const samplingMsMax = 3_000;
/**
 * On a busy machine, a program's first holdings take several times as long as its later ones. A paced plan therefore
 * first waits this long for more samples.
 */
const pacedWarmUp = { samplesMin: 8, waitMsMax: 6_000 } as const;
/** The links are cut this long after the pause, so that the service has the responses to its earlier requests. */
const cutDelayMs = 500;
/** A holding that ends at most this long before the estimated deadline has expired. */
const deadlineErrorMs = 300;
/** Clients renew a lease before this share of its TTL has passed. */
const overdueShare = 0.6;
/** A killed service leaves its lease behind, so none is killed in the TTL before the fault, up to this limit. */
const killFreeMsMax = 20_000;
/** A fault can delay a service's last grant or renewal, so that it is applied this long after the service has exited. */
const lateRequestMsMax = 10_000;
/** The other faults get this multiple of the fault's duration before it is repeated. */
const restFactor = 2;
const pollMs = 10;
const idlePollMs = 100;

/** A lease of the programs that no fault outlasted, and why. */
export interface UntestedLease {
  /** `otherServices`: a fault outlasted another lease, but not every service had its turn. */
  readonly reason: 'notPlanned' | 'aboveCap' | 'tooShort' | 'endedEarly' | 'noHolder' | 'otherServices';
  /** As `describeHolding` returns it. */
  readonly description: string;
  /** A duration of the run that is enough with any seed. */
  readonly secondsNeeded: number;
}

/** One pause or cut, including those that did not find the holder. */
export interface LeaseFaultAttempt {
  readonly kind: FaultName;
  readonly appId: string;
  readonly words: string;
  readonly fromNs: number;
  readonly outlastedLease: boolean;
}

export interface LeaseFaultOptions {
  /** `undefined` if the run's faults do not include this one. */
  readonly planned: readonly PlannedLeaseFault[] | undefined;
  readonly durationMs: number;
  readonly isPaced: boolean;
  readonly apps: AppControl;
  readonly leases: ProgramLeases;
  readonly links: Pick<ProxiedLinks, 'addRule' | 'removeRule'>;
  readonly clock: Pick<RunClock, 'nowNs'>;
  /** Aborted when the faults end early. */
  readonly signal: AbortSignal;
  /** Resolves when the other faults that have begun have ended. */
  waitForOtherFaults(): Promise<unknown>;
  onAttempt(attempt: LeaseFaultAttempt): void;
}

type AttemptResult = 'expired' | 'released' | 'renewed' | 'unfit';
type AttemptResults = Map<Holding, AttemptResult | undefined>;

export class LeaseFaults {
  /** True while no other fault may begin. */
  isActive = false;
  private readonly options: LeaseFaultOptions;
  private startNs = 0;
  private nextFault: PlannedLeaseFault | undefined;
  private restUntilNs = -Infinity;
  /** The holding that most needs this fault, of all that were seen, and when a holding of its rank first appeared. */
  private wanted: { readonly holding: Holding; readonly seenAtNs: number } | undefined;
  private readonly outlasted: Holding[] = [];
  private readonly outlastedNames = new Set<string>();
  private readonly faultCountByApp = new Map<string, number>();
  /** A holding that another program kept renewing through a fault. */
  private bystander: Holding | undefined;
  /** The holdings that neither ended nor were renewed during the last successful attempt. */
  private survivors: readonly Holding[] = [];
  private hasFailedToFindHolder = false;
  private hasEndedEarly = false;

  constructor(options: LeaseFaultOptions) {
    this.options = options;
  }

  /** Whether a planned fault of this kind must be skipped now. */
  displaces(kind: FaultName): boolean {
    if (this.isActive) return true;
    if (this.nextFault === undefined || (kind !== 'app-kill' && kind !== 'app-restart')) return false;
    const dueNs = this.startNs + this.nextFault.atMs * 1e6;
    const killFreeMs = Math.min(this.wanted?.holding.lease.ttlMs ?? killFreeMsMax, killFreeMsMax);
    return this.isWorthStarting(dueNs) && dueNs - this.nowNs() < killFreeMs * 1e6;
  }

  /** Resolves at the end of the run's duration, or when the faults end early. No fault begins while `isPostponed`. */
  async run(startNs: number, isPostponed: () => boolean = () => false): Promise<void> {
    this.startNs = startNs;
    await this.observeUntil(Infinity, () => !isPostponed());
    const planned = this.options.planned ?? [];
    for (const [index, fault] of planned.entries()) {
      this.nextFault = fault;
      const dueNs = startNs + fault.atMs * 1e6;
      await this.observeUntil(startNs + fault.quietFromMs * 1e6);
      // If no program has a lease yet, the fault stays due until the next one is.
      const lastChanceNs = startNs + (planned[index + 1]?.quietFromMs ?? Infinity) * 1e6;
      await this.observeUntil(lastChanceNs, () => this.wanted?.holding.lease.ttlMs !== undefined || this.hasBriefLock);
      if (this.nowNs() < lastChanceNs && this.isWorthStarting(dueNs)) await this.inject(dueNs, new Prng(fault.dice));
    }
    this.nextFault = undefined;
    await this.observeUntil(this.endNs);
    this.hasEndedEarly = this.nowNs() < this.endNs - aftermathMs * 1e6;
  }

  /** What the verdict must disclose. Call it after `run`. */
  get untestedLease(): UntestedLease | undefined {
    if (this.wanted === undefined) return undefined;
    const { seenAtNs } = this.wanted;
    const survivor = this.findLongestSurvivor();
    const holding = survivor ?? this.wanted.holding;
    // A key with a TTL is meant to expire, and has no holder that could be surprised by it.
    if (holding.lease.holdsTtlKeys) return undefined;
    const { appIds } = this.options.apps;
    const ttlMs = holding.lease.ttlMs ?? 0;
    const faultMs = searchMsMax / 2 + ((appIds.length - 1) * ttlMs) / 3 + ttlMs + takeoverMs + aftermathMs;
    const firstEndMs = leaseFaultStartMsMax + (seenAtNs - this.startNs) / 1e6 + faultMs;
    const untested = (reason: UntestedLease['reason'], about: Holding, neededMs: number): UntestedLease => {
      const secondsNeeded = 10 * Math.ceil(Math.max(neededMs, this.options.durationMs + 1) / 10_000);
      return { reason, description: describeHolding(about), secondsNeeded };
    };
    const turnMs = (1 + restFactor) * faultMs + leaseFaultIntervalMs;
    // Unless it is a lock, it may not have been renewed yet when the first fault begins.
    if (survivor !== undefined)
      return untested(this.explainMiss(ttlMs), survivor, firstEndMs + (survivor.isLock ? 0 : turnMs));
    if (this.outlasted.some((other) => other.isLock || !holding.isLock)) {
      if (this.bystander === undefined || this.faultCountByApp.size === appIds.length) return undefined;
      return untested('otherServices', this.bystander, firstEndMs + (appIds.length - 1) * turnMs);
    }
    return untested(this.explainMiss(ttlMs), holding, firstEndMs);
  }

  /** A lock or a renewed lease whose TTL is longer than that of every lease that was outlasted. */
  private findLongestSurvivor(): Holding | undefined {
    const outlastedTtlMs = this.outlasted.reduce((longest, holding) => Math.max(longest, ttlOf(holding)), 0);
    return this.survivors
      .filter((holding) => rank(holding) > 0 && ttlOf(holding) > outlastedTtlMs)
      .sort((a, b) => ttlOf(b) - ttlOf(a))[0];
  }

  private explainMiss(ttlMs: number): UntestedLease['reason'] {
    if (this.options.planned === undefined) return 'notPlanned';
    if (ttlMs > outlastedTtlMsMax) return 'aboveCap';
    if (this.hasFailedToFindHolder) return 'noHolder';
    return this.hasEndedEarly ? 'endedEarly' : 'tooShort';
  }

  private nowNs(): number {
    return this.options.clock.nowNs();
  }

  private get endNs(): number {
    return this.startNs + this.options.durationMs * 1e6;
  }

  private get isOver(): boolean {
    return this.options.signal.aborted || this.nowNs() >= this.endNs;
  }

  /** Whether a lock was released before any list showed its TTL. */
  private get hasBriefLock(): boolean {
    return this.wanted?.holding.endedAtNs !== undefined;
  }

  /** Whether a fault that begins at `fromNs` can outlast this TTL within the run. */
  private fits(ttlMs: number, fromNs: number): boolean {
    return ttlMs <= outlastedTtlMsMax && fromNs + (ttlMs + takeoverMs + aftermathMs) * 1e6 <= this.endNs;
  }

  private isWorthStarting(dueNs: number): boolean {
    if (this.wanted === undefined || this.isOver || dueNs < this.restUntilNs) return false;
    const fromNs = Math.max(dueNs, this.nowNs());
    const holdings = [this.wanted.holding, ...this.options.leases.holdings.filter(({ lease }) => lease.isRenewed)];
    return holdings.some(({ lease }) => this.fits(lease.ttlMs ?? 0, fromNs));
  }

  /** Notes the programs' holdings until `untilNs`, or until `isDone`. */
  private async observeUntil(untilNs: number, isDone: () => boolean = () => false): Promise<void> {
    for (;;) {
      for (const holding of this.options.leases.holdings) this.noteHolding(holding);
      if (this.isOver || this.nowNs() >= untilNs || isDone()) return;
      await abortableSleep(Math.min(idlePollMs, (untilNs - this.nowNs()) / 1e6), this.options.signal);
    }
  }

  private isLongLivedKey({ lease }: Holding): boolean {
    return this.options.isPaced && lease.holdsTtlKeys && (lease.ttlMs ?? 0) > pacedKeyTtlMsMax;
  }

  private noteHolding(holding: Holding): void {
    if (this.isLongLivedKey(holding)) return;
    const { ttlMs, isRenewed } = holding.lease;
    // A key that merely expires after a long time, as in a cache, has no holder.
    if (!holding.isLock && !isRenewed && (ttlMs ?? Infinity) > outlastedTtlMsMax) return;
    const { wanted } = this;
    if (wanted === undefined || rank(holding) > rank(wanted.holding)) this.wanted = { holding, seenAtNs: this.nowNs() };
    else if (rank(holding) === rank(wanted.holding) && (ttlMs ?? Infinity) < (wanted.holding.lease.ttlMs ?? Infinity))
      this.wanted = { ...wanted, holding };
  }

  private async inject(dueNs: number, prng: Prng): Promise<void> {
    const { leases, waitForOtherFaults } = this.options;
    this.isActive = true;
    await waitForOtherFaults();
    await this.observeUntil(dueNs);
    // A list succeeds only under a leader, and leases do not expire without one.
    const healedNs = this.nowNs();
    await this.observeUntil(Infinity, () => leases.listedAtNs > healedNs);
    if (await this.findAndOutlast(prng)) await this.observeUntil(this.nowNs() + aftermathMs * 1e6);
    this.restUntilNs = this.nowNs() + restFactor * (this.nowNs() - healedNs);
    this.isActive = false;
  }

  /** Returns true if an attempt outlasted a lease. */
  private async findAndOutlast(prng: Prng): Promise<boolean> {
    const { apps, signal } = this.options;
    const faultCount = (id: string): number => this.faultCountByApp.get(id) ?? 0;
    const appIds = prng.shuffle(apps.appIds).sort((a, b) => faultCount(a) - faultCount(b));
    /** The services that may still hold each lease that was tried. */
    const suspectsByLeaseId = new Map<number, readonly string[]>();
    const isOpen = ({ lease }: Holding): boolean => suspectsByLeaseId.get(lease.id)?.length !== 0;
    const searchStartNs = this.nowNs();
    // A lease that a service left behind can block its lock for a whole TTL.
    const orphansEndNs = this.orphansRenewedUntilNs(searchStartNs) + (this.wanted?.holding.lease.ttlMs ?? 0) * 1e6;
    let searchEndNs = Math.max(this.warmUpEndNs(searchStartNs), orphansEndNs) + searchMsMax * 1e6;
    for (let attempt = 0; attempt < attemptsMax;) {
      const holding = await this.waitForHolding(isOpen, searchStartNs, searchEndNs);
      if (holding === undefined) break;
      const pauseAtNs = (holding.sinceNs ?? 0) + this.choosePauseDelayMs(holding, searchStartNs) * 1e6;
      while (holding.endedAtNs === undefined && this.nowNs() < pauseAtNs && !signal.aborted)
        await abortableSleep(Math.min(pollMs, (pauseAtNs - this.nowNs()) / 1e6), signal);
      if (holding.endedAtNs !== undefined) continue;
      const suspects = suspectsByLeaseId.get(holding.lease.id) ?? appIds;
      // Each pass starts with another service. Otherwise the search could stay one step behind services that take turns.
      const turn = (attempt + Math.floor(attempt / appIds.length)) % appIds.length;
      const appId = (suspects === appIds ? appIds[turn] : suspects[0]) ?? '';
      attempt += 1;
      const fromNs = this.nowNs();
      const result = await this.attempt(appId, holding);
      if (result === 'expired') return true;
      if (result === 'released') continue;
      suspectsByLeaseId.set(holding.lease.id, result === 'unfit' ? [] : suspects.filter((id) => id !== appId));
      searchEndNs += this.nowNs() - fromNs;
    }
    this.hasFailedToFindHolder ||= !this.isOver && this.fits(this.wanted?.holding.lease.ttlMs ?? 0, this.nowNs());
    return false;
  }

  /** The latest time at which a request of a service that has exited may have been applied. The search begins without faults. */
  private orphansRenewedUntilNs(searchStartNs: number): number {
    const { lastAppExitNs } = this.options.apps;
    return Math.max(lastAppExitNs, Math.min(lastAppExitNs + lateRequestMsMax * 1e6, searchStartNs));
  }

  private warmUpEndNs(searchStartNs: number): number {
    const endNs = searchStartNs + pacedWarmUp.waitMsMax * 1e6;
    // A short run needs its time for the fault itself.
    const hasTime = this.fits(this.wanted?.holding.lease.ttlMs ?? 0, endNs + searchMsMax * 1e6);
    return this.options.isPaced && hasTime ? endNs : searchStartNs;
  }

  private countSamplesNeeded(searchStartNs: number): number {
    if (this.nowNs() < this.warmUpEndNs(searchStartNs)) return pacedWarmUp.samplesMin;
    return this.nowNs() < searchStartNs + samplingMsMax * 1e6 ? 2 : 1;
  }

  private choosePauseDelayMs(holding: Holding, searchStartNs: number): number {
    const usualMs = this.options.leases.estimateDurationMs(holding, this.countSamplesNeeded(searchStartNs));
    return usualMs === undefined ? longHoldingMsMin : Math.min(pauseDelayMsMax, usualMs * pauseDelayShare);
  }

  /** Waits for the best holding to outlast. Returns `undefined` at `untilNs`, or when the time left is too short. */
  private async waitForHolding(
    isOpen: (holding: Holding) => boolean,
    searchStartNs: number,
    untilNs: number,
  ): Promise<Holding | undefined> {
    const { leases, signal } = this.options;
    const fromNs = this.nowNs();
    const isNew = ({ name }: Holding): number => Number(!this.outlastedNames.has(name));
    while (this.nowNs() < untilNs && this.isWorthStarting(this.nowNs())) {
      // A lease that is overdue, or has not been renewed since a service exited, may expire without this fault.
      const isUsable = ({ lease }: Holding): boolean =>
        lease.renewedAtNs >
          Math.max(
            this.orphansRenewedUntilNs(searchStartNs),
            this.nowNs() - overdueShare * (lease.ttlMs ?? Infinity) * 1e6,
          ) && this.fits(lease.ttlMs ?? 0, this.nowNs());
      const [best] = leases.holdings
        .filter((holding) => isOpen(holding) && isUsable(holding) && !this.isLongLivedKey(holding))
        .sort((a, b) => isNew(b) - isNew(a) || rank(b) - rank(a) || (b.sinceNs ?? 0) - (a.sinceNs ?? 0));
      if (best !== undefined) {
        this.noteHolding(best);
        const hasTurnover = leases.estimateDurationMs(best, 2) !== undefined;
        const earliestNs = Math.max(
          fromNs - this.choosePauseDelayMs(best, searchStartNs) * 1e6,
          hasTurnover ? searchStartNs : -Infinity,
        );
        const isIdeal = (best.sinceNs ?? 0) >= earliestNs && (best.isLock || this.wanted?.holding.isLock !== true);
        if (isIdeal || this.nowNs() >= fromNs + (hasTurnover ? turnoverWaitMs : newHoldingWaitMs) * 1e6) return best;
      }
      await abortableSleep(pollMs, signal);
    }
    return undefined;
  }

  private async attempt(appId: string, holding: Holding): Promise<AttemptResult> {
    const { apps, links, signal, onAttempt } = this.options;
    const faultCount = this.faultCountByApp.get(appId) ?? 0;
    const isPause = faultCount % 2 === 0;
    const fromNs = this.nowNs();
    const moment = this.describeMoment(holding, fromNs);
    // A paused service cannot move to the shared proxies, so they stay open for the programs that take over.
    const rule: LinkRule = {
      trafficShape: (from, to) => (from === appId || to === appId ? { mode: 'hold' } : undefined),
      sparesSharedProxies: isPause,
    };
    if (isPause) apps.signalApp(appId, 'SIGSTOP');
    const cutTimer = setTimeout(() => links.addRule(rule), isPause ? cutDelayMs : 0);
    const resultByHolding = await this.waitForResults(holding, fromNs);
    let result = resultByHolding.get(holding) ?? 'unfit';
    if (result === 'expired') await this.observeUntil(this.nowNs() + takeoverMs * 1e6);
    if (signal.aborted) result = 'unfit';
    clearTimeout(cutTimer);
    links.removeRule(rule);
    if (isPause) apps.signalApp(appId, 'SIGCONT');
    const outlastedLease = result === 'expired';
    const what = describeHolding(
      outlastedLease ? this.recordSuccess(appId, holding, resultByHolding, fromNs) : holding,
    );
    const words = outlastedLease
      ? `${appId} ${isPause ? 'paused and ' : ''}cut off until ${what} had expired${moment}`
      : `${isPause ? `SIGSTOP to ${appId}` : `${appId} cut off`}, to find the holder of ${what}`;
    onAttempt({ kind: isPause ? 'app-pause' : 'clients', appId, words, fromNs, outlastedLease });
    return result;
  }

  /** Chaos cannot see where in its critical section a holder is, so the verdict must not imply that it tested all of it. */
  private describeMoment(holding: Holding, fromNs: number): string {
    if (!holding.isLock || this.options.leases.estimateDurationMs(holding, 1) === undefined) return '';
    const ageMs = (fromNs - (holding.sinceNs ?? 0)) / 1e6;
    return `, which tests only one moment of the critical section, ${formatDuration(ageMs)} after its start`;
  }

  /**
   * Waits for the result of `target`. If it has expired, the service may have longer leases too, so this also waits
   * for the results of the other locks and renewed leases. A holding without a result maps to `undefined`.
   */
  private async waitForResults(target: Holding, fromNs: number): Promise<AttemptResults> {
    const { leases, signal } = this.options;
    const results: AttemptResults = new Map([target, ...leases.holdings].map((holding) => [holding, undefined]));
    for (;;) {
      let isAnyHeld = false;
      for (const [holding, earlier] of results) {
        if (earlier !== undefined) continue;
        const result = this.evaluateAttempt(holding, fromNs);
        results.set(holding, result);
        isAnyHeld ||= result === undefined && rank(holding) > 0;
      }
      const result = results.get(target);
      if (result !== undefined && (result !== 'expired' || !isAnyHeld)) return results;
      await abortableSleep(pollMs, signal);
    }
  }

  /** Returns `undefined` while the attempt must go on. */
  private evaluateAttempt({ lease, endedAtNs }: Holding, fromNs: number): AttemptResult | undefined {
    if (this.isOver) return 'unfit';
    if (wasRenewedAfter(lease, fromNs)) return 'renewed';
    if (endedAtNs !== undefined)
      return endedAtNs >= (deadlineNs(lease) ?? Infinity) - deadlineErrorMs * 1e6 ? 'expired' : 'released';
    // Access control can hide a lease from the list.
    if (lease.ttlMs === undefined) return this.options.leases.listedAtNs > fromNs + 1e9 ? 'unfit' : undefined;
    const isAtCap = this.nowNs() - fromNs > (outlastedTtlMsMax + takeoverMs) * 1e6;
    return this.fits(lease.ttlMs, fromNs) && !isAtCap ? undefined : 'unfit';
  }

  /** Returns the most important of the holdings that expired. */
  private recordSuccess(appId: string, target: Holding, results: AttemptResults, fromNs: number): Holding {
    const withResult = (...wanted: (AttemptResult | undefined)[]): Holding[] =>
      [...results].filter(([, result]) => wanted.includes(result)).map(([holding]) => holding);
    const expired = withResult('expired').filter((holding) => holding === target || rank(holding) > 0);
    this.outlasted.push(...expired);
    for (const { name } of expired) this.outlastedNames.add(name);
    this.survivors = withResult('unfit', undefined);
    this.faultCountByApp.set(appId, (this.faultCountByApp.get(appId) ?? 0) + 1);
    this.bystander = this.options.leases.holdings.find(
      ({ name, lease }) => lease.isRenewed && lease.firstSeenAtNs < fromNs && !this.outlastedNames.has(name),
    );
    return expired.sort((a, b) => rank(b) - rank(a) || ttlOf(b) - ttlOf(a))[0] ?? target;
  }
}

function ttlOf({ lease }: Holding): number {
  return lease.ttlMs ?? 0;
}

/** Losing a lock matters most, and a lease that is never renewed least. */
function rank({ isLock, lease }: Holding): number {
  return isLock ? 2 : Number(lease.isRenewed);
}

/** For example `the lock "locks/report" (TTL 15.0 s)`. */
function describeHolding({ name, isLock, lease }: Holding): string {
  const shownName = JSON.stringify(name.length > 100 ? `${name.slice(0, 100)}…` : name);
  const what = isLock ? `the lock ${shownName}` : name === '' ? `lease ${lease.id}` : `the lease of ${shownName}`;
  return lease.ttlMs === undefined ? what : `${what} (TTL ${formatDuration(lease.ttlMs)})`;
}
