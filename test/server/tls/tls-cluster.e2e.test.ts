// Three nodes with certificates: they bootstrap a cluster, reload certificates while running, and reject
// peers and clients that are no longer trusted.

import { createPublicKey } from 'node:crypto';
import { request } from 'node:http';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, describe, expect, test } from 'vitest';
import { connect as connectClient } from '../../../src/client/index.js';
import { computeKeyFingerprint } from '../../../src/certificates/verify.js';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import { startServer } from '../../../src/embedded/index.js';
import { caOf, issued } from '../../certificates/helpers.js';
import { AbortWait, waitTimeoutMs, until } from '../../waiting.js';
import { ids, closers, startCluster, connectAs } from './tls-cluster.js';

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

describe('a cluster with certificates', () => {
  test('shows an expiring client certificate in its metrics until it is renewed', async () => {
    const ca = caOf();
    const { ports } = await startCluster(ca);
    const isShownTo = async (leftDays: number): Promise<boolean> => {
      const during = { fromMs: Date.now() - 360 * 86_400_000, toMs: Date.now() + leftDays * 86_400_000 };
      const options = { ...issued(ca, 'user/orders', { during }), agent: false, checkServerIdentity: () => undefined };
      const metrics = await new Promise<string>((resolve, reject) => {
        get(`https://127.0.0.1:${ports[0]}/metrics`, options, (response) => resolve(text(response))).on(
          'error',
          reject,
        );
      });
      return metrics.includes('kvorum_client_certificate_left_seconds{user="orders"}');
    };
    expect(await isShownTo(5)).toBe(true);
    await until(async () => !(await isShownTo(365)), 'the series to end');
  });

  test('works with the client library', async () => {
    const ca = caOf();
    const { ports } = await startCluster(ca);
    const endpoints = ports.map((port) => `127.0.0.1:${port}`);
    const own = issued(ca, 'user/orders');
    await using client = await connectClient({ endpoints, tls: own, timeoutMs: waitTimeoutMs });
    await client.put('greeting', 'hello');
    expect((await client.get('greeting'))?.text()).toBe('hello');
    expect((await client.status()).nodes).toHaveLength(3);
    const foreign = issued(caOf(), 'user/orders');
    const tls = { ...foreign, ca: ca.pem + foreign.ca };
    // On a stalled machine the deadline can pass before any node has refused the connection.
    const isRefused = (options: object, reason: string) => async (): Promise<boolean> => {
      const connecting = connectClient({ endpoints, ...options, timeoutMs: 1_000 });
      const error = await connecting.then(
        () => undefined,
        (failure: Error) => failure,
      );
      if (error === undefined) throw new AbortWait('the client was admitted');
      if (!error.message.includes(reason)) throw error;
      return true;
    };
    await until(isRefused({ tls }, 'its CA is not trusted here'), 'the refusal of an unknown CA');
    await until(isRefused({}, 'TLS'), 'the refusal of a client without TLS');
  });

  test('serves its users, and health checks on a separate address', async () => {
    const ca = caOf();
    const { ports, healthPort } = await startCluster(ca);
    const guest = connectAs(issued(ca, 'user/orders'), ports[0] ?? 0);
    await until(() => guest.text.startsWith('HTTP/1.1 101 '), 'the upgrade');
    const statusOf = (path: string): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        const requested = request({ port: healthPort, path }, (response) => {
          response.resume();
          resolve(response.statusCode);
        });
        requested.on('error', reject).end();
      });
    expect(await statusOf('/livez')).toBe(200);
    expect(await statusOf('/health?serializable=true')).toBe(200);
    await until(async () => (await statusOf('/readyz')) === 200, 'readiness');
    expect(await statusOf('/metrics')).toBe(404);
  });

  test('can be migrated from plain text by a rolling restart', async () => {
    const ca = caOf();
    const cluster = await startCluster(ca, false);
    const endpoints = cluster.ports.map((port) => `127.0.0.1:${port}`);
    await using before = await connectClient({ endpoints, timeoutMs: waitTimeoutMs });
    await before.put('greeting', 'hello');
    const restart = async (at: number): Promise<void> => {
      const nodeId = ids[at] ?? expect.unreachable();
      await cluster.servers[at]?.stop();
      const dataDirectory = join(cluster.folder, nodeId);
      const server = await startServer({
        nodeId,
        cluster: cluster.config,
        dataDirectory,
        logLevel: 'silent',
      });
      closers.push(() => server.stop());
    };
    await restart(0);
    await before.put('greeting', 'by those without');
    // The majority switches to TLS.
    await restart(1);
    await using after = await connectClient({
      endpoints,
      tls: issued(ca, 'user/orders'),
      timeoutMs: waitTimeoutMs,
    });
    expect((await after.get('greeting'))?.text()).toBe('by those without');
    await after.put('greeting', 'by those with');
    await restart(2);
    const applied = async (): Promise<boolean> => {
      const { nodes } = await after.status();
      return nodes.every(({ reachable, revision }) => reachable && revision === 3);
    };
    await until(applied, 'all three to have what was written');
  });

  test('fails a denied client immediately, unless it can present another certificate', async () => {
    const ca = caOf();
    const cluster = await startCluster(ca);
    const endpoints = cluster.ports.map((port) => `127.0.0.1:${port}`);
    const own = issued(ca, 'user/orders');
    const renewed = issued(ca, 'user/orders');
    let tls = own;
    await using client = await connectClient({ endpoints, tls: own, timeoutMs: waitTimeoutMs });
    await using other = await connectClient({ endpoints, tls: () => tls, timeoutMs: waitTimeoutMs });
    await client.put('greeting', 'hello');
    const watch = client.watch({ prefix: 'greeting' });
    await watch.started;
    tls = renewed;
    cluster.write('denied', computeKeyFingerprint(createPublicKey(own.key)));
    const denied = {
      code: 'DENIED',
      message: expect.stringMatching(/its key is denied; certificate: /) as string,
    };
    const changes = watch[Symbol.asyncIterator]();
    await expect(changes.next()).rejects.toMatchObject(denied);
    await expect(client.get('greeting')).rejects.toMatchObject(denied);
    await expect(client.put('greeting', 'bye')).rejects.toMatchObject(denied);
    await expect(client.status()).rejects.toMatchObject(denied);
    await expect(connectClient({ endpoints, tls: own, timeoutMs: waitTimeoutMs })).rejects.toMatchObject(denied);
    expect((await other.get('greeting'))?.text()).toBe('hello');
    await other.put('greeting', 'again');
  });

  test('disconnects denied identities, and keeps its certificates when a file is broken', async () => {
    const ca = caOf();
    const cluster = await startCluster(ca);
    const [port = 0] = cluster.ports;
    const [lost, kept] = ['lost', 'kept'].map((name) => connectAs(issued(ca, `user/${name}`), port));
    await until(() => [lost, kept].every((guest) => guest?.text.startsWith('HTTP/1.1 101 ')), 'upgrades');
    cluster.write('denied', 'kvorum://shop/user/lost # left the company\n');
    await until(() => lost?.isClosed, 'the end of one');
    expect(kept?.isClosed).toBe(false);
    cluster.write('node-n1.key', 'no key');
    cluster.write('denied', '');
    const again = connectAs(issued(ca, 'user/lost'), port);
    await until(() => again.isClosed, 'a refusal, by the files before');
    expect(again.text).toMatch('kvorum://shop/user/lost is denied');
  });
});

