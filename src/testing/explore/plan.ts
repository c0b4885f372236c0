// The plan of one run, and the limits that the search and the runs share.

import { wallStartMs } from '../../sim/world/scheduler.js';
import type { ExploreFault, ExploreReplay, FaultKind } from './types.js';

export interface Aim {
  readonly form: FaultForm;
  readonly address: string;
  /** What `placeOf` returns for the request. For a later fault of a chain, it is what `relationOf` returns. */
  readonly place: string;
  /** Which request of that place it hits, from 1: within an attempt, in the background, or since the previous fault. */
  readonly count: number;
  /** The earliest attempt of the call in which the first fault of a chain may fire. */
  readonly attemptIndex: number;
}

/** Faults that fire in this order. */
export type Chain = readonly Aim[];

export interface RunPlan extends ExploreReplay {
  /** The faults that the search tries. A run with several chains is a pool. */
  readonly chains?: readonly Chain[];
}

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
  partnerError: ['long'],
  partnerNoResponse: [],
  partnerDelay: ['long'],
  slow: [],
  deploy: ['after', 'otherInstance'],
  clockSkew: ['ahead'],
  webhookDelay: ['long'],
  webhookRepeat: ['long'],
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

/** Whether it only lets other work overtake a request for a moment. */
export function isBriefDelay({ kind, variant }: FaultForm): boolean {
  return kind === 'slow' || (variant === undefined && (kind === 'partnerDelay' || kind.startsWith('webhook')));
}

export function isPool({ chains = [] }: RunPlan): boolean {
  return chains.length > 1;
}

/** The address of the start of an instance, at which its clock is set. */
export function startAddress(service: string): string {
  return `${service}: start`;
}

/** A replay that was saved without a date ran at that of the simulator. */
export function startMsOf({ startDate }: RunPlan): number {
  return startDate === undefined ? wallStartMs : Date.parse(startDate);
}
