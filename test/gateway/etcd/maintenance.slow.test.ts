// etcd's Cluster, Maintenance and health services through a follower, in virtual time.

import { afterAll, beforeAll, expect, test } from 'vitest';
import { BackupVerifier } from '../../../src/backup/verifier.js';
import { testCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.js';
import { followerOf } from '../backends.js';
import { EtcdNode, statusOf } from './harness.js';

let cluster: TestCluster;
let node: EtcdNode;
let name: string;

beforeAll(async () => {
  cluster = await testCluster({ seed: 8 });
  name = followerOf(cluster);
  node = new EtcdNode(cluster, name);
});
afterAll(() => cluster.close());

async function idOf(wanted: string | undefined): Promise<bigint | undefined> {
  const { members } = await node.call('Cluster.MemberList', { linearizable: true });
  return members.find((member) => member.name === wanted)?.ID;
}

test('the status names this member and the leader by the ids of the member list', async () => {
  const status = await node.call('Maintenance.Status', {});
  expect(status).toMatchObject({
    version: '3.5.30',
    leader: await idOf(cluster.leader),
    errors: [],
    isLearner: false,
    storageVersion: '3.5.0',
    downgradeInfo: { enabled: false, targetVersion: '' },
  });
  expect(status.header?.member_id).toBe(await idOf(name));
  const { members } = await node.call('Cluster.MemberList', {});
  expect(members.map(({ clientURLs }) => clientURLs)).toEqual(
    Array(3).fill([expect.stringMatching(/^http:\/\/.+:\d+$/)]),
  );
  expect((await node.call('Maintenance.Alarm', {})).alarms).toEqual([]);
});

test('the hash of a revision is the same on every node and at any later time', async () => {
  const revision = await node.put('a', '1');
  const { hash } = await node.call('Maintenance.HashKV', {});
  const latest = await node.put('a', '2');
  const leader = new EtcdNode(cluster, cluster.leader);
  expect(await leader.call('Maintenance.HashKV', { revision })).toMatchObject({
    hash,
    hash_revision: revision,
    compact_revision: -1,
  });
  expect((await node.call('Maintenance.Hash', {})).hash).not.toBe(hash);
  await node.call('KV.Compact', { revision: latest });
  expect((await node.call('Maintenance.HashKV', {})).compact_revision).toBe(latest);
  expect(await statusOf(node.call('Maintenance.HashKV', { revision }))).toMatch(/^11 .*compacted/);
  expect(await statusOf(node.call('Maintenance.HashKV', { revision: latest + 1 }))).toMatch(/^11 .*future/);
});

test('calls that cannot be done exactly name the kvorum command', async () => {
  expect(await statusOf(node.call('Cluster.MemberAdd', {}))).toMatch(/^12 .*kvorum start --join/);
  expect(await statusOf(node.call('Maintenance.Alarm', { action: 'ACTIVATE' }))).toMatch(/^12 /);
});

test('a snapshot is a valid backup with every completed write, in a size that etcdctl accepts', async () => {
  for (const value of ['', 'v', Buffer.alloc(1_500_000, 'x')]) {
    const revision = await new EtcdNode(cluster, cluster.leader).put('saved', value);
    const stream = node.open('Maintenance.Snapshot').send({});
    expect(await stream.ended()).toBe('OK');
    const file = Buffer.concat(stream.responses.map(({ blob }) => blob));
    expect(file.length % 512).toBe(32);
    expect(stream.responses[0]?.version).toBe('3.5.30');
    const verifier = new BackupVerifier();
    await verifier.push(file);
    expect(verifier.end().revision).toBe(revision);
  }
});

test('a snapshot waits for its reader, and a cancelled one frees its slot', async () => {
  // A small backup would end before the reader has to grant more credit.
  await new EtcdNode(cluster, cluster.leader).put('large', Buffer.alloc(1_500_000, 'x'));
  const open = async () => {
    const stream = node.open('Maintenance.Snapshot');
    stream.setWritable(false);
    await stream.send({}).take(1);
    return stream;
  };
  for (let round = 0; round < 2; round++) {
    const streams = [await open(), await open()];
    expect(await node.open('Maintenance.Snapshot').send({}).ended()).toBe('8 etcdserver: too many requests');
    for (const stream of streams) {
      expect(stream.responses).toEqual([]);
      stream.cancel();
      await stream.ended();
    }
  }
});

test('a follower has the leader move leadership and remove a member', async () => {
  const former = cluster.leader;
  expect(await statusOf(node.call('Maintenance.MoveLeader', { targetID: 5n }))).toBe(
    '9 etcdserver: bad leader transferee',
  );
  await node.call('Maintenance.MoveLeader', { targetID: await idOf(name) });
  expect(cluster.leader).toBe(name);
  const ID = await idOf(former);
  expect(await statusOf(node.call('Cluster.MemberPromote', { ID }))).toBe(
    '9 etcdserver: can only promote a learner member',
  );
  expect((await node.call('Cluster.MemberRemove', { ID })).members).toHaveLength(2);
  expect(await statusOf(node.call('Cluster.MemberRemove', { ID }))).toBe('5 etcdserver: member not found');
});

test('health follows the quorum', async () => {
  expect((await node.call('Health.Check', {})).status).toBe('SERVING');
  const watch = node.open('Health.Watch').send({});
  expect(await watch.take(1)).toEqual([{ status: 'SERVING' }]);
  const { members } = await node.call('Cluster.MemberList', {});
  cluster.crash(members.find((member) => member.name !== name)?.name ?? '');
  expect(await watch.take(1)).toEqual([{ status: 'NOT_SERVING' }]);
  watch.cancel();
  expect(await node.open('Maintenance.Snapshot').send({}).ended()).toBe('14 etcdserver: request timed out');
});
