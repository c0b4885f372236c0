// examples/gateway, run by its own instructions. KVORUM_TEST_INCREMENTS=10000 runs the failover test at full size.

import { once } from 'node:events';
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { blocksOf, root, withEndpoints } from '../e2e/doc-examples.js';
import {
  cleanUpAll,
  currentLeader,
  onCleanup,
  startCluster,
  startProgram,
  temporaryDirectory,
  untilAllCaughtUp,
  type TestCluster,
} from '../e2e/processes.js';
import { parseEvents, percentEncode } from '../gateway/http/formats.js';
import { freePorts } from '../ports.js';
import { aWhile, until } from '../waiting.js';
import { describeWithProgram } from './programs.js';

const increments = Number(process.env['KVORUM_TEST_INCREMENTS'] || 450);
const kills = Math.max(2, Math.floor(increments / 1_000));
const example = (name: string): string => readFileSync(join(root, 'examples/gateway', name), 'utf8');

type Headers = Record<string, string>;
type Send = (method: string, path: string, headers?: Headers, body?: string | Buffer) => Promise<IncomingMessage>;

afterAll(cleanUpAll);

async function startGateway(nginx: string, endpoints: readonly string[]): Promise<Send> {
  const directory = temporaryDirectory();
  // Under root, nginx's workers run as another user.
  chmodSync(directory, 0o755);
  const [port] = await freePorts(1);
  const config = withEndpoints(example('nginx.conf'), endpoints).replace(':8443', `:${port}`);
  writeFileSync(join(directory, 'nginx.conf'), config);
  const script = (blocksOf(example('README.md'), 'sh')[0] ?? '').replace(/^nginx/m, 'exec nginx');
  const environment = { PATH: `${dirname(nginx)}:${process.env['PATH']}` };
  const running = startProgram('sh', ['-ec', script], { cwd: directory, environment });
  onCleanup(() => running.child.kill('SIGTERM') && running.result);
  let agent: Agent | undefined;
  onCleanup(() => agent?.destroy());
  const send: Send = (method, path, headers = {}, body) =>
    new Promise((resolve, reject) => {
      request({ host: '127.0.0.1', port, agent, method, path, headers }, resolve).on('error', reject).end(body);
    });
  const responds = async (): Promise<boolean> => {
    agent = new Agent({ keepAlive: true, ca: readFileSync(join(directory, 'gateway.crt')) });
    return (await send('GET', '/')).resume().statusCode === 404;
  };
  await until(responds, 'nginx to listen', () => running.stderr());
  return send;
}

/** Repeats a request until its response is definite, as a caller does with a read or an Idempotency-Key. */
async function retried(...[send, ...args]: [Send, ...Parameters<Send>]): Promise<[number, string]> {
  return until(async () => {
    const response = await send(...args);
    const [status = 0, body] = [response.statusCode, await text(response)];
    return [429, 502, 503, 504].includes(status) ? undefined : ([status, body] as [number, string]);
  }, `a definite response to ${args[0]}`);
}

