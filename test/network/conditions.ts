// The network conditions under which the workload runs.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import type { KvorumClient } from '../../src/client/index.js';
import { aWhile } from '../waiting.js';
import { gatewayApis, openConnection } from './apis.js';
import { addressOf, type Cluster } from './cluster.js';
import { hosts as allHosts, nodeIds, type Host, type Hosts, type NodeId } from './hosts.js';
import { leaseTtlMs, type Watcher, type Workload } from './workload.js';

export interface TestBed {
  readonly hosts: Hosts;
  readonly cluster: Cluster;
  readonly workload: Workload;
  readonly leader: NodeId;
  readonly follower: NodeId;
}

export interface Condition {
  /** Runs before any connection is opened. */
  prepare?(hosts: Hosts): Promise<void>;
  /** Resolves when the fault is over. */
  run(bed: TestBed): Promise<void>;
  /** The holders cannot reach a quorum for longer than their TTL. */
  readonly expiresLeases?: boolean;
  /** Whether the watcher may get an error, and resume elsewhere. By default, none may. */
  mayEndWatch?(watcher: Watcher, bed: TestBed): boolean;
}

/** Long enough for a lease to expire, even if an election extends it. */
const faultMs = leaseTtlMs + 7_000;
const largeValue = randomBytes(500_000).toString('hex');

async function dropPackets(
  { hosts, workload }: TestBed,
  one: readonly Host[],
  other: readonly Host[],
  percent?: number,
): Promise<void> {
  await hosts.dropPackets(one, other, percent);
  await aWhile(faultMs);
  await workload.checkWriters();
  await hosts.stopDroppingPackets();
}

async function interruptClients({ hosts, cluster, workload }: TestBed): Promise<void> {
  await workload.addPythonWatchers();
  await hosts.dropPackets(['app'], nodeIds);
  await Promise.all([aWhile(60_000), aWhile(15_000).then(() => cluster.putFromInside('busy/outage'))]);
  await hosts.stopDroppingPackets();
}

/** Large transfers have their own clients, because all requests of one connection wait behind them. */
async function transferSlowly({ hosts, cluster, leader }: TestBed): Promise<void> {
  const [reader, writer] = [await cluster.connect(), await cluster.connect()];
  await Promise.all(Array.from({ length: 300 }, (_, index) => writer.put(`orders/${index}`, randomBytes(4_000))));
  const watch = reader.watch({ prefix: 'large/' });
  await watch.started;
  // A full link can stall a connection for seconds. A transfer restarts then, so it fails if that keeps happening.
  for (const [name, client] of Object.entries({ reader, writer }))
    client.on('disconnected', ({ id, reason }) => console.log(`the ${name} lost ${id} (leader: ${leader}): ${reason}`));

  await hosts.limitRate('app', 1_500);
  const [orders] = await Promise.all([reader.range({ prefix: 'orders/' }).all(), writer.put('native', largeValue)]);
  assert.equal(orders.length, 300);
  for (const api of gatewayApis) await openConnection(api, addressOf(leader), cluster.user).put('gateway', largeValue);

  // The upload takes at least 20 s, and so does the watcher's download.
  await hosts.limitRate('app', 400);
  await writer.put('large/1', largeValue);
  for await (const { events } of watch) {
    assert(events[0]?.entry?.text() === largeValue, 'the watcher got another value');
    break;
  }
  await hosts.limitRate('app', Infinity);
}

/** Writes up to 20 Mbit/s. */
async function importFor(client: KvorumClient, durationMs: number): Promise<void> {
  for (const endMs = performance.now() + durationMs; performance.now() < endMs;)
    await Promise.all([client.put('import', largeValue), aWhile(400)]);
}

async function importBehindSlowLink({ hosts, cluster, workload, leader, follower }: TestBed): Promise<void> {
  const importer = await cluster.connect();
  const pinned = { user: cluster.user, firstNode: follower, isPinned: true, hasNoTimeout: true };
  for (const api of gatewayApis) await workload.addHolder({ ...pinned, api });
  // The kernel's send buffer grows while the link is fast, and renewals then wait behind all of it.
  await importFor(importer, 2_000);
  await hosts.limitRate(follower, 6_000);
  await importFor(importer, 5_000);
  // This user has no session on the follower yet.
  await workload.addHolder({ ...pinned, api: 'etcd gRPC', user: cluster.otherUser }, leaseTtlMs, leader);
  await importFor(importer, 30_000);
  await hosts.limitRate(follower, Infinity);
}

/** The longest come first, because they start in this order. */
export const conditions: Readonly<Record<string, Condition>> = {
  outage: { run: interruptClients, expiresLeases: true },
  'slow-client': { run: transferSlowly },
  firewall: {
    prepare: (hosts) => hosts.addFirewall(40),
    run: ({ workload }) => workload.addPythonWatchers().then(() => aWhile(45_000)),
  },
  'slow-follower': {
    run: importBehindSlowLink,
    mayEndWatch: ({ firstNode }, { follower }) => firstNode === follower,
  },
  'vanished-leader': {
    run: (bed) => dropPackets(bed, [bed.leader], allHosts),
    mayEndWatch: ({ firstNode }, { leader }) => firstNode === leader,
  },
  'unreachable-leader': { run: (bed) => dropPackets(bed, ['app'], [bed.leader]) },
  'cut-off-follower': {
    async run(bed) {
      const { cluster, workload, follower } = bed;
      // Like etcd's Go client, this holder stays until the node ends its stream. It renews once before the cut.
      await workload.addHolder(
        { api: 'etcd gRPC', user: cluster.user, firstNode: follower, hasNoTimeout: true },
        10_000,
      );
      await aWhile(4_000);
      await dropPackets(bed, [follower], nodeIds);
    },
    mayEndWatch: ({ firstNode }, { follower }) => firstNode === follower,
  },
  'packet-loss': { run: (bed) => dropPackets(bed, allHosts, allHosts, 5), mayEndWatch: () => true },
};