describe('a node does not start', () => {
  const members = (address: string): object[] => [{ id: 'n1', address }];

  test.each([
    ['0.0.0.0:7401', {}, 'without TLS anyone who reaches it has full access: set up certificates'],
    ['n1.example:7401', {}, 'or pass --insecure'],
    ['127.0.0.1:7401', { name: 'shop', tls: { folder: '/nowhere' } }, 'cannot read /nowhere/ca.crt'],
  ])('at %s with %j', async (address, more, message) => {
    const cluster = parseClusterConfig({ ...more, members: members(address) }, 'test');
    const dataDirectory = join(tmpdir(), 'kvorum-never-made');
    const started = startServer({ nodeId: 'n1', cluster, dataDirectory, logLevel: 'silent' });
    await expect(started).rejects.toThrow(message);
  });

  test('with tls and a missing or invalid name', () => {
    const parse = (more: object) => () => parseClusterConfig({ ...more, members: members('a:1') }, 'file');
    expect(parse({ tls: {} })).toThrow('file: name is missing');
    expect(parse({ name: 'a/b', tls: {} })).toThrow('file: name must be 1 to 64 letters');
    expect(parse({ name: 'a', tls: { clients: 'some' } })).toThrow('must be "required" or "none"');
    expect(parse({ name: 'a', tls: { names: { x: 'n1' } } })).toThrow('must be node/<id> or user/<name>');
    expect(parse({ name: 'a', tls: { file: 'x' } })).toThrow(
      'the fields are folder, ca, cert, key, denied, clients, names',
    );
  });
});
