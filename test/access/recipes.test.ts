// Each recipe and kit part works with exactly the rights that docs/reference/rights.md lists for it.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { log, migrate, once, service, task } from '../../src/kit/index.js';
import { accessWorld, readWrite } from './world.js';

const readOnly = (prefix: string) => ({ grants: [{ prefix, read: true }] });

test('a recipe needs only the prefix of its name', async () => {
  const { user } = await accessWorld({ nodes: 1 });
  const { kv } = await user('ada', readWrite('name/'));
  const observer = await user('observer', readOnly('name/'));
  expect(await kv.withLock('name', () => 'held', { permits: 2 })).toBe('held');
  const observed = await kv.lead('name', async () => {
    for await (const leader of observer.kv.leader('name')) if (leader !== undefined) return true;
    return false;
  });
  expect(observed).toBe(true);
  await kv.barrier('name', { parties: 1 });
  await kv.queue('name').push('job');
  const job = await kv.queue('name').take();
  await job.done();
  expect(job.entry.text()).toBe('job');
});

test('a part of the kit needs only its prefix, and a follower or a client of a service less', async () => {
  const { user } = await accessWorld({ nodes: 1 });
  const owner = async (name: string) => (await user(name, readWrite(`${name}/`))).kv;

  const schemas = { Placed: z.number() };
  const { position } = await log(await owner('log'), 'log/', schemas).publish({ type: 'Placed', data: 7 });
  const grants = [...readOnly('log/').grants, { prefix: 'log/c/sum/', read: true, write: true }];
  const seen: number[] = [];
  await using follower = log((await user('follower', { grants })).kv, 'log/', schemas).follow('sum', {
    Placed: ({ data }) => void seen.push(data),
  });
  await follower.reached(position);
  expect(seen).toEqual([7]);

  const doubling = task(await owner('task'), 'task/', { input: z.number(), output: z.number() });
  await using worker = doubling.work((input) => 2 * input);
  const errors: unknown[] = [];
  worker.on('error', (error) => errors.push(error));
  expect(await (await doubling.start(4)).result()).toBe(8);
  expect(errors).toEqual([]);

  expect(await once(await owner('once'), 'once/')('id', {}, () => 'done')).toBe('done');

  const registration = await service(await owner('api'), 'api/').register({ address: 'a:1' });
  await using instances = await service((await user('client', readOnly('api/'))).kv, 'api/').discover();
  expect(instances.pick()?.address).toBe('a:1');
  await registration[Symbol.asyncDispose]();

  const { applied } = await migrate(await owner('schema'), 'schema/', [{ id: 'first', up: () => undefined }]);
  expect(applied).toHaveLength(1);
});
