// Small programs do the same inside a scenario as outside it. They depend on Node's internals, so CI runs them on each
// supported Node. No program compares durations, so a slow machine changes no result.

import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import crypto from 'node:crypto';
import { EventEmitter } from 'node:events';
import { Readable } from 'node:stream';
import timers from 'node:timers/promises';
import { inspect, promisify, types } from 'node:util';
import { describe, expect, test } from 'vitest';
import type { Kvorum } from '../../../src/client/index.js';
import { runOnce, search } from './searches.js';

type Log = (entry: unknown) => void;
type Scheduler = (callback: () => void, kv: Kvorum) => unknown;

const storage = new AsyncLocalStorage<string>();
const codeOf = (error: unknown) => (error as { code: unknown }).code;

const schedulers: Record<string, (callback: () => void) => unknown> = {
  setTimeout: (callback) => setTimeout(callback, 1),
  setInterval: (callback) => {
    const timer = setInterval(() => (clearInterval(timer), callback()), 1);
  },
  setImmediate: (callback) => setImmediate(callback),
  nextTick: (callback) => process.nextTick(callback),
  queueMicrotask,
  promise: (callback) => void Promise.resolve().then(callback),
  sleep: (callback) => void timers.setTimeout(1).then(callback),
  abortListener: (callback) => {
    const signal = AbortSignal.timeout(1);
    signal.addEventListener('abort', callback);
  },
  stream: (callback) => Readable.from(['a']).once('data', callback),
  emitter: (callback) => setImmediate(() => new EventEmitter().on('a', callback).emit('a')),
  boundTick: (callback) => process.nextTick(AsyncResource.bind(callback)),
  randomBytes: (callback) => crypto.randomBytes(1, callback),
  randomInt: (callback) => crypto.randomInt(5, callback),
  randomFill: (callback) => crypto.randomFill(Buffer.alloc(1), callback),
};

const programs: Record<string, (log: Log) => unknown> = {
  async 'the order of callbacks'(log) {
    await timers.setTimeout(1);
    for (const name of ['first', 'second']) {
      setTimeout(() => (log(`${name} timeout`), process.nextTick(log, 'its tick')), 20);
      setImmediate(() => (log(`${name} immediate`), queueMicrotask(() => log('its microtask'))));
    }
    process.nextTick(log, 'tick');
    queueMicrotask(() => log('microtask'));
    await timers.setTimeout(20);
  },
  async 'the order of the ticks and the promise callbacks of a timer'(log) {
    for (const schedule of [setTimeout, setImmediate]) {
      schedule(() => (queueMicrotask(() => log('microtask')), process.nextTick(log, 'tick')));
      await timers.setTimeout(5);
    }
  },
  'the bits of random numbers'(log) {
    const draws = [() => Math.random() * 2 ** 53, () => crypto.randomInt(2 ** 47)];
    for (const draw of draws) log(new Set(Array.from({ length: 200 }, () => draw() % 4)).size > 1);
  },
  async 'the objects of timers'(log) {
    const timer = setTimeout(
      function (this: unknown, word: string) {
        log([this === timer, word]);
      },
      1,
      'argument',
    );
    log([timer.hasRef(), timer.unref().hasRef(), timer.ref().hasRef(), Number.isInteger(Number(timer))]);
    clearTimeout(String(Number(setTimeout(log, 1, 'cleared by its id'))));
    clearImmediate(setImmediate(log, 'cleared'));
    setTimeout(log, 1, 'closed').close().refresh();
    await timers.setTimeout(1);
    timer.refresh();
    await timers.setTimeout(1);
  },
  async 'the promises of timers'(log) {
    log(await Promise.all([timers.setTimeout(1, 'a'), timers.setImmediate('b'), promisify(setTimeout)(1, 'c')]));
    const aborted = (error: Error) => [error.name, codeOf(error), error.cause];
    log(await timers.setTimeout(1, 0, { signal: AbortSignal.abort('why') }).catch(aborted));
    const controller = new AbortController();
    const count = async () => {
      for await (const value of timers.setInterval(1, 'tick', controller)) controller.abort(value);
    };
    log(await count().catch(aborted));
  },
  async 'the context of callbacks'(log) {
    for (const [name, schedule] of Object.entries(schedulers)) {
      log(await storage.run(name, () => new Promise((resolve) => schedule(() => resolve(storage.getStore())))));
    }
  },
  async 'the context of a timer that others have entered or refreshed'(log) {
    const timer = storage.run('owner', () => setTimeout(() => log(storage.getStore()), 1));
    setTimeout(() => storage.enterWith('entered'), 1);
    storage.run('other', () => timer.refresh());
    await timers.setTimeout(5);
    log(storage.getStore());
  },
  dates(log) {
    class Deadline extends Date {}
    const date = new Date(0);
    log([date.constructor === Date, structuredClone(date).constructor.name, types.isDate(date), inspect(date)]);
    log([Date.name, Date.length, typeof Date(), Date.UTC(2020, 1), Number(new Date(undefined as never))]);
    log([new Deadline() instanceof Deadline, new Deadline(5).constructor.name, Object.keys(Date.prototype)]);
    const year = new Intl.DateTimeFormat('en', { year: 'numeric', timeZone: 'UTC' });
    const years = [year.format(), year.formatToParts()[0]?.value, new Deadline().getUTCFullYear()];
    const byOrigin = new Date(performance.timeOrigin + performance.now()).getUTCFullYear();
    log([...years, byOrigin].map((value) => Number(value) - new Date().getUTCFullYear()));
    log([year.format(date), Math.abs(process.uptime() - performance.now() / 1_000) < 60]);
  },
  async 'the arguments of random functions'(log) {
    const mistakes = [
      () => crypto.randomBytes(-1, () => undefined),
      () => crypto.randomBytes(1, 'callback' as never),
      () => crypto.randomInt(5, 1, () => undefined),
      () => crypto.randomFill(Buffer.alloc(1), 2, () => undefined),
      () => crypto.randomFill(Buffer.alloc(1), undefined as never),
      () => crypto.randomUUID('options' as never),
      () => setTimeout('code' as never),
      () => queueMicrotask('code' as never),
    ];
    for (const mistake of mistakes) log(await Promise.resolve().then<unknown>(mistake).catch(codeOf));
    const words = crypto.randomFillSync(new BigUint64Array(5).subarray(1), 1, 2);
    log([...words].map((word) => word !== 0n));
  },
};

