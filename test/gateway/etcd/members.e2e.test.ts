// What etcd's tools see of a cluster whose nodes have different `etcd` settings: the member list, and the metrics.

import { afterAll, beforeAll, expect, test } from 'vitest';
import { parseClusterConfig, startServer, type RunningServer } from '../../../src/embedded/index.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { GrpcClient } from '../../e2e/grpc-client.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../../e2e/processes.js';

const quotaBytes = 64 * 1_048_576;
let servers: RunningServer[];
let etcdAddress: string;

beforeAll(async () => {
  const addresses = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
  etcdAddress = addresses.pop()!;
  const members = addresses.map((address, at) => ({ id: `n${at + 1}`, address }));
  const settings = [
    { etcd: { listen: etcdAddress, metrics: true }, store: { quotaBytes } },
    { etcd: { advertise: 'outside.example:32379', metrics: true } },
    {},
  ];
  servers = await Promise.all(
    settings.map(async (own, at) => {
      const cluster = parseClusterConfig({ members, wal: { segmentBytes: 1_048_576 }, ...own }, 'test');
      const dataDirectory = temporaryDirectory();
      const server = await startServer({ nodeId: `n${at + 1}`, cluster, dataDirectory, logLevel: 'error' });
      onCleanup(() => server.stop());
      return server;
    }),
  );
  await until(() => servers.every((server) => server.status().leaderId !== undefined), 'a leader');
});
afterAll(cleanUpAll);

const scrape = async (at: number): Promise<string> => (await fetch(`http://${servers[at]!.address}/metrics`)).text();

async function valueOf(at: number, series: string): Promise<number> {
  const line = (await scrape(at)).split('\n').find((one) => one.startsWith(`${series} `));
  return Number(line?.slice(series.length));
}

async function untilListed(address: string): Promise<void> {
  const client = new GrpcClient(address);
  const expected = [etcdAddress, 'outside.example:32379', servers[2]!.address].map((one) => `http://${one}`).join();
  const listUrls = async () =>
    (await client.call('Cluster.MemberList', {})).members.map((one) => one.clientURLs).join();
  await until(async () => (await listUrls()) === expected, `the member list of ${address}`, listUrls);
}

test('every node lists the address that each member has for etcd clients', async () => {
  for (const { address } of servers) await untilListed(address);
});

test("etcd's metrics are opt-in, and have the labels of etcd 3.5.30", async () => {
  const client = new GrpcClient(etcdAddress);
  await client.call('KV.Put', { key: 'a' });
  await expect(client.call('KV.Range', { key: 'a', revision: 99 })).rejects.toMatchObject({ code: 11 });
  await fetch(`http://${etcdAddress}/v3/kv/put`, { method: 'POST', body: '{"key": "YQ=="}' });
  const { stream } = client.open('Watch.Watch', { create_request: { key: 'a' } });
  stream.once('data', () => stream.cancel());
  const labels = (service: string, method: string, type = 'unary'): string =>
    `grpc_method="${method}",grpc_service="etcdserverpb.${service}",grpc_type="${type}"`;
  const expected = {
    [`grpc_server_handled_total{grpc_code="OK",${labels('KV', 'Put')}}`]: 2,
    [`grpc_server_handled_total{grpc_code="OutOfRange",${labels('KV', 'Range')}}`]: 1,
    [`grpc_server_handled_total{grpc_code="Canceled",${labels('Watch', 'Watch', 'bidi_stream')}}`]: 1,
    [`grpc_server_handling_seconds_count{${labels('KV', 'Put')}}`]: 2,
    etcd_server_has_leader: 1,
    etcd_server_quota_backend_bytes: quotaBytes,
  };
  for (const [series, value] of Object.entries(expected))
    await until(
      async () => (await valueOf(0, series)) === value,
      series,
      () => scrape(0),
    );
  const positive = [
    'etcd_server_leader_changes_seen_total',
    'etcd_mvcc_db_total_size_in_bytes',
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'etcd_disk_wal_fsync_duration_seconds_count',
  ];
  for (const series of positive) await until(async () => (await valueOf(0, series)) > 0, series);
  expect(await valueOf(0, 'etcd_server_proposals_failed_total')).toBeGreaterThanOrEqual(0);
  expect(await scrape(1)).not.toMatch(/^etcd_server_quota_backend_bytes/m);
  expect(await scrape(2)).not.toMatch(/etcd_|grpc_/);
});

test('a member that is down keeps its address in the list, and counts in the failures to send', async () => {
  const client = new GrpcClient(etcdAddress);
  const { members } = await client.call('Cluster.MemberList', {});
  const to = `{To="${members[1]!.ID.toString(16)}"}`;
  const roundTrips = `etcd_network_peer_round_trip_time_seconds_count${to}`;
  await until(async () => (await valueOf(0, roundTrips)) > 0, roundTrips);
  await servers[1]!.stop();
  await untilListed(etcdAddress);
  // Only a leader sends messages to every member.
  const failures = `etcd_network_peer_sent_failures_total${to}`;
  await until(async () => {
    if (servers[0]!.status().role !== 'leader')
      await client.call('Maintenance.MoveLeader', { targetID: members[0]!.ID });
    return servers[0]!.status().role === 'leader';
  }, 'n1 to lead');
  const before = await valueOf(0, failures);
  await until(async () => (await valueOf(0, failures)) > before, failures);
});
