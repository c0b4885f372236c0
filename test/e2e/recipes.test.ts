// Runs the programs of the recipes page against a real node.

import ts from 'typescript';
import { afterEach, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { compileErrorsOf } from './compile-examples.js';
import { root } from './doc-examples.js';
import { cleanUpAll, startProgram, startSingleNode, type RunningCommand } from './processes.js';
import { fastify, keysAndLocks, nest, decorators } from './recipe-sources.js';

afterEach(cleanUpAll);

interface Service {
  readonly command: RunningCommand;
  request(path: string, init?: RequestInit): Promise<[status: number, body: string]>;
}

function startSource(source: string, endpoints: readonly string[]): RunningCommand {
  const options = { ...decorators, module: ts.ModuleKind.ESNext, target: ts.ScriptTarget.ES2022 };
  const args = ['--input-type=module', '--eval', ts.transpile(source, options)];
  return startProgram(process.execPath, args, { cwd: root, environment: { KVORUM_ENDPOINTS: endpoints.join() } });
}

async function startService(source: string, endpoints: readonly string[]): Promise<Service> {
  const [port] = await freePorts(1);
  const command = startSource(source.replace('3000', `${port}`), endpoints);
  const request: Service['request'] = async (path, init) => {
    const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
    return [response.status, await response.text()];
  };
  const isReady = async (): Promise<boolean> => (await request('/ready').catch(() => []))[0] === 200;
  await until(isReady, 'the service to be ready', () => command.stderr());
  return { command, request };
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
  await client.setTtl(`sessions/${id}`, 600_000);
  expect(await request('/session', { headers })).toEqual([200, login.body]);
  expect((await client.getTtl(`sessions/${id}`))?.remainingMs).toBeGreaterThan(1_200_000);
  await request('/session', { method: 'DELETE', headers });
  expect(await request('/session', { headers })).toEqual([401, '']);

  const searches = await Promise.all(Array.from({ length: 7 }, () => request('/search')));
  expect(searches.map(([status]) => status).sort()).toEqual([200, 200, 200, 200, 200, 429, 429]);
  expect((await client.get('rates/127.0.0.1'))?.leaseId).toBeGreaterThan(0);
  await client.put('rates/127.0.0.1', '0');
  await request('/search');
  expect((await client.getTtl('rates/127.0.0.1'))?.remainingMs).toBeGreaterThan(0);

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
  expect(compileErrorsOf([keysAndLocks, fastify, nest], decorators)).toEqual([]);
});