test.each(Object.entries(programs))('a scenario does not change %s', async (_name, program) => {
  const [outside, inside]: [unknown[], unknown[]] = [[], []];
  await program((entry) => outside.push(entry));
  await runOnce((world) => world.service('app', () => undefined)(() => program((entry) => inside.push(entry))));
  expect(outside).not.toEqual([]);
  expect(inside).toEqual(outside);
});

const temporal = Reflect.get(globalThis, 'Temporal') as
  { Now: Record<string, (timeZone: string) => { toString(): string }> } | undefined;

test.runIf(temporal !== undefined)('Temporal.Now agrees with Date', async () => {
  await runOnce(() => {
    const [day = '', time = ''] = new Date().toISOString().slice(0, 19).split('T');
    const read = (name: string) => temporal?.Now[name]?.('UTC').toString();
    for (const name of ['instant', 'zonedDateTimeISO', 'plainDateTimeISO'])
      expect(read(name)).toContain(`${day}T${time}`);
    expect(read('plainDateISO')).toBe(day);
    expect(read('plainTimeISO')).toContain(time);
  });
});

test('a context that one instance enters does not reach another', async () => {
  await runOnce(async (world) => {
    world.service('first', () => storage.enterWith('first'));
    expect(await world.service('second', () => undefined)(() => storage.getStore())).toBeUndefined();
  });
});

test.each(Object.entries<Scheduler>({ ...schedulers, clock: (callback, kv) => kv.clock.setTimer(1, callback) }))(
  'an error in a callback of %s ends only its instance',
  async (_name, schedule) => {
    const fault = { kind: 'slow', at: 'app: get a', nth: 1 } as const;
    const fail = () => {
      throw new Error('a typo');
    };
    await search(
      async (world) => {
        let startCount = 0;
        const call = world.service('app', (kv) => (startCount++, kv));
        await call(async (kv) => void (await kv.get('a'), schedule(fail, kv)));
        await timers.setTimeout(1_000);
        expect(startCount).toBe(3);
      },
      { replay: { seed: 1, nodes: 1, outageMs: 15_000, faults: [fault] } },
    );
  },
);

describe('the random functions of crypto', () => {
  const legacy = crypto as unknown as Record<'prng' | 'rng', (size: number) => Buffer> & { randomUUIDv7?(): string };
  const draw = async () => [
    ...[crypto.pseudoRandomBytes, legacy.prng, legacy.rng].map((bytes) => bytes(8)),
    await promisify(crypto.randomBytes)(8),
    await promisify<number, number, number>(crypto.randomInt)(1, 2 ** 40),
    await promisify<Buffer, number, Buffer>(crypto.randomFill)(Buffer.alloc(9), 1),
    crypto.randomFillSync(new ArrayBuffer(8) as never),
    crypto.randomFillSync(new DataView(new ArrayBuffer(300))).getFloat64(8),
    crypto.getRandomValues(new Uint32Array(2)),
    crypto.generateKeySync('hmac', { length: 64 }).export(),
    (await promisify(crypto.generateKey)('aes', { length: 128 })).export(),
    legacy.randomUUIDv7?.() ?? crypto.randomUUID(),
  ];

  async function drawWith(seed: number, action: () => Promise<unknown[]> | unknown[] = draw): Promise<string[]> {
    let values: unknown[] = [];
    await search(async () => (values = await action()), { replay: { seed, nodes: 1, outageMs: 15_000, faults: [] } });
    return values.map((value) => inspect(value));
  }

  test('follow the seed', async () => {
    const first = await drawWith(1);
    expect(await drawWith(1)).toEqual(first);
    expect(new Set([...first, ...(await drawWith(2))]).size).toBe(2 * first.length);
  });

  test('do not repeat the ids of a library whose pool outlives a run', async () => {
    const pool = Buffer.alloc(256);
    let offset = pool.length;
    const nextId = () => {
      if (offset === pool.length) offset = crypto.randomFillSync(pool).length - pool.length;
      return pool.toString('hex', offset, (offset += 16));
    };
    await drawWith(1, () => [nextId()]);
    expect(new Set(await drawWith(1, () => Array.from({ length: 20 }, nextId))).size).toBe(20);
  });
});
