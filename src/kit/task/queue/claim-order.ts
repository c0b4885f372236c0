// Orders the workers of a queue for each claim, so that they do not race. The worker at position 0 claims at once. Each
// of the others waits a little longer than its predecessor, and sends nothing if its watch shows the claim by then.

import { allPartitionIndexes, queuePartitionCount } from '../stored/layout.js';

/** A worker's index in a list of `count` workers on which they all agree. */
export interface WorkerRank {
  readonly index: number;
  readonly count: number;
}

/** The bounds of the time that the first worker has to itself. */
const headStartMsMin = 25;
const headStartMsMax = 500;
const stepMsMax = 15;
/** All other workers follow within this time. */
const staggerMsMax = 1_000;
/** A prime above any number of workers, so that multiplying by it permutes their positions. */
const shuffleFactor = 1_000_003;

/** The partitions that hold the tasks for which a worker is first. Earlier releases divide them in the same way. */
export function ownPartitionIndexes({ index, count }: WorkerRank): number[] {
  const groupCount = Math.min(count, queuePartitionCount);
  return allPartitionIndexes.filter((partition) => partition % groupCount === index % groupCount);
}

/** The lowest bits of a task's hash name its partition, and the others choose among the workers that share it. */
export function positionForTask(hash: number, rank: WorkerRank): number {
  const seed = Math.floor(hash / queuePartitionCount);
  const group = (hash % queuePartitionCount) % rank.count;
  const groupSize = Math.ceil((rank.count - group) / queuePartitionCount);
  return positionAfter(group + (seed % groupSize) * queuePartitionCount, seed, rank);
}

/**
 * For a task that `declineCount` workers could not run. During a deployment, the workers with other code are the newest
 * or the oldest, so those two go first alternately.
 */
export function positionForDeclinedTask(hash: number, declineCount: number, rank: WorkerRank): number {
  return positionAfter(declineCount % 2 === 1 ? rank.count - 1 : 0, hash, rank);
}

/** The first position goes round-robin, because each claim of a limited queue writes the gate. */
export function positionForPermit(gateVersion: number, rank: WorkerRank): number {
  return positionAfter(gateVersion % rank.count, gateVersion, rank);
}

/** The others are shuffled, because workers that started together tend to be full or frozen together. */
function positionAfter(firstIndex: number, seed: number, { index, count }: WorkerRank): number {
  const distance = (index - firstIndex + count) % count;
  return distance === 0 ? 0 : 1 + ((distance * shuffleFactor + seed) % (count - 1));
}

export function claimDelayMs(position: number, workerCount: number, roundTripMs: number): number {
  if (position === 0) return 0;
  const headStartMs = Math.min(Math.max(headStartMsMin, 3 * roundTripMs), headStartMsMax);
  return headStartMs + (position - 1) * Math.min(stepMsMax, staggerMsMax / workerCount);
}
