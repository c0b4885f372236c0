// `kvorum import --from-etcd` against a real etcd that requires TLS, a client certificate and a password.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { json } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importFromEtcd } from '../../../src/cli/etcd/import.js';
import { EtcdSource } from '../../../src/cli/etcd/source.js';
import type { KvorumClient } from '../../../src/client/index.js';
import { root } from '../../e2e/doc-examples.js';
import {
  cleanUpAll,
  connectTo,
  onCleanup,
  runCommand,
  startSingleNode,
  temporaryDirectory,
} from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { MixedCluster } from '../../upgrade/cluster.js';
import { until, waitTimeoutMs } from '../../waiting.js';
import { describeWithProgram } from '../programs.js';

const base64 = (data: string | Uint8Array): string => Buffer.from(data).toString('base64');
const binaryKey = Uint8Array.of(0xff, 0, 0xfe);
const large = Buffer.alloc(1_200_000, 'x');

describeWithProgram('etcd', 'an import from etcd', (program) => {
  let files: Record<'ca' | 'cert' | 'key', string>;
  let endpoint: string;
  let unused: string;
  let target: MixedCluster;
  let kv: KvorumClient;
  let revision: number;

  /** Calls etcd's JSON gateway and returns the revision of the response. */
  async function etcd(path: string, body: object): Promise<number> {
    const tls = Object.fromEntries(Object.entries(files).map(([name, file]) => [name, readFileSync(file)]));
    const call = request(`https://${endpoint}/v3/${path}`, { method: 'POST', agent: false, ...tls });
    const [response] = await once(call.end(JSON.stringify(body)), 'response');
    const result = (await json(response)) as { header?: { revision?: string } };
    expect(result).toHaveProperty('header');
    return Number(result.header?.revision);
  }

  function runImport(...more: string[]) {
    const tls = ['--etcd-ca', files.ca, '--etcd-cert', files.cert, '--etcd-key', files.key];
    const endpoints = more.includes('--endpoints') ? [] : ['--endpoints', target.endpoints.join()];
    const to = [...endpoints, '--timeout', `${waitTimeoutMs}ms`];
    return runCommand(['import', '--from-etcd', `${unused},${endpoint}`, ...tls, ...to, ...more]);
  }

  beforeAll(async () => {
    const [port, peerPort, unusedPort, targetPort = 0] = await freePorts(4);
    [endpoint, unused] = [`127.0.0.1:${port}`, `127.0.0.1:${unusedPort}`];
    target = new MixedCluster([targetPort]);
    target.start('n1', root);
    const cwd = temporaryDirectory();
    expect((await runCommand(['cert', 'init', 'source'], { cwd })).code).toBe(0);
    expect((await runCommand(['cert', 'node', 'n1', '--host', '127.0.0.1'], { cwd })).stderr).not.toContain('error');
    const pathOf = (name: string): string => join(cwd, 'certs', name);
    files = { ca: pathOf('ca.crt'), cert: pathOf('node-n1.crt'), key: pathOf('node-n1.key') };
    const peer = `http://127.0.0.1:${peerPort}`;
    const flags = {
      'data-dir': join(cwd, 'etcd'),
      'listen-client-urls': `https://${endpoint}`,
      'advertise-client-urls': `https://${endpoint}`,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': `default=${peer}`,
      'cert-file': files.cert,
      'key-file': files.key,
      'trusted-ca-file': files.ca,
      'client-cert-auth': true,
      'bcrypt-cost': 4,
      'max-request-bytes': 4_000_000,
    };
    const child = spawn(
      program,
      Object.entries(flags).map(([name, value]) => `--${name}=${value}`),
      { stdio: 'ignore' },
    );
    onCleanup(async () => {
      child.kill('SIGKILL');
      if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
    });
    await until(() => etcd('kv/put', { key: base64(binaryKey) }), 'etcd to respond');
    const puts = Array.from({ length: 100 }, (_, i) => ({
      request_put: { key: base64(`k/${i}`), value: base64(`${i}`) },
    }));
    await etcd('kv/txn', { success: puts });
    await etcd('kv/put', { key: base64('large'), value: base64(large) });
    await etcd('lease/grant', { ID: '9223372036854775000', TTL: 3_600 });
    await etcd('kv/put', { key: base64('cart'), lease: '9223372036854775000' });
    // As numbers, the two IDs are equal.
    await etcd('lease/grant', { ID: '9223372036854775001', TTL: 599 });
    revision = await etcd('kv/put', { key: base64('registration'), lease: '9223372036854775001' });
    kv = await connectTo(target.endpoints);
  });
  afterAll(cleanUpAll);

  test('a dry run prints the keys, and neither writes nor raises the revision', async () => {
    const before = await kv.countWithRevision();
    const { code, stdout, stderr } = await runImport('--dry-run');
    expect(code, stderr).toBe(0);
    expect(stdout).toContain('k/99\t99\n');
    expect(stderr).toContain('would import 103 keys');
    expect(await kv.countWithRevision()).toEqual(before);
  });

  test('copies the keys through the first endpoint that responds, above the revision of etcd', async () => {
    const { code, stdout, stderr } = await runImport('--json');
    expect([code, stderr]).toEqual([0, '']);
    expect(JSON.parse(stdout)).toMatchObject({ written: 103, leased: 1, revision });
    expect(await kv.count()).toBe(103);
    expect((await kv.getTtl('cart'))?.remainingMs).toBeGreaterThan(3_000_000);
    expect((await kv.get('k/99'))?.text()).toBe('99');
    expect(large.equals((await kv.get('large'))?.value ?? binaryKey)).toBe(true);
    expect((await kv.get(binaryKey))?.modRevision).toBeGreaterThan(revision);
    await expect(kv.changesSince(revision)).rejects.toMatchObject({ code: 'COMPACTED' });
  });

  test('keeps the history on request or beside other keys, and a rerun discards no later history', async () => {
    const { client, cluster } = await startSingleNode();
    const run = async (...flags: string[]): Promise<string> =>
      (await runImport('--json', '--prefix', 'k/', '--endpoints', cluster.endpoints.join(), ...flags)).stderr;
    expect(await run('--keep-history')).toBe('');
    const later = await client.put('own', '1');
    expect(await run()).toContain('holds more than the copy');
    await client.changesSince(revision);
    expect(await run('--compact')).toBe('');
    await expect(client.changesSince(revision)).rejects.toMatchObject({ code: 'COMPACTED' });
    await client.delete('own');
    expect(await run()).toBe('');
    expect((await client.changesSince(later.revision - 1)).events).toHaveLength(2);
  });

  test('fails if etcd is written meanwhile, unless forced, and then copies the first revision', async () => {
    const common = { timeoutMs: waitTimeoutMs, signal: new AbortController().signal };
    const source = new EtcdSource({ endpoints: endpoint, ...files, ...common });
    onCleanup(() => source.close());
    const range = source.range.bind(source);
    let writes = 0;
    source.range = async (query) => {
      const response = await range(query);
      await etcd('kv/put', { key: base64('moving'), value: base64(`${++writes}`) });
      return response;
    };
    const run = (force: boolean) =>
      importFromEtcd(kv, source, { ...common, writeCondition: 'all', json: true, force, history: 'keep' });
    await expect(run(false)).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('--force'),
    });
    const before = writes;
    await run(true);
    expect((await kv.get('moving'))?.text()).toBe(`${before}`);
  });

  /** Imports a prefix in this process, and calls `meanwhile` after each response of etcd. */
  async function importPrefix(prefix: string, meanwhile: (call: number) => unknown, from = endpoint): Promise<void> {
    const common = { timeoutMs: waitTimeoutMs, signal: new AbortController().signal };
    const source = new EtcdSource({ endpoints: from, ...files, ...common });
    const range = source.range.bind(source);
    let calls = 0;
    source.range = async (query) => {
      const response = await range(query);
      await meanwhile(++calls);
      return response;
    };
    try {
      await importFromEtcd(kv, source, {
        ...common,
        prefix,
        writeCondition: 'all',
        json: true,
        force: false,
        history: 'keep',
      });
    } finally {
      source.close();
    }
  }

  const put = (key: string, more = {}): Promise<number> => etcd('kv/put', { key: base64(key), ...more });
  const remove = (key: string, end = ''): Promise<number> =>
    etcd('kv/deleterange', { key: base64(key), range_end: base64(end) });

  test('ignores keys outside the prefix and leases that end, and raises the revision past them', async () => {
    await put('app/a');
    await etcd('lease/grant', { ID: 7, TTL: 500 });
    await put('app/leased', { lease: 7 });
    let latest = 0;
    await importPrefix('app/', async (call) => {
      if (call === 2) await etcd('lease/revoke', { ID: 7 });
      if (call === 3) latest = await put('app0');
    });
    expect(await kv.count({ prefix: 'app' })).toBe(1);
    expect((await kv.countWithRevision({})).revision).toBeGreaterThan(latest);
    await remove('app0');
  });

  test('fails if a copied key gets a lease or is deleted meanwhile', async () => {
    for (const change of [() => put('app/a', { lease: '9223372036854775000' }), () => remove('app/a')]) {
      await put('app/a');
      await expect(importPrefix('app/', (call) => call === 1 && change())).rejects.toMatchObject({ code: 'CONFLICT' });
    }
  });

  test('fails if a long lease is revoked meanwhile', async () => {
    await etcd('lease/grant', { ID: 8, TTL: 3_600 });
    await put('app/a', { lease: 8 });
    const revoke = (call: number): unknown => call === 3 && etcd('lease/revoke', { ID: 8 });
    await expect(importPrefix('app/', revoke)).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  test('overwrites a key of the cluster only on request', async () => {
    await kv.put('k/1', 'later');
    expect((await runImport('--prefix', 'k/', '--keep-history')).code).toBe(4);
    expect((await kv.get('k/1'))?.text()).toBe('later');
    expect((await runImport('--prefix', 'k/', '--keep-history', '--overwrite')).code).toBe(0);
    expect((await kv.get('k/1'))?.text()).toBe('1');
  });

  test('goes on when its only endpoint loses connections', async () => {
    const sockets = new Set<Socket>();
    let refusals = 0;
    const proxy = createServer((socket) => {
      if (refusals-- > 0) return void socket.destroy();
      sockets.add(socket);
      pipeline(socket, connect(Number(endpoint.split(':')[1]), '127.0.0.1'), socket, () => undefined);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    onCleanup(() => proxy.close());
    await kv.delete({ prefix: 'k/' });
    const disconnect = (call: number): void => {
      if (call !== 2 && call !== 4) return;
      refusals = 1;
      for (const socket of sockets) socket.destroy();
    };
    await importPrefix('k/', disconnect, `127.0.0.1:${(proxy.address() as AddressInfo).port}`);
    expect([sockets.size, await kv.count({ prefix: 'k/' })]).toEqual([3, 100]);
  });

  test('lists all keys that are too large, and writes nothing', async () => {
    await put('big/a');
    await put(`big/${'k'.repeat(5_000)}`);
    await put('big/value', { value: base64(Buffer.alloc(1_600_000)) });
    const before = await kv.countWithRevision({});
    const { code, stderr } = await runImport('--prefix', 'big/');
    expect(code).not.toBe(0);
    expect(stderr).toMatch(/big\/k+\.\.\.: the key has 5004 bytes.*big\/value: the value has 1600000 bytes.*2 keys/s);
    expect(await kv.countWithRevision({})).toEqual(before);
    await remove('big/', 'big0');
  });

  test('logs in with a user and a password', async () => {
    await etcd('auth/user/add', { name: 'root', password: 'se:cret' });
    await etcd('auth/role/add', { name: 'root' });
    await etcd('auth/user/grant', { user: 'root', role: 'root' });
    await etcd('auth/enable', {});
    const refused = await runImport('--etcd-user', 'root', '--etcd-password', 'wrong');
    expect(refused.code).not.toBe(0);
    expect(refused.stderr).toContain('authentication failed');
    expect((await runImport('--etcd-user', 'root:se:cret', '--overwrite', '--keep-history')).stdout).toContain(
      'wrote 1 key, 103 already had the same value, 1 skipped',
    );
  });
});
