// Runs the programs of the recipes page against a real node.

import ts from 'typescript';
import { afterEach, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { compileErrorsOf } from './compile-examples.js';
import { root } from './doc-examples.js';
import { cleanUpAll, startProgram, startSingleNode, type RunningCommand } from './processes.js';
import { express, fastify, keysAndLocks, nest, nextRoute, serverless, decorators } from './recipe-sources.js';

afterEach(cleanUpAll);

/** Serves the route of Next.js and the serverless function too. Each has a scope and a client of its own. */
const expressWithHandlers = `${express.replace('const app = express();', `$& app.get('/ready', (_, response) => response.end());`)}
  { ${nextRoute.replace(/^(import .*|export )/gm, '')}
    app.get('/stock', (_, response) => GET().then(async (result) => response.status(result.status).end(await result.text()))); }
  { ${serverless.replace(/^(import .*|export )/gm, '')}
    app.get('/order', async (_, response) => response.status((await handler({ id: '1', item: 'tea' })).statusCode).end()); }`;

interface Service {
  readonly url: string;
  readonly command: RunningCommand;
  request(path: string, init?: RequestInit): Promise<[status: number, body: string]>;
}

function startSource(source: string, endpoints: readonly string[]): RunningCommand {
  const options = { ...decorators, module: ts.ModuleKind.ESNext, target: ts.ScriptTarget.ES2022 };
  const args = ['--input-type=module', '--eval', ts.transpile(source, options)];
  return startProgram(process.execPath, args, {
    cwd: root,
    environment: { KVORUM_ENDPOINTS: endpoints.join(), SESSION_SECRET: 'test' },
  });
}

async function startService(source: string, endpoints: readonly string[], hasLongTimeouts = true): Promise<Service> {
  const [port] = await freePorts(1);
  // On a stalling machine, the recipes' own timeouts could expire without an outage.
  const timed = hasLongTimeouts ? source.replace(/timeoutMs: (3_000|500)/g, `timeoutMs: ${waitTimeoutMs}`) : source;
  const command = startSource(timed.replace(/\b3000\b/, `${port}`), endpoints);
  const request: Service['request'] = async (path, init) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
    return [response.status, await response.text()];
  };
  const isReady = async (): Promise<boolean> => (await request('/ready').catch(() => []))[0] === 200;
  await until(isReady, 'the service to be ready', () => command.stderr());
  return { url: `http://127.0.0.1:${port}`, command, request };
}

test('the services keep sessions, limit rates, follow flags, report an outage and shut down', async () => {
  const { cluster, client } = await startSingleNode();
  const services = [
    await startService(fastify, cluster.endpoints),
    await startService(nest, cluster.endpoints),
  ] as const;
  const [{ request }] = services;

  const login = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"user":"ada"}' };
  const [, id] = await request('/session', login);
  const headers = { 'x-session': id };
  expect(await request('/session', { headers })).toEqual([200, login.body]);
  expect((await client.get(`sessions/${id}`))?.leaseId).toBeGreaterThan(0);
  const aged = JSON.stringify({ data: { user: 'ada' }, expiresAtMs: Date.now() + 600_000 });
  await client.put(`sessions/${id}`, aged, { ttlMs: 600_000 });
  expect(await request('/session', { headers })).toEqual([200, login.body]);
  expect((await client.getTtl(`sessions/${id}`))?.remainingMs).toBeGreaterThan(1_200_000);
  await request('/session', { method: 'DELETE', headers });
  expect(await request('/session', { headers })).toEqual([401, '']);

  await client.put('sessions/broken', 'not JSON');
  expect(await request('/session', { headers: { 'x-session': 'broken' } })).toEqual([400, '']);
  expect(await request('/session', { headers: { 'x-session': 'x'.repeat(5_000) } })).toEqual([413, '']);

  const searches = await Promise.all(Array.from({ length: 7 }, () => request('/search')));
  expect(searches.map(([status]) => status).sort()).toEqual([200, 200, 200, 200, 200, 429, 429]);

  expect(await request('/home')).toEqual([200, 'stable']);
  await client.put('flags/beta', 'on');
  await until(async () => (await request('/home'))[1] === 'beta', 'the flag to arrive');

  await client.close();
  await cluster.stopAll();
  expect(await request('/home')).toEqual([200, 'beta']);
  for (const service of services) expect((await service.request('/ready'))[0]).toBe(503);
  for (const { command } of services) command.child.kill('SIGTERM');
  // Fastify's process ends because nothing is left open. Nest raises the signal again after its hooks.
  expect(await Promise.all(services.map(({ command }) => command.result))).toMatchObject([
    { code: 0, stderr: '' },
    { signal: 'SIGTERM', stderr: '' },
  ]);
});

