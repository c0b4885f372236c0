// What a node does about another cluster at a member's address. Time is virtual.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { compareLineage, describeLineage, mustStopForRestoredCluster } from '../../../src/server/cluster/lineage.js';
import { OtherClusterDetector } from '../../../src/server/cluster/other-clusters.js';
import { readSuccessorAddresses, saveSuccessorAddresses } from '../../../src/server/cluster/superseded-record.js';
import { systemTimers } from '../../../src/server/platform.js';
import { temporaryDisk } from '../temporary-disk.js';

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
])('lineage %# is recognized as different', (page, relation) => {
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
function setUp(
  page: string | undefined,
  saved = { addresses: [] as readonly string[], isDiskFull: false },
  ignoresRestoredCluster = false,
) {
  const node = {
    page,
    hasHadLeader: false,
    addresses: ['silent', 'a'],
    connected: [] as string[],
    failures: [] as Error[],
  };
  const others = new OtherClusterDetector({
    timers: systemTimers,
    report: () => undefined,
    ignoresRestoredCluster,
    connectedAddresses: () => node.connected,
    loadSuccessorAddresses: () => saved.addresses,
    saveSuccessorAddresses: (addresses) => {
      if (saved.isDiskFull) throw new Error('ENOSPC');
      saved.addresses = addresses;
    },
    fetchPage: (address) => (address === 'a' ? Promise.resolve(node.page) : new Promise(() => undefined)),
    lineage: () => own,
    unconnectedAddresses: () => node.addresses,
    hasHadLeader: () => node.hasHadLeader,
    fail: (error) => void node.failures.push(error),
  });
  return { node, others, saved };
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

async function start(others: OtherClusterDetector): Promise<void> {
  await Promise.all([others.checkBeforeStart(1_000), vi.advanceTimersByTimeAsync(1_000)]);
  others.start();
}

test('a later start is refused while the restored cluster is down, unless it has the flag', async () => {
  const { others, saved } = setUp(successor);
  await expect(start(others)).rejects.toThrow('runs at the member address a');
  await start(setUp(undefined, saved, true).others);
  await vi.advanceTimersByTimeAsync(10_000);
  await expect(start(setUp(undefined, saved).others)).rejects.toMatchObject({
    message: expect.stringMatching(/found earlier at the member address a.*superseded\.json/) as string,
    details: { isSuperseded: true },
  });
});

test('a serving node remembers a restored cluster until its own member is back at the address', async () => {
  const { node, others, saved } = setUp(undefined);
  await start(others);
  Object.assign(node, { page: successor, hasHadLeader: true });
  saved.isDiskFull = true;
  await vi.advanceTimersByTimeAsync(2_000);
  node.page = undefined;
  saved.isDiskFull = false;
  await vi.advanceTimersByTimeAsync(10_000);
  expect([saved.addresses, others.supersededWarning]).toEqual([['a'], expect.stringContaining('refuse to restart')]);
  node.connected = ['a'];
  await vi.advanceTimersByTimeAsync(2_000);
  expect([saved.addresses, others.supersededWarning, node.failures]).toEqual([[], undefined, []]);
});

test('an unrelated cluster is not remembered', async () => {
  const { others, saved } = setUp(describeLineage({ clusterId: 'unrelated' }));
  await start(others);
  expect([others.otherClusterCount, saved.addresses]).toEqual([1, []]);
});

test('the record applies only to its own cluster, and also if the disk was too full to write it', () => {
  const { disk } = temporaryDisk();
  saveSuccessorAddresses(disk, 'own', ['a']);
  expect(['own', 'new'].map((clusterId) => readSuccessorAddresses(disk, clusterId))).toEqual([['a'], []]);
  saveSuccessorAddresses(disk, 'own', []);
  expect(readSuccessorAddresses(disk, 'own')).toEqual([]);
  vi.spyOn(disk, 'renameSync').mockImplementation(() => {
    throw new Error('ENOSPC');
  });
  expect(() => saveSuccessorAddresses(disk, 'own', ['a'])).toThrow('ENOSPC');
  expect(readSuccessorAddresses(disk, 'own')).toHaveLength(1);
});
