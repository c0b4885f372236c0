// The console's files on an ordinary node, and `kvorum console` and `kvorum dev --tls` for a browser without a
// client certificate. The screens are tested in test/integration/console.test.ts.

import { execFileSync } from 'node:child_process';
import { gzipSync } from 'node:zlib';
import { afterEach, expect, test } from 'vitest';
import { formatCurl } from '../../src/console/text/curl.js';
import { parseClusterConfig, startServer } from '../../src/embedded/index.js';
import { freePorts } from '../ports.js';
import { cleanUpAll, onCleanup, runCommand, startCommand, temporaryDirectory, untilPrints } from '../e2e/processes.js';

afterEach(cleanUpAll);

const json = { 'content-type': 'application/json' };

test('a node serves at most 80 kB under a strict policy, and has no fault controls', async () => {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const cluster = parseClusterConfig({ members: [{ id: 'n1', address }] }, 'the test');
  const server = await startServer({
    nodeId: 'n1',
    cluster,
    dataDirectory: temporaryDirectory(),
    logLevel: 'silent',
  });
  onCleanup(() => server.stop());
  const url = `http://${address}/console/`;
  expect((await fetch(new URL('/', url))).url).toBe(url);
  const page = await fetch(url.slice(0, -1));
  expect([page.url, page.headers.get('content-encoding')]).toEqual([url, 'gzip']);
  expect(page.headers.get('content-security-policy')).toBe("default-src 'self'; frame-ancestors 'none'");
  const html = await page.text();
  const links = [...html.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, link = '']) => link);
  expect(links.toSorted()).toEqual(['./console.css', './console.js', './icon.svg']);
  const files = await Promise.all(links.map(async (link) => (await fetch(new URL(link, url))).text()));
  expect([html, ...files].reduce((sum, text) => sum + gzipSync(text).length, 0)).toBeLessThanOrEqual(80_000);
  expect((await fetch(url, { headers: { 'if-none-match': page.headers.get('etag') ?? '' } })).status).toBe(304);
  expect((await fetch(url, { headers: { origin: 'https://other.example' } })).status).toBe(403);
  expect((await fetch(`${url}..%2fcli%2fmain.js`)).status).toBe(404);
  expect(await (await fetch(`${url}config.json`)).json()).toEqual({ nodeId: 'n1' });
  const body = '{"fault":"kill","node":"n1"}';
  expect((await fetch(`${url}dev`, { method: 'POST', headers: json, body })).status).toBe(404);
  const started = await runCommand(['start', '--dev-origin', 'http://127.0.0.1:1'], {
    cwd: temporaryDirectory(),
  });
  expect(started.stderr).toContain('only for the nodes of kvorum dev');
});

/** Opens a session with a printed URL, as the page does, and returns a function that sends requests in it. */
async function openSession(output: string): Promise<(path: string) => Promise<Response>> {
  const { origin, hash } = new URL(/^console (\S+)$/m.exec(output)?.[1] ?? '');
  expect((await fetch(`${origin}/v1/whoami`)).status).toBe(403);
  const body = JSON.stringify({ secret: hash.slice('#secret='.length) });
  const opened = await fetch(`${origin}/console/session`, { method: 'POST', headers: json, body });
  const { session } = (await opened.json()) as { session: string };
  return (path) => fetch(origin + path, { headers: { 'kvorum-console-session': session } });
}

test('with TLS, dev and kvorum console forward requests with a client certificate', async () => {
  const [port] = await freePorts(1);
  const dev = startCommand([
    'dev',
    '--tls',
    '--nodes',
    '1',
    '--port',
    String(port),
    '--data-dir',
    temporaryDirectory(),
  ]);
  await untilPrints(dev, /Ctrl-C stops the cluster/);
  const exported = [...dev.stdout().matchAll(/export (KVORUM_C\w+)='?([^'\n]+)/g)];
  const environment = Object.fromEntries(exported.map(([, name = '', path = '']) => [name, path]));
  const command = startCommand(['console', '--endpoints', `127.0.0.1:${port}`], { environment });
  await untilPrints(command, /works once/);
  for (const [served, controls] of [
    [command, 404],
    [dev, 200],
  ] as const) {
    const get = await openSession(served.stdout());
    expect(await (await get('/v1/whoami')).json()).toMatchObject({
      principal: expect.stringContaining('/user/'),
    });
    expect(await (await get('/metrics')).text()).toContain('kvorum_certificate_left_seconds{');
    expect((await get('/console/dev')).status).toBe(controls);
    const watch = (await get('/v1/watch')).body?.getReader();
    expect(Buffer.from((await watch?.read())?.value ?? []).toString()).toContain('event: progress');
    served.child.kill('SIGINT');
    void watch?.cancel().catch(() => undefined);
    expect((await served.result).code).toBe(0);
  }
});

test('a curl command has only the TLS options whose variables are set', () => {
  const command = formatCurl({ path: '/v1/status' }, { origin: 'https://n1', hasToken: false, isSecure: true });
  // The function stands in for curl, and prints its arguments.
  const argumentsWith = (env: Record<string, string>): string =>
    execFileSync('/bin/sh', ['-c', `curl() { printf '[%s]' "$@"; }; ${command}`], { env }).toString();
  expect(argumentsWith({ KVORUM_CA: 'my ca' })).toBe('[-sS][--cacert][my ca][https://n1/v1/status]');
  expect(argumentsWith({ KVORUM_CERT: 'c', KVORUM_CERT_KEY: 'k' })).toBe(
    '[-sS][--cert][c][--key][k][https://n1/v1/status]',
  );
});
