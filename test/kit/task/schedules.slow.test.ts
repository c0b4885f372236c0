// Schedules as a user sees them, and their races.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { Fatal, Retry, task } from '../../../src/kit/index.js';
import { addFiredTime, nextUnfiredMs, readFiredTimes } from '../../../src/kit/task/schedules/fired-times.js';
import { Gate, intercepting, setUp, skewed, withLeaderClock, type Fixture } from './fixture.js';

const [hourMs, dayMs] = [3_600_000, 86_400_000];
const runId = (name: string, timeMs: number): string => `${name}@${new Date(timeMs).toISOString()}`;
const firstSchedule = async (f: Fixture) => (await f.jobs.schedules()).schedules[0]!;
const scheduleKeys = async (f: Fixture) => (await f.keys()).filter((key) => /^(cron|ct)\//.test(key));
const firing = /"put":"jobs\/t\/tick@/;

test('a daily schedule starts one task a day, whatever the number of workers and their clocks', async () => {
  await using f = await setUp();
  const runs: string[] = [];
  for (const [name, skewMs] of Object.entries({
    a: 5 * hourMs,
    b: 0,
    c: -hourMs,
  })) {
    const jobs = f.open(name, skewed(skewMs));
    expect(
      await jobs.schedule('daily', {
        cron: '0 9 * * *',
        timeZone: 'Asia/Tokyo',
        input: 'x',
      }),
    ).toBe(name === 'a');
    jobs.work((input, { id }) => void runs.push(`${id} ${input}`));
  }
  const { nextMs } = await firstSchedule(f);
  expect(nextMs % dayMs).toBe(0);
  await f.c.skip(nextMs - f.kv.clock.wallMs() - 60_000);
  expect(runs).toEqual([]);
  await f.c.skip(120_000);
  await f.c.skip(dayMs);
  expect(runs).toEqual([nextMs, nextMs + dayMs].map((timeMs) => `jobs/${runId('daily', timeMs)} x`));
  expect(await f.jobs.unschedule('daily')).toBe(true);
  expect(await f.jobs.unschedule('daily')).toBe(false);
  expect(await scheduleKeys(f)).toEqual([]);
  expect(f.errors).toEqual([]);
});

test('missed times become one run, even if the input changes meanwhile', async () => {
  await using f = await setUp();
  await f.jobs.schedule('tick', { everyMs: hourMs, input: 'old' });
  const { nextMs } = await firstSchedule(f);
  await f.c.skip(5 * hourMs);
  expect(await f.jobs.schedule('tick', { everyMs: hourMs, input: 'new' })).toBe(true);
  f.jobs.work((input) => input);
  expect(await f.jobs.handle(runId('tick', nextMs)).result({ timeoutMs: 5_000 })).toBe('new');
  await f.c.advance(1_000);
  expect(await f.jobs.list('succeeded').all()).toHaveLength(1);
  expect(await firstSchedule(f)).toMatchObject({
    nextMs: nextMs + 5 * hourMs,
    lastTaskId: runId('tick', nextMs),
  });
});

test('a time is skipped while the previous run is unfinished, but not for a dead letter', async () => {
  await using f = await setUp({ timeoutMs: dayMs });
  const gate = new Gate();
  await f.jobs.schedule('tick', { everyMs: hourMs, input: 'x' });
  f.jobs.work(() => gate.pass().then(() => Promise.reject(new Fatal('planned'))), { parallel: 2 });
  for (let hour = 0; hour < 3; hour++) await f.c.skip(hourMs);
  expect(await f.jobs.list('running').all()).toHaveLength(1);
  expect((await firstSchedule(f)).skipped).toBe(2);
  gate.open();
  await f.c.skip(hourMs);
  expect(await f.jobs.list('dead').all()).toHaveLength(2);
});

test('a lower code cannot replace a schedule, and a new timing moves its timer', async () => {
  await using f = await setUp();
  const newer = task(f.kv, 'jobs/', { input: z.string(), code: 2 });
  await f.jobs.schedule('tick', { everyMs: hourMs, input: 'x' });
  expect(await newer.schedule('tick', { everyMs: dayMs, input: 'x' })).toBe(true);
  expect(await f.jobs.schedule('tick', { everyMs: hourMs, input: 'x' })).toBe(false);
  expect(await firstSchedule(f)).toMatchObject({
    name: 'tick',
    everyMs: dayMs,
    code: 2,
  });
  expect(await scheduleKeys(f)).toHaveLength(2);
});

test('a definition that races with a higher code loses', async () => {
  await using f = await setUp();
  const gate = new Gate();
  const late = f.open('late', intercepting(/cron/, gate.hold)).schedule('tick', { everyMs: hourMs, input: 'x' });
  await f.c.waitFor(() => gate.isReached);
  await task(f.kv, 'jobs/', { input: z.string(), code: 2 }).schedule('tick', {
    everyMs: dayMs,
    input: 'x',
  });
  gate.open();
  expect(await late).toBe(false);
});

test('a delayed firing does not bring back a removed schedule', async () => {
  await using f = await setUp();
  const gate = new Gate();
  await f.jobs.schedule('tick', { everyMs: 1_000, input: 'x' });
  f.open('late', intercepting(firing, gate.hold)).work(() => undefined);
  await f.c.waitFor(() => gate.isReached);
  await f.jobs.unschedule('tick');
  gate.open();
  await f.c.advance(3_000);
  expect(await f.keys()).toEqual([]);
});

test('a firing does not overwrite a task that has its id', async () => {
  await using f = await setUp();
  const gate = new Gate();
  await f.jobs.schedule('tick', { everyMs: hourMs, input: 'scheduled' });
  const id = runId('tick', (await firstSchedule(f)).nextMs);
  f.open('late', intercepting(firing, gate.hold)).work((_, { tx }) => tx.increment('runs'));
  await f.c.skip(hourMs);
  expect(gate.isReached).toBe(true);
  await (await f.jobs.start('manual', { id })).result();
  gate.open();
  await f.c.advance(1_000);
  expect(await f.text('runs')).toBe('1');
  expect((await firstSchedule(f)).nextMs).toBeGreaterThan(f.kv.clock.wallMs());
});

test('a schedule that cannot fire is kept and reported, and delays no other', async () => {
  await using f = await setUp();
  for (const name of 'ab') await f.jobs.schedule(name, { everyMs: hourMs, input: name });
  const stored = (await f.text('jobs/cron/a'))!;
  await f.kv.put('jobs/cron/a', stored.replace('"format":1', '"format":3'));
  expect(await f.jobs.schedule('a', { everyMs: dayMs, input: 'a' })).toBe(false);
  const runs: string[] = [];
  f.jobs.work((input) => void runs.push(input));
  await f.c.skip(hourMs);
  expect(runs).toEqual(['b']);
  expect(f.errors.map(({ message }) => message)).toEqual([expect.stringMatching(/jobs\/a cannot fire.*format 3/)]);
  await f.kv.put('jobs/cron/a', stored);
  await f.c.skip(60_000);
  expect(runs).toEqual(['b', 'a']);
});

test('more schedules than one batch fire and are listed in pages', async () => {
  await using f = await setUp();
  const names = Array.from({ length: 70 }, (_, n) => `s${n + 10}`);
  await Promise.all(names.map((name) => f.jobs.schedule(name, { everyMs: dayMs, input: name })));
  f.jobs.work((_, { tx }) => tx.increment('runs'), { parallel: 70 });
  await f.c.skip(dayMs);
  expect(await f.text('runs')).toBe('70');
  const first = await f.jobs.schedules({ limit: 35 });
  const second = await f.jobs.schedules({ limit: 35, after: first.next });
  expect([...first.schedules, ...second.schedules].map(({ name }) => name)).toEqual(names);
  expect(second.next).toBeUndefined();
});

test('refuses a bad name, option or input, and stores nothing', async () => {
  await using f = await setUp();
  await expect(f.jobs.schedule('', { everyMs: hourMs, input: 'x' })).rejects.toThrow('name of a schedule');
  await expect(f.jobs.schedule('a', { every: 1, input: 'x' } as never)).rejects.toThrow('every');
  await expect(f.jobs.schedule('a', { everyMs: hourMs, input: 1 as never })).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
  expect(await f.keys()).toEqual([]);
});

test.each([
  ['ahead', 60_000],
  ['behind', -30_000],
])('a schedule recovers from a clock that was %s, and fires no time twice', async (_, wrongMs) => {
  await using f = await setUp();
  let offsetMs = 0;
  const jobs = f.open(
    'w',
    withLeaderClock(() => offsetMs),
  );
  const ids: string[] = [];
  await jobs.schedule('tick', { everyMs: 5_000, input: 'x' });
  jobs.work((_, { id }) => void ids.push(id));
  await f.c.advance(wrongMs < 0 ? 35_000 : 0);
  offsetMs = wrongMs;
  // This ends between two times, so that no task is still waiting for its claim.
  await f.c.advance(21_000);
  // The records would show which times have fired, but they are deleted after keepMs.
  await f.kv.batch([{ delete: { prefix: 'jobs/t/' } }]);
  offsetMs = 0;
  await f.c.advance(10_000);
  const count = ids.length;
  await f.c.advance(10_000);
  expect(ids.length - count).toBe(2);
  await f.c.advance(wrongMs < 0 ? 0 : 45_000);
  expect([new Set(ids).size, f.errors]).toEqual([ids.length, []]);
});

test.each(['sleeps', 'backs off', 'has a child that sleeps', 'sleeps until a date'])(
  'a run that %s while the clock is ahead ends at the right time',
  async (how) => {
    await using f = await setUp();
    let offsetMs = 0;
    const jobs = f.open(
      'w',
      withLeaderClock(() => offsetMs),
    );
    await jobs.schedule('tick', { everyMs: 20_000, input: 'run' });
    const date = new Date(Math.ceil(f.kv.clock.wallMs()) + dayMs + 60_000);
    let [firstId, beganMs, endedMs, laterRuns] = ['', 0, 0, 0];
    offsetMs = dayMs;
    jobs.work(async (input, { id, attempt, sleep, children }) => {
      if (input === 'run' && id !== (firstId ||= id)) return void laterRuns++;
      beganMs ||= f.kv.clock.nowMs();
      if (how === 'backs off') {
        if (attempt === 1) throw new Retry({ afterMs: 15_000 });
      } else if (how === 'has a child that sleeps' && input === 'run') await children('child', jobs, ['child']);
      else await sleep('nap', how === 'sleeps until a date' ? date : 15_000);
      endedMs = f.kv.clock.nowMs();
    });
    await f.c.waitFor(() => beganMs > 0, { timeoutMs: 30_000 });
    await f.c.advance(500);
    offsetMs = 0;
    await f.c.advance(62_000);
    if (how === 'sleeps until a date') {
      expect(await f.jobs.list('delayed').all()).toMatchObject([{ dueMs: date.getTime() }]);
    } else {
      expect(endedMs - beganMs).toBeGreaterThanOrEqual(15_000);
      expect(endedMs - beganMs).toBeLessThan(27_000);
      expect(laterRuns).toBeGreaterThan(0);
    }
  },
);

test('the fired times of a schedule stay few, and include those of a worker of 0.3.0', () => {
  const timing = { everyMs: 1_000 };
  let fired = readFiredTimes({ lastTaskId: runId('a@b', 5_000) });
  for (let timeMs = 10_000; timeMs <= 400_000; timeMs += 10_000) fired = addFiredTime(fired, timing, timeMs);
  const next = [0, 389_500, 399_000].map((afterMs) => nextUnfiredMs(fired, timing, afterMs));
  expect([fired.length, next]).toEqual([16, [251_000, 391_000, 401_000]]);
});

test.each([{ cron: '30 2 * * *' }, { cron: '0 2 * * *', timeZone: '-01:00' }, { everyMs: 7 * dayMs }])(
  'a time that is due still fires after the schedule has changed to %j',
  async (timing) => {
    await using f = await setUp();
    await f.jobs.schedule('nightly', { cron: '0 2 * * *', input: 'old' });
    const dueMs = (await f.jobs.schedules()).schedules[0]!.nextMs;
    await f.c.skip(dueMs + 7_200_000 - f.kv.clock.wallMs());
    await f.jobs.schedule('nightly', { ...timing, input: 'new' });
    const inputs: string[] = [];
    f.jobs.work((input) => void inputs.push(input));
    await f.c.advance(2_000);
    const [schedule] = (await f.jobs.schedules()).schedules;
    expect([inputs, schedule?.lastTaskId]).toEqual([['new'], `nightly@${new Date(dueMs).toISOString()}`]);
    expect(schedule?.nextMs).toBeGreaterThan(dueMs + dayMs);
  },
);
