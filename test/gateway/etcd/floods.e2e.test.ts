// Floods of bad gRPC input at the leader of a real cluster: it keeps serving, in bounded memory and in the same term.
// KVORUM_TEST_FLOOD_ROUNDS repeats each flood, under the default election timeouts. Without it they are long, so that
// a stalled machine causes no election.

import { readFileSync } from 'node:fs';
import { connect, constants, type ClientHttp2Session, type ClientHttp2Stream } from 'node:http2';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { mebibyte } from '../../../src/base/settings.js';
import { encodeFrame, framePrefix } from '../../../src/gateway/etcd/grpc/framing.js';
import { until } from '../../waiting.js';
import { cleanUpAll, currentLeader, startCluster, steadyLeader, type TestCluster } from '../../e2e/processes.js';

const longRounds = process.env['KVORUM_TEST_FLOOD_ROUNDS'];
const bufferedBytesMax = 32 * mebibyte;
/** Well below what a flood would take if the node kept it. Garbage that is not collected yet counts too. */
const growthBytesMax = 300 * mebibyte;
const large = Buffer.alloc(1_000_000, 'x');

let kvorum: TestCluster;
let leader: { readonly address: string; readonly pid: number };

beforeAll(async () => {
  kvorum = await startCluster({
    ...(longRounds === undefined && steadyLeader),
    limits: { bufferedBytesMax },
  });
  const id = await currentLeader(kvorum.client);
  const address = kvorum.cluster.nodes.find((node) => node.id === id)?.address ?? '';
  leader = { address, pid: kvorum.cluster.pid(id) ?? 0 };
  await kvorum.client.put('large', large);
});
afterAll(cleanUpAll);

function memoryBytes(field: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${leader.pid}/status`, 'utf8');
  return 1_024 * Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(status)?.[1]);
}

async function termsOfNodes(): Promise<unknown[]> {
  const everyNode = async () => {
    const { nodes } = await kvorum.client.status();
    const terms = nodes.map((node) => node.reachable && node.term);
    // A node that started late may not have heard from the first leader yet.
    return terms.every((term) => term !== false && term === terms[0]) && terms;
  };
  return until(everyNode, 'the same term on every node');
}

function open(session: ClientHttp2Session, method: string): ClientHttp2Stream {
  const headers = {
    ':method': 'POST',
    ':path': `/etcdserverpb.${method}`,
    'content-type': 'application/grpc',
  };
  return session.request(headers).on('error', () => undefined);
}

const closed = (stream: ClientHttp2Stream): Promise<unknown> => new Promise((resolve) => stream.once('close', resolve));
const times = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, at) => make(at));

const floods: Record<string, (session: ClientHttp2Session) => Promise<unknown>> = {
  'malformed and oversized messages': (session) => {
    const bodies = [Buffer.from('00000000020aff', 'hex'), framePrefix(2 ** 32 - 1), Buffer.from('ff', 'hex')];
    return Promise.all(
      times(900, (at) =>
        closed(
          open(session, 'KV/Put')
            .resume()
            .end(bodies[at % bodies.length]),
        ),
      ),
    );
  },
  'cancelled calls': (session) => {
    const request = encodeFrame('PutRequest', { key: 'cancelled', prev_kv: true });
    const streams = times(2_000, () => open(session, 'KV/Put').resume());
    for (const stream of streams) stream.end(request, () => stream.close(constants.NGHTTP2_CANCEL));
    return Promise.all(streams.map(closed));
  },
  'large responses that are never read': async (session) => {
    const request = encodeFrame('RangeRequest', { key: 'large' });
    const streams = times(2_000, () => open(session, 'KV/Range').end(request));
    const countStarted = (): number => streams.filter(({ readableLength }) => readableLength > 0).length;
    await until(() => countStarted() > 0, 'the first response');
    const body = JSON.stringify({ key: btoa('large') });
    const read = async (): Promise<string> =>
      (await fetch(`http://${leader.address}/v3/kv/range`, { method: 'POST', body })).text();
    await until(async () => (await read()).length > large.length, 'a large response for another client');
    expect(countStarted() * large.length).toBeLessThan(bufferedBytesMax);
    expect(session.destroyed).toBe(false);
  },
  'watches that are never read': async (session) => {
    const request = encodeFrame('WatchRequest', { create_request: { key: 'large', start_revision: 1 } });
    const streams = times(1_000, () => open(session, 'Watch/Watch'));
    for (const stream of streams) stream.write(request);
    // The watchers share the value's bytes, so the node may have room for all of them.
    const hasStalled = (): boolean => streams.every(({ readableLength }) => readableLength > 1_000);
    await until(() => session.destroyed || hasStalled(), 'the event to reach every watch, or the connection to close');
  },
  'watches with huge bounds': async (session) => {
    const request = encodeFrame('WatchRequest', {
      create_request: { key: 'w', range_end: large.toString() },
    });
    const stream = open(session, 'Watch/Watch');
    for (let count = 0; count < 400; count++) {
      stream.write(request);
      await new Promise((resolve) => stream.once('data', resolve));
    }
  },
};

test.runIf(process.platform === 'linux').each(Object.entries(floods))('a flood of %s', async (_name, flood) => {
  const [terms, residentBytes] = [await termsOfNodes(), memoryBytes('VmRSS')];
  for (let round = 0; round < Number(longRounds ?? 1); round++) {
    // With its default of 10 MB, Node's client stops reading before the streams have filled their windows.
    const session = connect(`http://${leader.address}`, { maxSessionMemory: 1_000 }).on('error', () => undefined);
    await flood(session).finally(() => session.destroy());
    const response = await fetch(`http://${leader.address}/v3/kv/put`, {
      method: 'POST',
      body: '{"key":"YQ=="}',
    });
    expect(response.status, await response.text()).toBe(200);
  }
  expect(memoryBytes('VmHWM') - residentBytes).toBeLessThan(growthBytesMax);
  expect(await termsOfNodes()).toEqual(terms);
});
