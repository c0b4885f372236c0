// The configurations of docs/operations/proxies.md, with the real programs in front of a node with TLS.

import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../src/client/index.js';
import { caOf, issued } from '../certificates/helpers.js';
import { blocksOf, root } from '../e2e/doc-examples.js';
import { cleanUpAll, onCleanup, runCommand, startCommand, startProgram, temporaryDirectory } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { describeWithProgram } from './programs.js';

const page = readFileSync(join(root, 'docs/operations/proxies.md'), 'utf8');
const ca = caOf();
const user = issued(ca, 'user/orders');
let cwd: string;
let [nodePort, healthPort] = [0, 0];

const save = (name: string, text: string): void => writeFileSync(join(cwd, name), text, { mode: 0o600 });

beforeAll(async () => {
  cwd = temporaryDirectory();
  [nodePort = 0, healthPort = 0] = await freePorts(2);
  const node = issued(ca, 'node/n1', { hosts: ['localhost'] });
  save('ca.crt', ca.pem);
  save('node.pem', node.cert + node.key);
  save('user.pem', user.cert + user.key);
  const tls = { folder: '.', cert: 'node.pem', key: 'node.pem', clients: 'none' };
  const members = [{ id: 'n1', address: `127.0.0.1:${nodePort}`, health: `127.0.0.1:${healthPort}` }];
  save('cluster.json', JSON.stringify({ name: 'shop', tls, members }));
  startCommand(['start', '--cluster', 'cluster.json', '--node', 'n1'], { cwd });
  await until(async () => (await fetch(`http://127.0.0.1:${healthPort}/readyz`)).ok, 'the node to be ready');
  // The other two servers of the configurations accept connections, but are not ready.
  for (const host of ['127.0.0.2', '127.0.0.3']) {
    for (const port of [nodePort, healthPort]) {
      const server = createServer((_request, response) => response.writeHead(503).end());
      await once(server.listen(port, host), 'listening');
      onCleanup(() => server.close());
    }
  }
});
afterAll(cleanUpAll);

/** The page's block in this language, with the addresses of this test. */
function localBlock(language: string, port: number): string {
  return (blocksOf(page, language)[0] ?? '')
    .replace('7411', `${healthPort}`)
    .replaceAll(/10\.0\.0\.(\d):7401/g, `127.0.0.$1:${nodePort}`)
    .replace(':8443', `127.0.0.1:${port}`);
}

async function outputOf(program: string, args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await startProgram(program, args, { cwd }).result;
  return stdout + stderr;
}

const tlsFlags = ['--cacert', 'ca.crt', '--cert', 'user.pem', '--key', 'user.pem'];
const curl = (port: number, path: string, ...more: string[]): Promise<string> =>
  outputOf('curl', ['-sS', '--noproxy', '*', ...tlsFlags, ...more, `https://localhost:${port}${path}`]);

describeWithProgram('etcdctl', 'etcdctl', (etcdctl) => {
  const timeouts = ['dial', 'command'].map((name) => `--${name}-timeout=${waitTimeoutMs}ms`);
  const put = (port: number): Promise<string> =>
    outputOf(etcdctl, [...tlsFlags, ...timeouts, `--endpoints=https://localhost:${port}`, 'put', 'port', `${port}`]);

  async function expectAllApis(port: number): Promise<void> {
    await until(async () => {
      for (let at = 0; at < 4; at++) if (!(await curl(port, '/v1/whoami')).includes('orders')) return false;
      return true;
    }, 'the proxy to use only the ready node');
    expect(await put(port)).toBe('OK\n');
    await using kv = await connect({
      endpoints: [`localhost:${port}`],
      endpointsOnly: true,
      tls: user,
      timeoutMs: waitTimeoutMs,
    });
    expect((await kv.get('port'))?.text()).toBe(`${port}`);
  }

  describeWithProgram('traefik', 'Traefik', (traefik) => {
    test('serves all three APIs, with the identity of the client', async () => {
      const [port = 0] = await freePorts(1);
      save('kvorum.yaml', localBlock('yaml', port));
      const offline = ['--global.checknewversion=false', '--global.sendanonymoususage=false'];
      startProgram(traefik, [...localBlock('sh', port).trim().split(' ').slice(1), ...offline], { cwd });
      await expectAllApis(port);
    });
  });

  describeWithProgram('haproxy', 'HAProxy', (haproxy) => {
    const start = (port: number, config: string): void => {
      save(`${port}.cfg`, config);
      startProgram(haproxy, ['-db', '-n', '100', '-f', `${port}.cfg`], { cwd });
    };

    test('serves all three APIs, with the identity of the client', async () => {
      const [port = 0] = await freePorts(1);
      start(port, localBlock('haproxy', port));
      await expectAllApis(port);
    });

    test.each([
      ['h2', /^OK\n$/],
      ['h2,http/1.1', /404.*gRPC needs HTTP.2/],
    ])('terminates TLS and offers %s to the node', async (alpn, expected) => {
      const [port = 0] = await freePorts(1);
      const bind = `bind 127.0.0.1:${port} ssl crt node.pem alpn h2`;
      const server = `server n1 127.0.0.1:${nodePort} ssl ca-file ca.crt crt user.pem alpn ${alpn}`;
      start(port, `listen grpc\n mode http\n ${bind}\n ${server}\n`);
      expect(await put(port)).toMatch(expected);
    });
  });

  test('the body of the 404 names the cause for gRPC only', async () => {
    const post = (type: string) => curl(nodePort, '/etcdserverpb.KV/Range', '-d', '', '-H', `content-type: ${type}`);
    expect(await post('application/grpc+proto')).toContain('gRPC needs HTTP/2');
    expect(await post('text/plain')).toContain('available paths');
  });
});

test('the command line verifies its server name instead of the dialed host', async () => {
  const run = (args: string[], environment = {}) =>
    runCommand([...args, '--endpoints', `127.0.0.1:${nodePort}`, '--ca', 'ca.crt'], { cwd, environment });
  expect(await run(['put', 'a', '1', '--servername', 'localhost'])).toMatchObject({ code: 0 });
  expect((await run(['doctor'], { KVORUM_SERVERNAME: 'localhost' })).stdout).toMatch(/certificates.*days left/);
  const mirror = await run([
    'mirror',
    '--servername',
    'localhost',
    '--to',
    `127.0.0.1:${nodePort}`,
    '--to-ca',
    'ca.crt',
    '--to-servername',
    'other',
  ]);
  expect(mirror.stderr).toContain('not for other');
});
