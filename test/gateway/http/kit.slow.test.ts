// The kit over HTTP: publishing, starting, awaiting, signalling and cancelling, and the routes that browse it.

import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import { setWallClockEpoch } from '../../../src/client/access/access.js';
import type { KvorumClient } from '../../../src/client/index.js';
import { log, service, task } from '../../../src/kit/index.js';
// The routes load this module on first use. Loading it here keeps virtual time from passing while they do.
import '../../../src/kit/internal.js';
import { wallStartMs } from '../../../src/sim/world/scheduler.js';
import { HttpCaller, type Options } from './caller.js';

let http: HttpCaller;
let kv: KvorumClient;

beforeAll(async () => {
  http = await HttpCaller.start();
  kv = http.cluster.client();
});
afterAll(() => http.close());

const keyed = (key: string, node = 0): Options => ({
  headers: { 'idempotency-key': key },
  node: http.cluster.nodes[node],
});
const read = async (target: string) => (await http.get(target)).json as unknown as Record<string, never>;

test('a trace context is stored only on request, and is no part of a fingerprint', async () => {
  const traced = (digit: string) => ({ traceparent: `00-${digit.repeat(32)}-${'2'.repeat(16)}-01`, tracestate: 'a=b' });
  const start = (id: string, query: string, headers: object) =>
    http.post(`/kit/tasks?prefix=traced/${query}`, { id, input: 1 }, { headers: { ...headers } });
  for (const digit of ['1', '3'])
    expect((await start('a', '&trace', { ...traced(digit), 'idempotency-key': 'traced' })).json).toMatchObject({
      isNew: true,
    });
  expect((await start('a', '&trace', traced('4'))).json).toMatchObject({ isNew: false });
  expect(await read('/kit/tasks/a?prefix=traced/')).toMatchObject(traced('1'));
  await start('unasked', '', traced('1'));
  await start('invalid', '&trace', traced('0'));
  for (const id of ['unasked', 'invalid'])
    expect(Object.keys(await read(`/kit/tasks/${id}?prefix=traced/`))).toEqual([
      'id',
      'state',
      'attempts',
      'createdMs',
    ]);

  await log(kv, 'traced/log/', { A: z.int() }).publish({ type: 'A', data: 0 });
  for (const more of [{}, { stream: 's', expected: 0 }])
    await http.post(
      '/kit/events?prefix=traced/log/&trace=true',
      { type: 'A', data: 1, ...more },
      { headers: traced('1') },
    );
  expect(await read('/kit/events?prefix=traced/log/&limit=2')).toMatchObject({ events: [traced('1'), traced('1')] });
  await kv.delete({ prefix: 'traced/' });
});

test('a task is started, signalled and awaited, and repeats of each request change nothing', async () => {
  // The gateway dates messages by the nodes' clock, but a test cluster's clients count from 0 unless told otherwise.
  const client = http.cluster.client();
  setWallClockEpoch(client.access, -wallStartMs);
  const orders = task(client, 'orders/', {
    input: z.object({ price: z.number() }),
    version: 2,
    upgrade: () => ({ price: 0 }),
  });
  const worker = orders.work(async ({ price }, { receive }) => ({
    price,
    messages: [
      await receive('approval', { timeoutMs: 60_000 }),
      (await receive('approval', { timeoutMs: 5_000 })) ?? null,
    ],
  }));
  const start = (node: number) =>
    http.post('/kit/tasks?prefix=orders/', '{"input":{"price":1.50},"version":2}', keyed('s', node));
  const starts = await Promise.all([0, 1, 2].map(start));
  const id = String(starts[0]?.json['id']);
  expect(starts.map(({ json }) => json)).toEqual(Array(3).fill({ id, isNew: true }));
  expect(starts.filter(({ headers }) => headers['idempotent-replayed'])).toHaveLength(2);
  const url = `/kit/tasks/${id}?prefix=orders/`;
  expect(await read(`${url}&waitMs=500`)).toMatchObject({ state: 'delayed', waitingFor: { name: 'approval' } });
  const send = (options: Options) =>
    http.post(`/kit/tasks/${id}/send?prefix=orders/`, { name: 'approval', data: 'yes' }, options);
  await Promise.all([send(keyed('m', 0)), send(keyed('m', 1))]);
  const result = { price: 1.5, messages: ['yes', null] };
  expect(await read(`${url}&waitMs=20000`)).toMatchObject({ state: 'succeeded', result });
  expect(await send(keyed('m'))).toMatchObject({ status: 200, json: { isNew: true } });
  expect((await send({})).json).toMatchObject({ status: 409, detail: expect.stringContaining('has succeeded') });
  expect((await http.post('/kit/tasks?prefix=orders/', { input: 2 }, keyed('s'))).status).toBe(422);
  expect(await orders.list('succeeded').all()).toHaveLength(1);
  await worker.close();
});

