// `kvorum import --from-etcd` against a real etcd that requires TLS, a client certificate and a password.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importFromEtcd } from '../../../src/cli/etcd/import.js';
import { EtcdSource } from '../../../src/cli/etcd/source.js';
import type { KvorumClient } from '../../../src/client/index.js';
import { root } from '../../e2e/doc-examples.js';
import { cleanUpAll, connectTo, onCleanup, runCommand, temporaryDirectory } from '../../e2e/processes.js';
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
    const to = ['--endpoints', target.endpoints.join(), '--timeout', `${waitTimeoutMs}ms`];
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
    revision = await etcd('kv/put', { key: base64('leased'), lease: '9223372036854775000' });
    kv = await connectTo(target.endpoints);
  });
  afterAll(cleanUpAll);

  test('copies the keys without a lease through the first endpoint that responds, above the revision of etcd', async () => {
    const { code, stdout, stderr } = await runImport('--json');
    expect([code, stderr]).toEqual([0, '']);
    expect(JSON.parse(stdout)).toMatchObject({ written: 102, leased: 1, revision });
    expect(await kv.count()).toBe(102);
    expect((await kv.get('k/99'))?.text()).toBe('99');
    expect(large.equals((await kv.get('large'))?.value ?? binaryKey)).toBe(true);
    expect((await kv.get(binaryKey))?.modRevision).toBeGreaterThan(revision);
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
    const run = (force: boolean) => importFromEtcd(kv, source, { ...common, only: 'all', json: true, force });
    await expect(run(false)).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('--force'),
    });
    const before = writes;
    await run(true);
    expect((await kv.get('moving'))?.text()).toBe(`${before}`);
  });

  test('logs in with a user and a password', async () => {
    await etcd('auth/user/add', { name: 'root', password: 'se:cret' });
    await etcd('auth/role/add', { name: 'root' });
    await etcd('auth/user/grant', { user: 'root', role: 'root' });
    await etcd('auth/enable', {});
    const refused = await runImport('--etcd-user', 'root', '--etcd-password', 'wrong');
    expect(refused.code).not.toBe(0);
    expect(refused.stderr).toContain('authentication failed');
    expect((await runImport('--etcd-user', 'root:se:cret')).stdout).toContain(
      'wrote 1 key, 102 already had the same value, 1 skipped',
    );
  });
});
