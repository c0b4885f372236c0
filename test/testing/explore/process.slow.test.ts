// Each instance has its own `process`: its listeners, signals and exit code reach neither other instances nor the test runner.

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Kvorum } from '../../../src/client/index.js';
import { failureOf, runOnce } from './searches.js';

type Program = (kv: Kvorum, log: (entry: unknown) => void) => unknown;

/** Runs the program in the first of two instances, and returns its log and the number of restarts. */
async function play(program: Program): Promise<{ log: unknown[]; restarts: number }> {
  const result = { log: [] as unknown[], restarts: -2 };
  await runOnce(async (world) => {
    world.service('app', (kv) => {
      result.restarts++;
      if (result.restarts === -1) setTimeout(() => program(kv, (entry) => result.log.push(entry)), 10);
      else process.on('SIGTERM', () => result.log.push('another instance'));
    });
    await sleep(5_000);
  });
  return result;
}

const registrations = ['on', 'once', 'addListener', 'prependListener', 'prependOnceListener'] as const;

test.each(registrations)('a listener from process.%s belongs to its instance', async (method) => {
  const countListeners = () => ['SIGTERM', 'SIGHUP', 'exit', 'warning'].map((event) => process.listenerCount(event));
  const before = countListeners();
  const { log, restarts } = await play((_kv, log) => {
    const register = process[method].bind(process) as (event: string, listener: (value: unknown) => void) => unknown;
    for (const event of ['SIGTERM', 'SIGHUP', 'exit', 'warning']) expect(register(event, log)).toBe(process);
    log(countListeners());
    process.kill(process.pid, 'SIGHUP');
  });
  expect({ log, restarts }).toEqual({ log: [[1, 1, 1, 1], 'SIGHUP'], restarts: 0 });
  expect(countListeners()).toEqual(before);
});

const fail = () => {
  throw new Error('oops');
};

test.each<[string, Program, unknown[], number]>([
  ['a signal without a listener', () => process.kill(process.pid), [], 1],
  ['a numbered signal to the group', () => process.kill(0, 9), [], 1],
  ['a probe and a harmless signal', () => [process.kill(process.pid, 0), process.kill(process.pid, 'SIGWINCH')], [], 0],
  ['a removed listener', (_kv, log) => process.on('SIGINT', log).off('SIGINT', log).kill(process.pid, 'SIGINT'), [], 1],
  ['removed listeners', (_kv, log) => process.on('SIGTERM', log).removeAllListeners().kill(process.pid), [], 1],
  ['an emitted signal', (_kv, log) => process.on('SIGTERM', log).emit('SIGTERM', 'SIGTERM'), ['SIGTERM'], 0],
  [
    'a signal that is raised again',
    (_kv, log) => process.once('SIGTERM', () => log(process.kill(process.pid))).kill(process.pid),
    [true],
    1,
  ],
  ['a clean exit', (_kv, log) => [process.on('exit', log), process.exit(), log('too late')], [0], 1],
  [
    'an exit code after a signal',
    (_kv, log) =>
      process
        .on('exit', log)
        .on('SIGTERM', () => process.exit(143))
        .kill(process.pid),
    [143],
    1,
  ],
  [
    'an empty event loop',
    (kv, log) => {
      process.on('beforeExit', log).on('exit', log);
      process.on('SIGTERM', () => {
        setTimeout(() => log(process.exitCode), 1_000);
        setInterval(() => undefined, 100).unref();
        void kv.close().then(() => (process.exitCode = 3));
      });
      process.kill(process.pid);
    },
    [3, 3, 3],
    1,
  ],
  ['a closed client alone', (kv) => kv.close(), [], 0],
  [
    'handled errors',
    (_kv, log) => {
      process.on('uncaughtException', (_error, origin) => log(origin));
      void Promise.resolve().then(fail);
      setTimeout(() => process.on('unhandledRejection', () => log('rejected')), 3);
      setTimeout(() => void Promise.resolve().then(fail), 5);
      setTimeout(fail, 10);
    },
    ['unhandledRejection', 'rejected', 'uncaughtException'],
    0,
  ],
  [
    'a rejection that is thrown again',
    (_kv, log) => {
      process
        .on('unhandledRejection', fail)
        .on('uncaughtException', ({ message }, origin) => log(`${message} ${origin}`));
      void Promise.reject(new Error('lost'));
    },
    ['oops uncaughtException'],
    0,
  ],
  [
    'a rejection without an error, which is handled late',
    (_kv, log) => {
      const { promise, reject } = Promise.withResolvers();
      process.on('uncaughtException', (error) => log(Reflect.get(error, 'code')));
      process.on('rejectionHandled', (handled) => log(handled === promise));
      reject('no');
      setTimeout(() => void promise.catch(() => undefined), 5);
    },
    ['ERR_UNHANDLED_REJECTION', true],
    0,
  ],
])('%s acts as in Node', async (_name, program, log, restarts) => {
  const { exitCode } = process;
  expect(await play(program)).toEqual({ log, restarts });
  expect(process.exitCode).toBe(exitCode);
});

test.each<[string, (kv: Kvorum) => unknown]>([
  ['called process.exit(2)', () => process.exit(2)],
  ['called process.abort()', () => process.abort()],
  ['ended with the exit code 2', (kv) => ((process.exitCode = 2), kv.close())],
])('an instance that has %s without a fault fails the scenario', async (message, start) => {
  const error = await failureOf((world) => (world.service('app', start, { instances: 1 }), world.settle()));
  expect(error.message).toContain(`fails without any fault: UNAVAILABLE: app#1 ${message}`);
  expect(process.exitCode).not.toBe(2);
});

test('a signal from the scenario reaches every instance', async () => {
  await runOnce(async (world) => {
    let signalCount = 0;
    world.service('app', () => process.on('SIGHUP', () => signalCount++));
    await sleep(1);
    process.kill(process.pid, 'SIGHUP');
    process.emit('SIGHUP', 'SIGHUP');
    await sleep(1);
    expect(signalCount).toBe(4);
  });
});

test("the scenario's other listeners are those of the test", async () => {
  const listener = () => undefined;
  await runOnce(() => process.on('exit', listener).on('SIGTERM', listener));
  const isKept = [process.listeners('exit').includes(listener), process.listeners('SIGTERM').includes(listener)];
  process.off('exit', listener);
  expect(isKept).toEqual([true, false]);
});

test('neither a call nor a job that always exits keeps the run from ending', async () => {
  await runOnce(async (world) => {
    world.service('job', () => process.exit(0), { instances: 1 });
    expect(await world.service('app', () => undefined)(() => process.exit(0))).toBeUndefined();
    await world.settle();
  });
});

test('a call is served although every instance exits cleanly before it begins the work', async () => {
  await runOnce(async (world) => {
    let startCount = 0;
    const call = world.service('app', () => ({ isWornOut: ++startCount <= 3 }), { instances: 3 });
    expect(await call(({ isWornOut }) => (isWornOut ? process.exit(0) : 'served'))).toBe('served');
  });
});

test('the test and the instances hear the custom events that the other side emits', async () => {
  const events: NodeJS.EventEmitter = process;
  const log: unknown[] = [];
  const listener = (entry: unknown) => log.push(entry);
  events.on('drained', listener);
  await runOnce(async (world) => {
    world.service('app', () => events.on('drain', (reason) => events.emit('drained', reason)));
    await sleep(1);
    log.push(events.emit('drain', 'maintenance'));
    await sleep(1);
  });
  events.off('drained', listener);
  expect(log).toEqual([true, 'maintenance', 'maintenance']);
});