describeWithProgram('nginx', 'nginx in front of three nodes', (nginx) => {
  let nodes: TestCluster;
  let send: Send;

  beforeAll(async () => {
    nodes = await startCluster();
    send = await startGateway(nginx, nodes.cluster.endpoints);
  });

  test('passes on keys, large values and Host unchanged, and hides the other paths', async () => {
    await retried(send, 'PUT', '/v1/kv/a%2F%2Fb', {}, 'two slashes');
    expect((await nodes.client.get('a//b'))?.text()).toBe('two slashes');
    const [key, value] = [Buffer.alloc(4_096, 0xfe), 'v'.repeat(1_048_576)];
    await retried(send, 'PUT', `/v1/kv?key=${percentEncode(key)}`, {}, value);
    expect((await retried(send, 'GET', `/v1/kv?key=${percentEncode(key)}`))[1] === value).toBe(true);
    expect((await retried(send, 'GET', '/v1/whoami', { origin: 'https://other.example' }))[0]).toBe(403);
    for (const path of ['/metrics', '/raft', '/v1/../metrics']) expect((await retried(send, 'GET', path))[0]).toBe(404);
  });

  test('retries a read, and never a write, when a node dies after receiving it', async () => {
    const received: unknown[] = [];
    const dying = createServer(({ method, headers, socket }) => {
      received.push([method, headers.host?.split(':')[0]]);
      socket.destroy();
    });
    await once(dying.listen(0, '127.0.0.1'), 'listening');
    onCleanup(() => dying.close());
    const address = `127.0.0.1:${(dying.address() as AddressInfo).port}`;
    const sendToDying = await startGateway(nginx, [address, address, address]);
    for (const method of ['PUT', 'DELETE', 'POST', 'GET']) {
      // While nginx counts all nodes as down, it sends a request to none.
      const response = await until(async () => {
        received.length = 0;
        const found = await sendToDying(method, '/v1/kv/a.html');
        const body = await text(found);
        return received.length >= (method === 'GET' ? 2 : 1) && { found, body };
      }, `${method} to reach a node`);
      if (method === 'GET') continue;
      expect(received).toEqual([[method, '127.0.0.1']]);
      expect(response.found.headers['content-type']).toBe('application/problem+json');
      expect([response.found.statusCode, JSON.parse(response.body)]).toMatchObject([504, { outcome: 'unknown' }]);
    }
  });

  test('passes a write that was never sent to another node, and stops at the first node that receives it', async () => {
    const received: string[] = [];
    const server = createServer((incoming, response) => {
      void text(incoming).then((body) => {
        received.push(body);
        if (incoming.url === '/v1/kv/dies') incoming.socket.destroy();
        else response.end();
      });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onCleanup(() => server.close());
    const [down, up] = [...(await freePorts(1)), (server.address() as AddressInfo).port].map(
      (port) => `127.0.0.1:${port}`,
    );
    // A new gateway begins with its first node. The write that dies on a reused connection must not be repeated either.
    for (const keys of [['lives', 'dies'], ['dies']]) {
      const sendPastDown = await startGateway(nginx, [down ?? '', up ?? '', up ?? '']);
      for (const key of keys) {
        const response = await sendPastDown('PUT', `/v1/kv/${key}`, {}, 'value');
        expect([response.resume().statusCode, received.splice(0)]).toEqual([key === 'dies' ? 504 : 200, ['value']]);
      }
    }
  });

  test('without any node, a write has the outcome none and an EventSource is asked to reconnect', async () => {
    const sendToNone = await startGateway(
      nginx,
      (await freePorts(3)).map((port) => `127.0.0.1:${port}`),
    );
    for (const method of ['PUT', 'DELETE', 'POST']) {
      const response = await sendToNone(method, '/v1/kv/a');
      expect([response.statusCode, JSON.parse(await text(response))]).toMatchObject([503, { outcome: 'none' }]);
    }
    const response = await sendToNone('GET', '/v1/watch?key=a', { accept: 'text/event-stream' });
    expect([response.statusCode, response.headers['content-type'], await text(response)]).toEqual([
      200,
      'text/event-stream; charset=utf-8',
      'retry: 500\n\n',
    ]);
    expect((await sendToNone('GET', '/v1/watch?key=a')).resume().statusCode).toBe(502);
  });

  test('keeps serving other callers after reads that every node refuses', async () => {
    for (let round = 0; round < 5; round++) {
      const refused = await send('GET', '/v1/kv/a?minRevision=999999999&timeoutMs=1');
      expect(refused.resume().statusCode).toBe(503);
      expect((await send('GET', '/v1/whoami')).resume().statusCode).toBe(200);
    }
  });

  test('idempotent increments add up while leaders are killed, and a watcher sees each once', async () => {
    const { cluster, client } = nodes;
    const seen: number[] = [];
    let [sent, done, connections] = [0, 0, 0];
    const watch = async (): Promise<void> => {
      for (let lastId = '0'; seen.length < increments; await aWhile(10)) {
        const response = await send('GET', '/v1/watch?key=counter', {
          accept: 'text/event-stream',
          'last-event-id': lastId,
        });
        // The watcher also leaves by itself, so that it moves between nodes whichever of them are killed.
        const leaveAt = Math.min(increments, seen.length + increments / 5);
        let rest = '';
        try {
          for await (const part of response.setEncoding('utf8')) {
            for (const { id, data } of parseEvents((rest += part as string))) {
              seen.push(...(data.events ?? []).map(({ value }) => Number(value)));
              lastId = id ?? lastId;
            }
            rest = rest.split('\n\n').at(-1) ?? '';
            if (seen.length >= leaveAt) break;
          }
        } catch {
          // The node was killed.
        }
        if (response.statusCode === 200) connections++;
      }
    };
    let allowed = 0;
    const increment = async (): Promise<void> => {
      const body = JSON.stringify({ success: [{ increment: 'counter' }] });
      while (sent < increments) {
        const number = sent++;
        if (number >= allowed) await until(() => number < allowed, 'the next kill');
        const headers = { 'content-type': 'application/json', 'idempotency-key': `increment-${number}` };
        expect((await retried(send, 'POST', '/v1/txn', headers, body))[0]).toBe(200);
        done++;
      }
    };
    const killLeaders = async (): Promise<void> => {
      const share = increments / kills;
      for (let round = 0; round < kills; round++) {
        const leader = await currentLeader(client);
        allowed = (round + 1) * share;
        await until(() => done >= round * share + share / 4, 'writes in flight');
        await cluster.kill(leader);
        cluster.start(leader);
        await untilAllCaughtUp(cluster, client);
      }
      allowed = Infinity;
    };
    await Promise.all([watch(), killLeaders(), ...Array.from({ length: 32 }, increment)]);
    expect((await client.get('counter'))?.text()).toBe(String(increments));
    expect(seen).toEqual(Array.from({ length: increments }, (_, at) => at + 1));
    expect(connections).toBeGreaterThan(1);
  });
});
