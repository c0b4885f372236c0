// A scenario skips days, and what is due meanwhile happens at its time.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { task } from '../../../src/kit/index.js';
import type { Scenario } from '../../../src/testing/index.js';
import { failureOf, only, runOnce, search } from './searches.js';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

test('timers, delayed tasks and schedules run at their times, TTL keys expire, and a lock stays', () =>
  runOnce(async (world) => {
    const startMs = Date.now();
    const seen: string[] = [];
    const see = (what: string) => void seen.push(`${what} ${Math.round((Date.now() - startMs) / hourMs)}`);
    let tickCount = 0;
    const call = world.service(
      'library',
      async (kv) => {
        const jobs = task(kv, 'jobs/', { input: z.string() });
        jobs.work(async (name) => see(`${name} with ${await kv.count({ prefix: 'loans/' })} loans at`));
        await jobs.schedule('report', { cron: '0 6 * * *', input: 'report' });
        await jobs.start('reminder', { at: Date.now() + 30 * hourMs });
        await kv.put('loans/short', '', { ttlMs: 27 * hourMs });
        await kv.put('loans/long', '', { ttlMs: 5 * dayMs });
        setTimeout(see, 10 * hourMs, 'timer');
        kv.clock.setTimer(60 * hourMs, () => see('clock'));
        setInterval(() => tickCount++, 1_000);
        return kv.lock('lock');
      },
      { instances: 1 },
    );
    const lock = await call((held) => held);
    await world.skip(3 * dayMs);
    expect(seen.filter((line) => !line.startsWith('report'))).toEqual([
      'timer 10',
      'reminder with 1 loans at 30',
      'clock 60',
    ]);
    expect(seen.filter((line) => line.startsWith('report'))).toHaveLength(3);
    expect(tickCount).toBeLessThan(50);
    expect(lock.signal.aborted).toBe(false);
    const elapsedMs = [Date.now() - startMs, world.kv.clock.wallMs() - startMs, await call(() => performance.now())];
    for (const ms of elapsedMs) expect(Math.floor((ms - 3 * dayMs) / 2_000)).toBe(0);
  }));

test('a skip stops for each timer that was set before it, and for the pauses of every nightly job', () =>
  runOnce(async (world) => {
    const startMs = Date.now();
    const minutes = [50, 52, 54, 56, 58, 60, 62, 64];
    const firedMinutes: number[] = [];
    const jobSeconds: number[] = [];
    const runJob = async () => {
      const beganMs = Date.now();
      await sleep(3_000);
      jobSeconds.push(Math.round((Date.now() - beganMs) / 1_000));
    };
    const start = () => {
      for (const minute of minutes)
        setTimeout(() => firedMinutes.push(Math.round((Date.now() - startMs) / 60_000)), minute * 60_000);
      setInterval(() => void runJob(), dayMs);
    };
    await world.service('library', start, { instances: 1 })(() => undefined);
    await world.skip(8.5 * dayMs);
    expect({ firedMinutes, jobSeconds }).toEqual({ firedMinutes: minutes, jobSeconds: Array(8).fill(3) });
  }));

test('a daily timer runs every day of three years', () =>
  runOnce(async (world) => {
    let dayCount = 0;
    await world.service('library', () => setInterval(() => dayCount++, dayMs), { instances: 1 })(() => undefined);
    await world.skip(3 * 365 * dayMs);
    expect(dayCount).toBe(3 * 365);
  }));

test('a lease from grantLease runs out unless the code keeps renewing it', () =>
  runOnce(async (world) => {
    const call = world.service('library', (kv) => kv, { instances: 1 });
    await call(async (kv) => {
      const hold = async (key: string, ttlMs: number) => {
        const lease = await kv.grantLease({ ttlMs });
        await kv.put(key, '', { lease });
        return lease;
      };
      await hold('desks/minute', 60_000);
      await hold('desks/week', 7 * dayMs);
      const renewed = await hold('desks/renewed', 60_000);
      setInterval(() => void kv.keepLeaseAlive(renewed), 20_000);
    });
    const listDesks = async () => {
      const entries = await Promise.all(['minute', 'week', 'renewed'].map((name) => world.kv.get(`desks/${name}`)));
      return entries.map((entry) => entry !== undefined);
    };
    await world.skip(6 * dayMs);
    expect(await listDesks()).toEqual([false, true, true]);
    await world.skip(2 * dayMs);
    expect(await listDesks()).toEqual([false, false, true]);
  }));

test('the lease of a dead instance runs out', () =>
  runOnce(async (world) => {
    const call = world.service('library', (kv) => kv, { instances: 1 });
    await call(async (kv) => kv.put('desk', '', { lease: await kv.lease({ ttlMs: dayMs }) }));
    process.kill(process.pid, 'SIGKILL');
    await world.skip(dayMs / 2);
    expect(await world.kv.get('desk')).toBeDefined();
    await world.skip(dayMs);
    expect(await world.kv.get('desk')).toBeUndefined();
  }));

test('a fault during a skip runs its course, and can show a bug', async () => {
  const scenario =
    (isAtomic: boolean): Scenario =>
    async (world) => {
      const call = world.service('library', (kv) => {
        const fees = task(kv, 'fees/', { input: z.null() });
        fees.work(async (_input, { tx }) => void (await (isAtomic ? tx : kv).increment('fees')));
        return () => fees.start(null, { id: 'emma', at: Date.now() + dayMs });
      });
      await call((lend) => lend());
      await world.skip(2 * dayMs);
      expect((await world.kv.get('fees'))?.text()).toBe('1');
    };
  expect((await failureOf(scenario(false), only('crashAfter'))).message).toMatch(
    /skips ahead[^]*8640\d\.\d+ s .*CRASHES after/,
  );
  await search(scenario(true), { ...only('crashAfter'), runs: 3 });
});

test('the outage of a partner does not last through a skip', async () => {
  const scenario: Scenario = async (world) => {
    let mailCount = 0;
    const mail = world.partner('mail', { send: () => ++mailCount });
    const start = () => setInterval(() => void mail.send().catch(() => undefined), dayMs);
    await world.service('library', start, { instances: 1 })(() => undefined);
    await world.skip(3.5 * dayMs);
    expect(mailCount).toBe(2);
  };
  const faults = [{ kind: 'partnerError', variant: 'long', at: 'library: call mail.send', nth: 1 }] as const;
  await search(scenario, { replay: { seed: 1, nodes: 1, outageMs: 15_000, faults } });
});

test('a long sleep skips, but a long time limit does not', () =>
  runOnce(async (world) => {
    const startMs = Date.now();
    const limit = setTimeout(() => expect.unreachable(), dayMs);
    await sleep(5_000);
    await world.settle();
    clearTimeout(limit);
    expect(Math.round((Date.now() - startMs) / hourMs)).toBe(0);
    await sleep(2 * dayMs);
    await world.kv.clock.sleep(dayMs);
    expect(Math.round((Date.now() - startMs) / hourMs)).toBe(72);
  }));

test('a sleep that no timer can hold, and an invalid skip, fail at once', () =>
  runOnce(async (world) => {
    await expect(sleep(30 * dayMs)).rejects.toThrow(`call world.skip(${30 * dayMs})`);
    await expect(world.kv.clock.sleep(30 * dayMs)).rejects.toThrow('call world.skip');
    await expect(world.skip(-1)).rejects.toThrow('skip takes 0 ..');
  }));
