// Runs the manual's recipes under `explore`, as they are printed. The Fastify application is called through `inject`.

import { randomUUID } from 'node:crypto';
import { runInThisContext } from 'node:vm';
import Fastify, { type FastifyInstance, type InjectOptions } from 'fastify';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { KvorumError, type Kvorum, type Lock } from '../../../src/client/index.js';
import { rateLimiter } from '../../../src/kit/index.js';
import type { ExploreWorld } from '../../../src/testing/index.js';
import { fastify, keysAndLocks, serverless } from '../../e2e/recipe-sources.js';
import { isFullRun } from '../../iterations.js';
import { search } from './searches.js';

const options = isFullRun ? {} : { runs: 6 };

/** Turns a recipe into a start function. It leaves out the lines that need a real process, and the demonstrations. */
function toService<Service>(source: string, exported: string): (kv: Kvorum) => Promise<Service> {
  const body = source
    .replace(/^(import|const kv =|process\.once|await|console\.log|for|const (\[highest\]|january)) ?.*$/gm, '')
    .replace(/^export /gm, '');
  const code = ts.transpile(body, { target: ts.ScriptTarget.ES2022 });
  const parameters = 'kv, Fastify, KvorumError, z, rateLimiter, randomUUID';
  const start = runInThisContext(`async (${parameters}) => { ${code}; return ${exported}; }`, 'recipe.js') as (
    ...given: unknown[]
  ) => Promise<Service>;
  return (kv) => start(kv, Fastify, KvorumError, z, rateLimiter, () => randomUUID());
}

const startWeb = toService<{ app: FastifyInstance; codes: { issue(user: string): Promise<string> } }>(
  fastify,
  '{ app, codes }',
);

function addWeb(world: ExploreWorld) {
  const call = world.service('web', startWeb, { timeoutMs: 3_000 });
  const send = (request: InjectOptions) =>
    call(async ({ app }) => {
      const response = await app.inject(request);
      expect(response.statusCode).not.toBe(500);
      if (response.statusCode === 503) throw new Error('status 503');
      return response;
    });
  return { call, send };
}

test('a Fastify session lasts until it is destroyed, and a code works at most once', async () => {
  const { tried } = await search(async (world) => {
    const { call, send } = addWeb(world);
    const { body: session } = await send({ method: 'POST', url: '/session', body: { user: 'ada' } });
    const headers = { 'x-session': session, 'x-code': await call(({ codes }) => codes.issue('ada')) };
    expect((await send({ url: '/session', headers })).json()).toEqual({ user: 'ada' });
    const logins = await Promise.all([1, 2].map(() => send({ method: 'POST', url: '/login', headers })));
    expect(logins.filter(({ statusCode }) => statusCode === 200).length).toBeLessThan(2);
    await send({ method: 'DELETE', url: '/session', headers });
    await world.settle();
    expect((await send({ url: '/session', headers })).statusCode).toBe(401);
  }, options);
  expect(tried.map(({ request }) => request)).toEqual(
    expect.arrayContaining(['web: put sessions/*', 'web: delete codes/*', 'web: delete sessions/*']),
  );
});

test('Fastify responds with 503 if a code was deleted, but an outage hides its value', async () => {
  const fault = { kind: 'cutOff', variant: 'brief', at: 'web: get codes/*', nth: 1 } as const;
  await search(
    async (world) => {
      const { call, send } = addWeb(world);
      const headers = { 'x-code': await call(({ codes }) => codes.issue('ada')) };
      expect((await send({ method: 'POST', url: '/login', headers })).statusCode).toBe(401);
    },
    { replay: { seed: 1, nodes: 1, outageMs: 15_000, faults: [fault] } },
  );
});

test('the Fastify rate limiter blocks nobody for ever, and every instance learns of a flag', async () => {
  await search(async (world) => {
    const { send } = addWeb(world);
    for (let count = 0; count < 6; count++) await send({ url: '/search' });
    await world.kv.put('flags/beta', 'on');
    await world.settle();
    for (const { leaseId } of await world.kv.range({ prefix: 'rates/' }).all()) expect(leaseId).not.toBe(0);
    for (let count = 0; count < 2; count++) expect((await send({ url: '/home' })).body).toBe('beta');
  }, options);
});

test('a unique index has one owner, and several locks keep their holders apart', async () => {
  const start = toService<{
    saveUser(id: string, user: object): Promise<boolean>;
    withLocks(names: string[], work: (guard: Lock) => Promise<unknown>): Promise<unknown>;
    kv: Kvorum;
  }>(keysAndLocks, '{ saveUser, withLocks, kv }');
  await search(async (world) => {
    const call = world.service('app', start);
    const save = (id: string) => call(({ saveUser }) => saveUser(id, { name: id, email: 'ada@example.com' }));
    expect((await Promise.all([save('1'), save('2')])).sort()).toEqual([false, true]);
    const visit = (names: string[]) =>
      call(({ withLocks, kv }) =>
        withLocks(names, async (guard) => {
          const visitors = new Set((await kv.get('visitors'))?.json() as string[] | undefined).add(names.join(''));
          await kv.put('visitors', JSON.stringify([...visitors].sort()), { guard });
        }),
      );
    await Promise.all([visit(['a', 'b']), visit(['b', 'a'])]);
    await world.settle();
    expect((await world.kv.get('visitors'))?.json()).toEqual(['ab', 'ba']);
  }, options);
});

test('the serverless function has stored every order that it acknowledges', async () => {
  const start = toService<(order: object) => Promise<{ statusCode: number }>>(
    serverless.replace('console.error(error);', ''),
    'handler',
  );
  await search(async (world) => {
    const call = world.service('function', start, { timeoutMs: 3_000 });
    const { statusCode } = await call((handler) => handler({ id: 'o1', item: 'tea' }));
    if (statusCode !== 503) expect((await world.kv.get('orders/o1'))?.text()).toBe('tea');
  }, options);
});
