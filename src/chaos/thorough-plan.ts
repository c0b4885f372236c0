// The plan of `--thorough`: every kind of fault for every service, in the order of their use for finding bugs, and
// then all of them again until the time is up. No side effects.

import { Prng } from '../base/prng.js';
import { defaultCallTimeoutMs } from '../client/engine/limits.js';
import type { ChaosPlan, PlanOptions } from './plan.js';
import { completePacedPlan, opening, scheduleFaults, type FaultChoice } from './program-plan.js';

export interface ThoroughOptions {
  readonly appIds: readonly string[];
  /** Whether history is compacted while a service is down. */
  readonly compacts: boolean;
}

export const thoroughSecondsMax = 600;
const clusterFaultSeconds = 90;
/** A fault that outlasts a lease of the default TTL takes a third of this. */
const secondsPerService = 90;

export function chooseThoroughSeconds(serviceCount: number): number {
  return Math.min(thoroughSecondsMax, clusterFaultSeconds + serviceCount * secondsPerService);
}

export function makeThoroughPlan(options: PlanOptions, { appIds, compacts }: ThoroughOptions): ChaosPlan {
  const forEachService = (choice: Omit<FaultChoice, 'scope'>): FaultChoice[] =>
    appIds.map((appId) => ({ ...choice, scope: 'any', appId }));
  const longOutageRangeMs = [defaultCallTimeoutMs + 1_500, defaultCallTimeoutMs + 3_000] as const;
  const round: readonly FaultChoice[] = [
    { kind: 'clients', scope: 'all', blocksResponses: true, rangeMs: longOutageRangeMs },
    ...forEachService({ kind: 'app-kill', rangeMs: [100, 600] }),
    ...forEachService({ kind: 'app-kill', precedesWrite: true, rangeMs: [100, 600] }),
    ...(compacts ? forEachService({ kind: 'app-kill', compacts: true, rangeMs: [1_500, 2_500] }) : []),
    { kind: 'kill', scope: 'leader', rangeMs: [200, 1_000] },
    ...forEachService({ kind: 'app-restart', rangeMs: [100, 600] }),
    ...forEachService({ kind: 'app-pause', rangeMs: [500, 3_000] }),
    { kind: 'split', scope: 'any', rangeMs: [2_000, 3_500] },
    { kind: 'isolate', scope: 'follower', rangeMs: [2_000, 3_500] },
    { kind: 'pause', scope: 'majority', rangeMs: [2_000, 6_000] },
    { kind: 'reset', scope: 'all', rangeMs: [100, 100] },
    { kind: 'slow', scope: 'all', rangeMs: [2_000, 3_000] },
    { kind: 'certificates', scope: 'all', rangeMs: [500, 1_000] },
    { kind: 'isolate', scope: 'leader', rangeMs: [2_000, 3_500] },
  ];
  const toRows = (choices: readonly FaultChoice[]): FaultChoice[][] =>
    choices.filter(({ kind }) => options.faults.includes(kind)).map((choice) => [choice]);
  const prng = new Prng(options.seed);
  const first = scheduleFaults(toRows(opening), 0, prng);
  const rest = scheduleFaults(toRows(round), options.durationMs, prng);
  return { ...completePacedPlan(options, first, rest), isThorough: true };
}