test('an id means the same task as in the library, and may contain a slash', async () => {
  const jobs = task(kv, 'jobs/', { input: z.unknown() });
  await jobs.start({ a: 1, b: 2 }, { id: 'é/1' });
  const start = (input: unknown) => http.post('/kit/tasks?prefix=jobs/', { id: 'é/1', input });
  expect((await start({ b: 2, a: 1 })).json).toEqual({ id: 'é/1', isNew: false });
  expect((await start({ a: 2 })).status).toBe(409);
  const cancel = (id: string, options?: Options) =>
    http.post(`/kit/tasks/${encodeURIComponent(id)}/cancel?prefix=jobs/`, '', options);
  expect([(await cancel('é/1', keyed('c'))).status, (await cancel('é/1')).status, (await cancel('x')).status]).toEqual([
    200, 200, 404,
  ]);
  expect(await jobs.handle('é/1').status()).toMatchObject({ state: 'cancelled' });
  expect((await http.get('/kit/tasks/x?prefix=jobs/&waitMs=9000')).status).toBe(404);
  expect((await http.post('/kit/tasks/x/send?prefix=jobs/', { name: 'a' })).status).toBe(404);
});

test('even rare appends trim a log whose retention was set later, although no process of the kit uses it', async () => {
  const owner = http.cluster.client();
  await log(owner, 'aged/', { Sold: z.number() }).setRetention(600_000);
  await owner.close();
  for (const expected of [0, 1]) {
    const value = '{"id":"old","type":"Sold","timeMs":-600000}\n0';
    const { results } = await kv.txn({ success: [{ putStamped: 'aged/e/', value }] });
    await http.post('/kit/events?prefix=aged/', { type: 'Sold', data: 1, stream: 's', expected });
    expect(await kv.get(results[0]?.entry?.key ?? expect.unreachable()), `append ${expected}`).toBeUndefined();
    await kv.delete({ prefix: 'aged/e/' });
    await http.cluster.advance(61_000);
  }
  await kv.delete({ prefix: 'aged/' });
});

test('events reach followers once, and only a log that exists takes them', async () => {
  const publish = (body: object, options?: Options) =>
    http.post('/kit/events?prefix=sales/', { type: 'Sold', ...body }, options);
  expect((await publish({ data: 0 })).status).toBe(404);
  const sales = log(kv, 'sales/', { Sold: z.number() });
  const seen: [string, number][] = [];
  await using follower = sales.follow('all', { Sold: ({ id, data }) => void seen.push([id, data]) });
  await sales.publish({ type: 'Sold', data: 1 });
  const responses = [];
  for (const node of [0, 1]) {
    responses.push((await publish({ data: 2 }, keyed('p', node))).json);
    responses.push((await publish({ data: 3, stream: 's', expected: 0 }, keyed('a', node))).json);
  }
  expect(responses.slice(2)).toEqual(responses.slice(0, 2));
  expect(responses[1]).toMatchObject({ streamVersion: 1 });
  expect((await publish({ data: 4, stream: 's', expected: 0 }, keyed('b'))).json).toMatchObject({ status: 409 });
  await follower.reached((await sales.append('s', [{ type: 'Sold', data: 5 }], { expected: 1 })).position);
  expect(seen.map(([, data]) => data)).toEqual([1, 2, 3, 5]);
  expect(seen.slice(1, 3).map(([id]) => id)).toEqual(responses.slice(0, 2).map((json) => json['id']));
  for (const [query, pages] of [
    ['limit=3', '5,3,2 1'],
    ['limit=1&stream=s', '5 3'],
  ] as const) {
    const first = await read(`/kit/events?prefix=sales/&${query}`);
    const second = await read(`/kit/events?prefix=sales/&${query}&after=${first['next']}`);
    const texts = [first, second].map((page) =>
      (page['events'] as unknown as { data: { text: string } }[]).map(({ data }) => data.text),
    );
    expect([texts.join(' '), second['next']]).toEqual([pages, undefined]);
  }
});

test.each([
  ['tasks?prefix=jobs', '{"input":1}', 400, 'separator'],
  ['tasks?prefix=jobs/', '{}', 400, 'input is missing'],
  ['tasks?prefix=jobs/', '{"input":[9007199254740993]}', 400, 'as a string'],
  ['tasks?prefix=jobs/', '{"input":1,"version":128}', 400, 'version'],
  ['tasks?prefix=jobs/', JSON.stringify({ input: 'x'.repeat(600_000) }), 413, '524288'],
  ['events?prefix=sales/', '{"type":"Sold","data":1,"stream":"s"}', 400, 'expected'],
])('refuses bad input %#', async (target, body, status, detail) => {
  expect((await http.post(`/kit/${target}`, body)).json).toMatchObject({
    status,
    detail: expect.stringContaining(detail),
  });
});

