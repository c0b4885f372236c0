// Three nodes replace their CA while a client writes.

import { afterEach, describe, expect, test } from 'vitest';
import { connect as connectClient } from '../../../src/client/index.js';
import { caOf, issued } from '../../certificates/helpers.js';
import { steadyLeader } from '../../e2e/processes.js';
import { aWhile, waitTimeoutMs, until } from '../../waiting.js';
import { ids, closers, type TlsCluster, startCluster, connectAs } from './tls-cluster.js';

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

const termsOf = ({ servers }: TlsCluster): number[] => servers.map((server) => server.status().term);

describe('a cluster with certificates', () => {
  test('rotates its CA in steps, without a leader change', async () => {
    const [old, next] = [caOf(), caOf()];
    const cluster = await startCluster(old, true, steadyLeader);
    const terms = termsOf(cluster);
    const guests = cluster.ports.map((port) => connectAs(issued(old, 'user/orders'), port));
    await until(() => guests.every(({ text }) => text.startsWith('HTTP/1.1 101 ')), 'upgrades');
    let tls = issued(old, 'user/stock');
    const endpoints = cluster.ports.map((port) => `127.0.0.1:${port}`);
    const client = await connectClient({ endpoints, tls: () => tls, timeoutMs: waitTimeoutMs });
    closers.push(() => client.close());
    const stopping = new AbortController();
    let written = 0;
    const writing = (async (): Promise<void> => {
      for (; !stopping.signal.aborted; await aWhile(10)) await client.put('stock', String(++written));
    })();
    // First both CAs are trusted, then all nodes present certificates of the new one, then the old one is
    // removed.
    cluster.write('ca.crt', old.pem + next.pem);
    for (const server of cluster.servers) server.reload(() => cluster.config);
    for (const id of ids) cluster.give(id, issued(next, `node/${id}`));
    const shown = async (port: number): Promise<string> => {
      const { socket } = connectAs(issued(old, 'user/orders'), port);
      socket.on('error', () => undefined);
      await new Promise((resolve) => socket.once('secureConnect', resolve).once('close', resolve));
      return socket.authorized ? 'old' : 'new';
    };
    for (const port of cluster.ports) await until(async () => (await shown(port)) === 'new', 'a new certificate');
    expect(guests.map(({ isClosed }) => isClosed)).toEqual([false, false, false]);
    tls = issued(next, 'user/stock');
    cluster.write('ca.crt', next.pem);
    await until(() => guests.every(({ isClosed }) => isClosed), 'the end of those with old certificates');
    const late = cluster.ports.map((port) => connectAs(issued(next, 'user/orders'), port));
    await until(() => late.every(({ text }) => text.startsWith('HTTP/1.1 101 ')), 'new ones');
    const before = written;
    await until(() => written > before + 1, 'further writes');
    stopping.abort();
    // No write has failed.
    await writing;
    expect(termsOf(cluster)).toEqual(terms);
  });
});
