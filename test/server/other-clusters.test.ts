// What a node does about another cluster at a member's address. Time is virtual.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { compareLineage, describeLineage, mustStopForRestoredCluster } from '../../src/server/cluster/lineage.js';
import { OtherClusterDetector } from '../../src/server/cluster/other-clusters.js';
import { systemTimers } from '../../src/server/platform.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const own = { clusterId: 'own', earlierIds: ['first'] };
const successor = describeLineage({ clusterId: 'new', earlierIds: ['first', 'own'] });

test.each([
  [describeLineage(own), 'same'],
  [successor, 'successor'],
  [describeLineage({ clusterId: 'newer', earlierIds: ['own', 'new'] }), 'successor'],
  [describeLineage({ clusterId: 'first' }), 'other'],
  [describeLineage({ clusterId: 'sibling', earlierIds: ['first'] }), 'other'],
  [`${describeLineage({ clusterId: 'x' })}\n${describeLineage(own).replace('cluster', 'restored-from')}`, 'other'],
  ['<html>', 'unknown'],
  [undefined, 'unknown'],
])('lineage %# is told apart', (page, relation) => {
  expect(compareLineage(own, page && `${page}\n`)).toBe(relation);
});

test.each([
  ['successor', false, false, true],
  ['successor', true, false, false],
  ['successor', false, true, false],
  ['other', false, false, false],
] as const)('for %s, with a leader %s and the flag %s, a node yields: %s', (relation, led, ignores, yields) => {
  expect(mustStopForRestoredCluster(relation, { hasHadLeader: led, ignoresRestoredCluster: ignores })).toBe(yields);
});

/** The address `silent` never responds, and `a` responds with `node.page`. */
function setUp(page: string | undefined) {
  const node = { page, hasHadLeader: false, addresses: ['silent', 'a'], failures: [] as Error[] };
  const others = new OtherClusterDetector({
    timers: systemTimers,
    report: () => undefined,
    ignoresRestoredCluster: false,
    fetchPage: (address) => (address === 'a' ? Promise.resolve(node.page) : new Promise(() => undefined)),
    lineage: () => own,
    unconnectedAddresses: () => node.addresses,
    hasHadLeader: () => node.hasHadLeader,
    fail: (error) => void node.failures.push(error),
  });
  return { node, others };
}

test('a start is refused without waiting for silent addresses', async () => {
  await expect(setUp(successor).others.checkBeforeStart(1_000)).rejects.toThrow(/at the member address a.*Keep/);
});

test.each([false, true])('a later restore stops only a node that has had no leader: %s', async (hasHadLeader) => {
  const { node, others } = setUp(undefined);
  const checked = others.checkBeforeStart(1_000);
  await vi.advanceTimersByTimeAsync(1_000);
  await checked;
  others.start();
  Object.assign(node, { page: successor, hasHadLeader });
  await vi.advanceTimersByTimeAsync(2_000);
  expect([node.failures.length, others.otherClusterCount]).toEqual([Number(!hasHadLeader), 1]);
  expect(others.otherClusterWarning).toContain('two cluster ids');
  node.addresses = [];
  await vi.advanceTimersByTimeAsync(2_000);
  expect(others.otherClusterWarning).toBeUndefined();
  others.stop();
  expect(vi.getTimerCount()).toBe(0);
});