test('the tasks of a state are listed in pages, and schedules too', async () => {
  const jobs = task(kv, 'paged/', { input: z.number() });
  await Promise.all([1, 2, 3, 4, 5].map((n) => jobs.start(n, { id: `t${n}` })));
  const ids: string[] = [];
  for (let after: string | undefined = ''; after !== undefined;) {
    const page = await read(`/kit/tasks?prefix=paged/&state=ready&limit=2${after && `&after=${after}`}`);
    ids.push(...(page['tasks'] as unknown as { id: string }[]).map(({ id }) => id));
    after = page['next'];
  }
  expect(ids.sort().join()).toBe('t1,t2,t3,t4,t5');
  await jobs.limit({ running: 0 });
  expect(await read('/kit/tasks?prefix=paged/&state=dead')).toMatchObject({ isPaused: true });
  await jobs.schedule('daily', { cron: '0 9 * * *', input: 1 });
  expect(await read('/kit/schedules?prefix=paged/')).toMatchObject({ schedules: [{ name: 'daily', timeZone: 'UTC' }] });
});

test('queues and services are found below many directories, and TTL keys are not services', async () => {
  await kv.batch(Array.from({ length: 90 }, (_, n) => ({ put: `z/tenant-${n}/plan`, value: 'free' })));
  await task(kv, 'z/tenant-89/jobs/', { input: z.number() }).schedule('a', { everyMs: 60_000, input: 1 });
  await kv.put(`z/sessions/${'a'.repeat(32)}`, '{"user":"ada"}', { ttlMs: 60_000 });
  const instance = await service(kv, 'z/api/').register({ address: '10.0.0.5:80' });
  expect(await read('/kit?start=z/')).toEqual({
    items: [
      { kind: 'service', prefix: 'z/api/' },
      { kind: 'queue', prefix: 'z/tenant-89/jobs/' },
    ],
    more: false,
  });
  await instance[Symbol.asyncDispose]();
});

test('the history of a key has the time of each version', async () => {
  const timesMs: number[] = [];
  for (const value of 'ab') {
    await http.cluster.advance(5_000);
    timesMs.unshift(wallStartMs + http.cluster.now);
    await kv.put('timed', value);
  }
  const { changes } = await read('/history?key=timed');
  const errorsMs = (changes as unknown as { timeMs: number }[]).map(({ timeMs }, at) =>
    Math.abs(timeMs - timesMs[at]!),
  );
  expect(errorsMs.map((ms) => ms <= 1_100)).toEqual([true, true]);
});

test('a time in seconds is refused, and a dropped result is an error', async () => {
  const start = (at: number) => http.post('/kit/tasks?prefix=reports/', { id: 'a', input: 1, at });
  expect((await start(wallStartMs / 1_000)).json).toMatchObject({
    status: 400,
    detail: expect.stringContaining('Unix seconds'),
  });
  await using _worker = task(kv, 'reports/', { input: z.int() }).work(() => () => 1);
  await start(0);
  expect(await read('/kit/tasks/a?prefix=reports/&waitMs=5000')).toMatchObject({
    status: 400,
    detail: expect.stringContaining('has succeeded, but its result was not stored'),
  });
});

test('a group is started, listed, paused, cancelled and purged', async () => {
  const change = async (action: string, more = {}) =>
    (await http.post('/kit/group', { prefix: 'hooks/', group: 'açme', action, ...more })).json;
  const list = (state: string, more = '') => read(`/kit/tasks?prefix=hooks/&group=a%C3%A7me&state=${state}${more}`);
  for (const [id, group] of Object.entries({ a: 'açme', b: 'açme', c: 'other' }))
    await http.post('/kit/tasks?prefix=hooks/', { id, input: 1, group, priority: 3 });
  await change('pause');
  const first = await list('ready', '&limit=1');
  expect(first).toMatchObject({
    counts: { ready: 2 },
    isPaused: true,
    tasks: [{ id: 'a', group: 'açme', priority: 3 }],
  });
  expect(await list('ready', `&after=${String(first['next'])}`)).toMatchObject({ tasks: [{ id: 'b' }], more: false });
  expect(await change('cancel', { force: true })).toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect([await change('cancel', { after: 'b' }), await change('purge')]).toEqual([{ changed: 1 }, { changed: 2 }]);
  expect(await kv.count({ prefix: 'hooks/' })).toBe(3);
});
