// Chooses the timeouts and batch sizes of a simulated run. With production defaults a run is mostly idle
// between elections, so most runs use shorter timeouts to exercise elections more often.

import type { Prng } from '../../base/prng.js';
import { defaultRaftConfig } from '../../raft/config.js';
import type { Knobs, Plan } from './plan.js';

export type Timing = Required<
  Pick<Knobs, 'heartbeatIntervalMs' | 'electionTimeoutMsMin' | 'electionTimeoutMsMax' | 'diskHungMs'>
>;

/** The baseline limits on how much is sent, in flight and applied at once. */
export const defaultReplicationSettings: Partial<Knobs> = {
  segmentBytes: 262_144,
  appendEntriesMax: 512,
  appendBytesMax: 229_376,
  inFlightMessagesMax: 256,
  inFlightBytesMax: 8_388_608,
  applyBytesMax: 4_194_304,
};

/** Fast elections, but no spurious ones without faults. Scenarios and compound faults assume this timing. */
export const fastTiming: Timing = createTiming(50, 300, 600);
/** Causes spurious elections unless messages and syncs are fast. */
export const aggressiveTiming: Timing = createTiming(50, 150, 300);

/**
 * Picks a run's timing; empty for the production defaults. Some election timeouts are as close to the
 * heartbeat interval as `validateRaftConfig` allows, but never below the run's message and sync latency,
 * where no stable leader is guaranteed.
 */
export function pickTiming(random: Prng, isQuick: boolean): Partial<Timing> {
  const sample = random.fraction();
  if (sample < 0.5) return fastTiming;
  if (sample < 0.7) return {};
  if (sample < 0.8) return createTiming(100, 300, 400);
  return isQuick && sample < 0.9 ? createTiming(20, 60, 120) : aggressiveTiming;
}

/**
 * In half of the runs, shortens the first election timeout after a process starts. Its ratio to the normal
 * election timeout is the same as in production.
 */
export function withEarlyElections(random: Prng, plan: Plan): Plan {
  if (random.chance(0.5)) return plan;
  const { startElectionMsMin, electionTimeoutMsMin } = defaultRaftConfig;
  const scale = (plan.knobs.electionTimeoutMsMin ?? electionTimeoutMsMin) / electionTimeoutMsMin;
  return { ...plan, knobs: { ...plan.knobs, startElectionMsMin: Math.ceil(scale * startElectionMsMin) } };
}

/** A disk counts as hung after one election timeout, which is stricter than in production. */
function createTiming(heartbeatIntervalMs: number, min: number, max: number): Timing {
  return { heartbeatIntervalMs, electionTimeoutMsMin: min, electionTimeoutMsMax: max, diskHungMs: min };
}
