// Says how far a node is that has joined, until it has caught up. Only the leader knows how much is missing,
// only the node how much of a snapshot has come. In whole lines: the log of the node goes to stderr as well,
// and would tear one that is redrawn.

import type { ClusterMember } from '../../client/index.js';
import { formatBytes } from './output.js';

const lookMs = 500;
/** A line every five seconds. */
const looksPerLine = 10;

/** What the leader and the node itself say of it at one moment. */
export interface CatchUpLook extends Pick<ClusterMember, 'entriesBehind' | 'trouble'> {
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly snapshotBytes: number;
}

export interface CatchUpSurroundings {
  /** `undefined`: the node is no member any more. */
  look(): Promise<CatchUpLook | undefined>;
  wait(ms: number): Promise<void>;
  say(line: string): void;
}

/** Resolves when there is no more to say. Rejects as `look` and `wait` do. */
export async function showCatchUp({ look, wait, say }: CatchUpSurroundings): Promise<void> {
  // Under writes it is always a little behind: it is there when it has what the leader had a look ago.
  let goal = Infinity;
  for (let looks = 0; ; looks++) {
    const now = await look();
    if (now === undefined) return;
    if (now.appliedIndex >= goal) {
      say(`caught up with the cluster at entry ${now.appliedIndex}`);
      return;
    }
    goal = Math.max(1, now.commitIndex + now.entriesBehind);
    if (looks % looksPerLine === 1) say(lineOf(now, goal));
    await wait(lookMs);
  }
}

function lineOf({ appliedIndex, snapshotBytes, trouble }: CatchUpLook, goal: number): string {
  const snapshot = snapshotBytes === 0 ? '' : `, ${formatBytes(snapshotBytes)} of a snapshot received`;
  const seen = trouble === '' ? '' : ` (the leader reports: ${trouble})`;
  return `catching up: entry ${appliedIndex} of ${goal}${snapshot}${seen}`;
}
