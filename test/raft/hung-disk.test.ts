// When a leader counts its disk as hung. scenarios/hung-disk.txt shows what it does then.

import { expect, test } from 'vitest';
import { VirtualCluster } from './virtual-cluster.js';

const diskHungMs = 1_000;

test('the time that a WAL write waits for an internal write does not count towards diskHungMs', () => {
  const cluster = new VirtualCluster({ voters: ['n1', 'n2', 'n3'], config: { diskHungMs } });
  const leader = cluster.elect('n1');
  let hasStartedTransfer = false;
  cluster.passes = ({ kind }) => {
    hasStartedTransfer ||= kind === 'timeoutNow';
    return true;
  };
  cluster.slowDisks = true;
  cluster.propose('n1', 'a');
  cluster.stabilize();
  for (const follower of ['n2', 'n3']) cluster.persist(follower);

  cluster.pass(0.8 * diskHungMs);
  cluster.step('n1', { kind: 'walWriteDelayed' });
  cluster.pass(0.8 * diskHungMs);
  expect(hasStartedTransfer).toBe(false);
  expect(leader.role).toBe('leader');

  cluster.pass(0.4 * diskHungMs);
  expect(hasStartedTransfer).toBe(true);
});
