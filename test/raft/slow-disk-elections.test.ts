// How slow syncs delay a candidate's next timeout, and widen the range from which it is drawn.

import { describe, expect, test } from 'vitest';
import { VirtualCluster } from './virtual-cluster.js';

const electionTimeoutMsMax = 600;
const seeds = Array.from({ length: 100 }, (_, seed) => seed + 1);

/** n1 campaigns once for each of `syncsMs`, and its vote takes that long to sync. No voter responds. */
function campaign(seed: number, syncsMs: number[]): VirtualCluster {
  const voters = ['n1', 'n2', 'n3'];
  const cluster = new VirtualCluster({ voters, seed, slowDisks: true, config: { diskHungMs: 1_000 } });
  cluster.passes = ({ kind }) => kind !== 'requestVote';
  for (const syncMs of syncsMs) {
    expect(cluster.elect('n1').role).toBe('candidate');
    cluster.now += syncMs;
    cluster.persist('n1');
  }
  return cluster;
}

function loseVote(cluster: VirtualCluster): VirtualCluster {
  const term = cluster.raft('n1').currentTerm;
  const response = { kind: 'requestVoteResult', term, voteGranted: false, refusal: 'voted' } as const;
  cluster.network.push({ ...response, from: 'n2', to: 'n1' }, { ...response, from: 'n3', to: 'n1' });
  cluster.stabilize();
  expect(cluster.raft('n1').role).toBe('follower');
  return cluster;
}

const waitMs = (cluster: VirtualCluster) => cluster.raft('n1').deadlineMs - cluster.now;

// With the sync time capped at diskHungMs, the allowance is two syncs, and the spread is four syncs less the
// ordinary range of 300 ms.
describe.each([
  { name: 'one slow sync', syncsMs: [10, 500], allowanceMs: 1_000, spreadMs: 0 },
  { name: 'two slow syncs', syncsMs: [500, 500], allowanceMs: 1_000, spreadMs: 1_700 },
  { name: 'two syncs longer than diskHungMs', syncsMs: [4_000, 4_000], allowanceMs: 2_000, spreadMs: 3_700 },
])('the timeout after $name', ({ syncsMs, allowanceMs, spreadMs }) => {
  function expectLongest(waitsMs: number[], fixedMs: number) {
    expect(Math.max(...waitsMs)).toBeLessThanOrEqual(fixedMs + electionTimeoutMsMax + spreadMs);
    expect(Math.max(...waitsMs)).toBeGreaterThan(fixedMs + 0.8 * (electionTimeoutMsMax + spreadMs));
  }

  test('while the candidate waits for votes', () => {
    const waitsMs = seeds.map((seed) => waitMs(campaign(seed, syncsMs)));
    expectLongest(waitsMs, allowanceMs);
  });

  test('once it has lost the vote', () => {
    const waitsMs = seeds.map((seed) => waitMs(loseVote(campaign(seed, syncsMs))));
    expectLongest(waitsMs, 0);
  });
});
