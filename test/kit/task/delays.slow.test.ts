// Lists of backoff delays, postponing, and the times that a schedule has missed.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { Postpone, task } from '../../../src/kit/index.js';
import { countTimes, nextTimeMs } from '../../../src/kit/task/schedules/cron.js';
import { boom, setUp, upTo, type Fixture } from './fixture.js';

const hourMs = 3_600_000;

test.each([
  [undefined, [100, 20_000, 200_000]],
  [5, [100, 20_000, 200_000, 200_000]],
])('a list of delays is followed in order (attempts: %s)', async (attempts, expectedMs) => {
  await using f = await setUp({ backoffMs: [100, 20_000, 200_000], attempts });
  const timesMs: number[] = [];
  f.jobs.work(() => (timesMs.push(f.c.now), boom()), { ttlMs: 600_000 });
  await expect((await f.jobs.start('x')).result()).rejects.toThrow(/boom/);
  const ratios = timesMs.slice(1).map((timeMs, at) => (timeMs - (timesMs[at] ?? 0)) / (expectedMs[at] ?? 0));
  expect(ratios.map((ratio) => ratio >= 1 && ratio < 1.4)).toEqual(expectedMs.map(() => true));
});

test.each([[[]], [[1, -1]], [[1, '2']], [upTo(101)]])('the list %j is refused', async (backoffMs) => {
  await using f = await setUp();
  expect(() => task(f.kv, 'x/', { input: z.string(), backoffMs: backoffMs as number[] })).toThrow(/^backoffMs/);
});

test.each(['handler', 'step', 'undo'])(
  'a %s postpones its task without an attempt, an error or a write',
  async (where) => {
    await using f = await setUp({ attempts: 1 });
    const calls: [timeMs: number, attempt: number][] = [];
    const act = ({ tx, attempt }: { tx: Parameters<Fixture['jobs']['in']>[0]; attempt: number }): void => {
      tx.increment('writes');
      if (calls.push([f.c.now, attempt]) <= 3) throw new Postpone({ afterMs: 1_000 });
    };
    f.jobs.work(async (_, context) => {
      if (where === 'handler') return act(context);
      await context.step('a', where === 'step' ? { run: act } : { run: () => undefined, undo: act });
      if (where === 'undo') boom();
    });
    await f.reach(await f.jobs.start('x'), where === 'undo' ? 'dead' : 'succeeded');
    expect([calls.map(([, attempt]) => attempt), await f.text('writes')]).toEqual([[1, 1, 1, 1], '1']);
    expect((calls[3]?.[0] ?? 0) - (calls[0]?.[0] ?? 0)).toBeGreaterThan(3_000);
    expect(f.errors).toHaveLength(where === 'undo' ? 1 : 0);
  },
);

describe('after five missed times', () => {
  test.each([
    [undefined, [0], 4],
    [3, [2, 3, 4], 2],
    [10, [0, 1, 2, 3, 4], 0],
  ])('catchUp %s runs the times %j, one after the other', async (catchUp, expected, skipped) => {
    await using f = await setUp();
    await f.jobs.schedule('invoice', { everyMs: 10_000, input: 'x', catchUp });
    const firstMs = (await f.jobs.schedules()).schedules[0]?.nextMs ?? 0;
    await f.c.advance(firstMs + 41_000 - f.kv.clock.wallMs());
    const log: unknown[] = [];
    f.jobs.work(
      (_, { scheduledMs = NaN }) => (
        log.push((scheduledMs - firstMs) / 10_000),
        f.kv.clock.sleep(500).then(() => log.push('end'))
      ),
      { parallel: 5 },
    );
    await f.c.advance(8_000);
    expect(log).toEqual(expected.flatMap((time) => [time, 'end']));
    expect((await f.jobs.schedules()).schedules).toMatchObject([{ skipped, nextMs: firstMs + 50_000 }]);
    expect([(await f.keys()).filter((key) => key.startsWith('ct/')).length, f.errors]).toEqual([1, []]);
  });
});

test('a schedule changes with its options, and gives its runs their group', async () => {
  await using f = await setUp();
  const base = { everyMs: 1_000, input: 'x' };
  const changes = [{}, { catchUp: 2 }, { catchUp: 2 }, {}, { group: 'a', priority: 3 }];
  const results: boolean[] = [];
  for (const change of changes) results.push(await f.jobs.schedule('s', { ...base, ...change }));
  expect(results).toEqual([true, true, false, true, true]);
  f.jobs.work(() => undefined);
  await f.c.advance(1_500);
  expect((await f.jobs.list('succeeded', { group: 'a' }).all())[0]).toMatchObject({ priority: 3 });
  await expect(f.jobs.schedule('s', { ...base, catchUp: 1_001 })).rejects.toThrow(
    /catchUp must be an integer 1 .. 1000/,
  );
});

test.each([
  ['30 2 * * *', 'Europe/Oslo'],
  ['15 * * * MON-FRI,SUN', 'Europe/Oslo'],
  ['0 0,23 * * *', 'America/Santiago'],
  ['*/20 0-3 * * *', 'America/Havana'],
  ['0 9 1,15 * *', 'UTC'],
])('the times of %s in %s are counted across changes of the clocks', (cron, timeZone) => {
  for (const start of ['2027-03-10T07:07Z', '2027-10-24T22:30Z']) {
    const [timing, afterMs] = [{ cron, timeZone }, Date.parse(start)];
    const untilMs = afterMs + 27.3 * 24 * hourMs;
    let count = 0;
    for (let timeMs = nextTimeMs(timing, afterMs); timeMs <= untilMs; timeMs = nextTimeMs(timing, timeMs)) count++;
    expect(countTimes(timing, afterMs, untilMs)).toBe(count);
  }
});

test('a year of missed minutes is counted by days', () => {
  const afterMs = Date.parse('2027-01-01T00:00Z');
  expect(countTimes({ cron: '* * * * *' }, afterMs, afterMs + 365 * 24 * hourMs)).toBe(525_600);
});
