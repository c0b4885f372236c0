// Reports a joining node's progress until it has caught up. It combines the leader's view of the lag with the
// node's snapshot progress. It prints whole lines, because the node's log on stderr would garble a redrawn
// one.

import type { ClusterMember } from '../../client/index.js';
import { formatBytes } from './output.js';

const pollMs = 500;
/** A progress line is printed once per this many polls, which is every five seconds. */
const pollsPerProgressLine = 10;

/** One sample of the node's progress, from the leader and from the node itself. */
export interface CatchUpSample extends Pick<ClusterMember, 'entriesBehind' | 'trouble'> {
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly snapshotBytes: number;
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
  for (let polls = 0; ; polls++) {
    const now = await sample();
    if (now === undefined) return;
    if (now.appliedIndex >= goal) {
      report(`caught up with the cluster at log index ${now.appliedIndex}`);
      return;
    }
    goal = Math.max(1, now.commitIndex + now.entriesBehind);
    if (polls % pollsPerProgressLine === 1) report(formatProgress(now, goal));
    await wait(pollMs);
  }
}

function formatProgress({ appliedIndex, snapshotBytes, trouble }: CatchUpSample, goal: number): string {
  const snapshot = snapshotBytes === 0 ? '' : `, ${formatBytes(snapshotBytes)} of a snapshot received`;
  const seen = trouble === '' ? '' : ` (the leader reports: ${trouble})`;
  return `catching up: log index ${appliedIndex} of ${goal}${snapshot}${seen}`;
}
