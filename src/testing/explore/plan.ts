// The plan of one run, and the limits that the search and the runs share.

import { wallStartMs } from '../../sim/world/scheduler.js';
import type { ExploreFault, ExploreReplay, FaultKind } from './types.js';

export type RunPlan = ExploreReplay;
export type FaultForm = Pick<ExploreFault, 'kind' | 'variant'>;

/** The variants that each kind has besides its usual form. */
export const variantsByKind: Readonly<Record<FaultKind, readonly ExploreFault['variant'][]>> = {
  crashAfter: [],
  crashBefore: [],
  freeze: ['after'],
  noResponse: ['brief'],
  cutOff: ['brief', 'watchers'],
  compaction: ['watchers', 'ownWatch'],
  lag: ['otherFollower'],
  failover: [],
  partnerError: [],
  partnerNoResponse: [],
  partnerDelay: ['long'],
  slow: [],
  deploy: ['after', 'otherInstance'],
  clockSkew: ['ahead'],
  stickyCaller: [],
};

export const faultKinds = Object.keys(variantsByKind) as FaultKind[];
/** Scenarios may rely on equal clocks, so this kind is tried only on request. */
export const optionalKinds: readonly FaultKind[] = ['clockSkew'];
export const clockSkewMs = 1_000;

/** Outages outlast every TTL and timeout up to this length. */
export const outlastedMsMax = 120_000;
/** The margin covers the 5% by which the TTL of a key is rounded up. */
export const outageMsMax = 130_000;
export const faultsPerRunMax = 3;

/** Other faults need only one node, which is several times cheaper to simulate. */
export function needsFollowers({ kind }: FaultForm): boolean {
  return kind === 'lag' || kind === 'failover';
}

export function strikesAfterResult({ kind, variant }: FaultForm): boolean {
  if (kind === 'partnerDelay') return variant === undefined;
  return kind === 'crashAfter' || kind === 'slow' || kind === 'partnerNoResponse' || variant === 'after';
}

/** The address of the start of an instance, at which its clock is set. */
export function startAddress(service: string): string {
  return `${service}: start`;
}

/** A replay that was saved without a date ran at that of the simulator. */
export function startMsOf({ startDate }: RunPlan): number {
  return startDate === undefined ? wallStartMs : Date.parse(startDate);
}

export function withFault(plan: RunPlan, fault: ExploreFault): RunPlan {
  return { ...plan, nodes: needsFollowers(fault) ? 3 : plan.nodes, faults: [...plan.faults, fault] };
}