async function logIn({ url }: Service): Promise<{ cookie: string }> {
  const response = await fetch(`${url}/session`, { method: 'POST' });
  return { cookie: response.headers.get('set-cookie')?.split(';')[0] ?? '' };
}

test('the stores for Express, the route for Next.js and the serverless function work', async () => {
  const { cluster, client } = await startSingleNode();
  // No window ends during the test, and the cookie outlasts the longest TTL.
  const source = expressWithHandlers.replaceAll('Date.now() / windowMs', '0').replace('1_800_000', '365 * 86_400_000');
  const service = await startService(source, cluster.endpoints);
  const statusOf = async (path: string, init?: RequestInit) => (await service.request(path, init))[0];

  const searches = await Promise.all(Array.from({ length: 6 }, () => statusOf('/search')));
  expect(searches.sort()).toEqual([200, 200, 200, 200, 200, 429]);
  await client.put('stock', '7');
  expect(await service.request('/stock')).toEqual([200, '7']);
  expect([await statusOf('/order'), await statusOf('/order')]).toEqual([201, 200]);

  const headers = await logIn(service);
  const [stored] = await client.range({ prefix: 'sessions/' }).all();
  await client.setTtl(stored.key, 600_000);
  expect(await statusOf('/session', { headers })).toBe(200);
  expect((await client.getTtl(stored.key))?.remainingMs).toBeGreaterThan(29 * 86_400_000);
  await client.put(stored.key, JSON.stringify({ ...(stored.json() as object), deadlineMs: 1 }));
  expect(await statusOf('/session', { headers })).toBe(401);

  const second = await logIn(service);
  await statusOf('/session', { method: 'DELETE', headers: second });
  expect(await statusOf('/session', { headers: second })).toBe(401);
});

test('during an outage, each recipe fails open or closed as its page says, and reveals no address', async () => {
  const { cluster, client } = await startSingleNode();
  const headers = await logIn(await startService(expressWithHandlers, cluster.endpoints));
  const onExpress = await startService(expressWithHandlers, cluster.endpoints, false);
  const onFastify = await startService(fastify, cluster.endpoints, false);
  await client.close();
  await cluster.stopAll();
  const [search, ...others] = await Promise.all([
    onExpress.request('/search'),
    onExpress.request('/session', { headers }),
    onExpress.request('/stock'),
    onExpress.request('/order'),
    onFastify.request('/search'),
    onFastify.request('/session'),
  ]);
  expect(search).toEqual([200, 'results']);
  for (const response of others) expect(response).toEqual([503, expect.stringMatching(/^(Service Unavailable)?$/)]);
});

test('the index stays unique, keys sort, and several locks are held and released together', async () => {
  const { cluster } = await startSingleNode();
  const furtherCases = `
    const claims = await Promise.all(['1', '2', '3'].map((id) => saveUser(id, { name: id, email: 'x@example.com' })));
    console.log(claims.filter(Boolean).length); // 1
    await saveUser('42', { name: 'Lovelace', email: 'Ada@example.com' });
    console.log((await findUser('ada@example.com'))?.name); // Lovelace
    await saveUser('42', { name: 'Ada', email: 'new@example.com' });
    console.log(await findUser('ada@example.com'), (await findUser('new@example.com'))?.name); // undefined Ada
    const countLocks = () => kv.count({ prefix: 'locks/' });
    console.log(await withLocks(['locks/b', 'locks/a', 'locks/b'], countLocks)); // 2
    console.log(await withLocks(['locks/a', 'locks/b'], () => Promise.reject(new Error())).catch(countLocks)); // 0
  `;
  const source = keysAndLocks.replace('await kv.close();', (close) => furtherCases + close);
  const lines = [...source.matchAll(/console\.log.* \/\/ (.*\n)/g)].map(([, line]) => line);
  expect(lines).toHaveLength(10);
  const result = await startSource(source, cluster.endpoints).result;
  expect(result).toMatchObject({ code: 0, stderr: '', stdout: lines.join('') });
});

test('the recipes compile', () => {
  expect(compileErrorsOf([keysAndLocks, fastify, nest, express, nextRoute, serverless], decorators)).toEqual([]);
});
