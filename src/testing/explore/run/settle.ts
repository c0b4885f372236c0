// Decides when a run has settled. It may stop early, because a failure counts only if it persists in a patient run.

import type { Host } from '../globals/host.js';
import { outageMsMax } from '../plan.js';
import type { Stage } from './stage.js';

/** How long nothing must have happened. */
const quietMs = 3_000;
/** How long writes can delay the end, since some services never stop writing. */
const activityMsMax = 20_000;

export async function settle(stage: Stage, director: Host): Promise<void> {
  const { cluster } = stage;
  const startMs = cluster.nowMs;
  for (;;) {
    const leftMs = findEndMs(stage, startMs) - cluster.nowMs;
    if (leftMs < 1) break;
    await director.sleep(leftMs);
  }
  stage.settledRequestCount = stage.log.requests.length;
}

function findEndMs(stage: Stage, startMs: number): number {
  const { aims, durations } = stage;
  // Until the faults have fired, every run must wait as long as the one in which their requests were seen.
  const hasFiredAll = stage.isDisturbed && aims.hasFiredAll;
  const timersEndMs = startMs + (hasFiredAll ? durations.idleMs : durations.outageMs);
  const calmMs = Math.max(timersEndMs, stage.calmAtMs);
  const activeMs = Math.min(Math.max(calmMs, stage.activeAtMs), calmMs + activityMsMax);
  return activeMs + quietMs + (stage.mode.isPatient ? outageMsMax : 0);
}
