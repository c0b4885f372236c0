// Reports a joining node's progress until it has caught up. It combines the leader's view of the lag with the
// node's snapshot progress. It prints whole lines, because the node's log on stderr would garble a redrawn
// one.

import { describeProgress, ProgressMeter, type ProgressEstimate } from '../../base/progress-meter.js';
import { formatBytes } from '../../base/units.js';
import type { ClusterMember } from '../../client/index.js';

const pollMs = 500;
/** A progress line is printed once per this many polls, which is every five seconds. */
const pollsPerProgressLine = 10;

/** One sample of the node's progress, from the leader and from the node itself. */
export interface CatchUpSample extends Pick<ClusterMember, 'entriesBehind' | 'trouble'> {
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly snapshotBytes: number;
  readonly snapshotProgress?: ProgressEstimate | undefined;
}

export interface CatchUpEnv {
  /** Returns `undefined` if the node is no longer a member. */
  sample(): Promise<CatchUpSample | undefined>;
  wait(ms: number): Promise<void>;
  report(line: string): void;
}

/** Resolves when the node has caught up or was removed. Rejects if `sample` or `wait` rejects. */
export async function showCatchUp({ sample, wait, report }: CatchUpEnv): Promise<void> {
  // Under write load the node always lags slightly, so the goal is the leader's index at the previous poll.
  let goal = Infinity;
  let logMeter = new ProgressMeter();
  for (let polls = 0; ; polls++) {
    const now = await sample();
    if (now === undefined) return;
    if (now.appliedIndex >= goal) {
      report(`caught up with the cluster at log index ${now.appliedIndex}`);
      return;
    }
    goal = Math.max(1, now.commitIndex + now.entriesBehind);
    // The jump of the index at the end of a snapshot says nothing about the speed of the log.
    if (now.snapshotProgress !== undefined) logMeter = new ProgressMeter();
    const logProgress =
      now.appliedIndex === 0 || now.snapshotProgress !== undefined
        ? undefined
        : logMeter.update(now.appliedIndex, goal, polls * pollMs);
    if (polls % pollsPerProgressLine === 1) report(formatProgress(now, goal, now.snapshotProgress ?? logProgress));
    await wait(pollMs);
  }
}

function formatProgress(
  { appliedIndex, snapshotBytes, trouble }: CatchUpSample,
  goal: number,
  progress: ProgressEstimate | undefined,
): string {
  const estimate = progress === undefined ? '' : `${describeProgress(progress)}; `;
  const snapshot = snapshotBytes === 0 ? '' : `, ${formatBytes(snapshotBytes)} of a snapshot received`;
  const seen = trouble === '' ? '' : ` (the leader reports: ${trouble})`;
  return `catching up: ${estimate}log index ${appliedIndex} of ${goal}${snapshot}${seen}`;
}
