// Decides at which request a fault fires. A replay counts the requests of an address, which is exact but shifts after
// any other fault. The search therefore aims at a request by its place in a call, or by its relation to an earlier fault.

import { isBriefDelay, needsFollowers, type Chain, type RunPlan } from '../plan.js';
import type { ExploreFault } from '../types.js';
import type { RecordedRequest } from './events.js';

export interface Hit {
  readonly fault: ExploreFault;
  /** `undefined` for a fault at the start of an instance. */
  readonly recorded: RecordedRequest | undefined;
  /** `undefined` for a fault of a replay. */
  readonly chain: Chain | undefined;
}

interface Progress {
  readonly chain: Chain;
  /** The position of the next fault. */
  step: number;
  previous: RecordedRequest | undefined;
  matchCount: number;
  /** False while a fault waits for its request's result, and once the chain has missed its chance. */
  isArmed: boolean;
}

/** After a fault, the background work of an instance is taken to be the same piece for this long. */
const sameWorkMs = 500;
/** How long the other work has to overtake a delayed request. */
const overtakingMs = 1_100;

export function placeOf({ attempt }: RecordedRequest): string {
  return attempt?.call.id ?? 'background';
}

export function relationOf(recorded: RecordedRequest, previous: RecordedRequest): string {
  const { hostName, callSite, followsResync } = recorded;
  const host = hostName === previous.hostName ? 'same host' : 'other host';
  return `${callSite?.lines[0]} ${placeOf(recorded) === placeOf(previous) ? host : 'other work'} ${followsResync}`;
}

export class Aims {
  readonly hits: Hit[] = [];
  private readonly plan: RunPlan;
  private readonly progress: readonly Progress[];
  private readonly progressByFault = new Map<ExploreFault, Progress>();
  private readonly chosenRequests: RecordedRequest[] = [];
  private delayEndsAtMs = 0;

  constructor(plan: RunPlan) {
    this.plan = plan;
    this.progress = (plan.chains ?? []).map((chain) => ({
      chain,
      step: 0,
      previous: undefined,
      matchCount: 0,
      isArmed: true,
    }));
  }

  get hasFiredAll(): boolean {
    return this.hits.length === this.plan.faults.length + (this.plan.chains ?? []).flat().length;
  }

  findCounted(address: string, count: number): ExploreFault | undefined {
    return this.plan.faults.find(({ at, nth }) => at === address && nth === count);
  }

  /** Call it once for each request. */
  find(recorded: RecordedRequest): ExploreFault | undefined {
    const due = this.progress.filter((progress) => this.isDue(progress, recorded));
    for (const progress of due) progress.isArmed = false;
    const chosen = due.find(({ step }) => step > 0) ?? due.find(() => !this.wouldHideEarlierFault(recorded));
    const form = chosen?.chain[chosen.step]?.form;
    if (chosen === undefined || form === undefined) return this.findCounted(recorded.address, recorded.nth);
    const fault = { ...form, at: recorded.address, nth: recorded.nth };
    this.progressByFault.set(fault, chosen);
    if (!needsFollowers(form)) this.chosenRequests.push(recorded);
    if (isBriefDelay(form)) this.delayEndsAtMs = recorded.sentAtMs + overtakingMs;
    return fault;
  }

  onFired(fault: ExploreFault, recorded: RecordedRequest | undefined): void {
    const progress = this.progressByFault.get(fault);
    this.hits.push({ fault, recorded, chain: progress?.chain });
    if (progress === undefined) return;
    progress.step++;
    progress.previous = recorded;
    progress.matchCount = 0;
    progress.isArmed = true;
  }

  private isDue(progress: Progress, recorded: RecordedRequest): boolean {
    const aim = progress.chain[progress.step];
    if (!progress.isArmed || aim?.address !== recorded.address) return false;
    if (progress.previous !== undefined) {
      return relationOf(recorded, progress.previous) === aim.place && ++progress.matchCount === aim.count;
    }
    const isInTime = (recorded.attempt?.index ?? 0) >= aim.attemptIndex;
    return isInTime && placeOf(recorded) === aim.place && recorded.nthInWork === aim.count;
  }

  /**
   * A second fault in one attempt causes a retry, which would repair what the attempt has made of the first. A fault in
   * the work that is overtaking a delayed request would restore their order.
   */
  private wouldHideEarlierFault({ attempt, hostName, sentAtMs }: RecordedRequest): boolean {
    const isSameWork = (earlier: RecordedRequest): boolean =>
      earlier.attempt === attempt &&
      earlier.hostName === hostName &&
      (attempt !== undefined || sentAtMs < (earlier.endedAtMs ?? Infinity) + sameWorkMs);
    const overtakes = (earlier: RecordedRequest): boolean =>
      earlier.attempt?.call.isOver === false && (attempt?.call.beganAtMs ?? 0) > earlier.sentAtMs;
    return (
      sentAtMs < this.delayEndsAtMs || this.chosenRequests.some((earlier) => isSameWork(earlier) || overtakes(earlier))
    );
  }
}
