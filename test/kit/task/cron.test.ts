// The times of schedules, including those around changes of daylight saving.

import { expect, test } from 'vitest';
import { nextTimeMs, parseTiming } from '../../../src/kit/task/schedules/cron.js';

function times(cron: string, timeZone: string, after: string, count: number): string[] {
  const timing = parseTiming({ cron, timeZone });
  let timeMs = Date.parse(`${after}Z`);
  return Array.from({ length: count }, () =>
    new Date((timeMs = nextTimeMs(timing, timeMs))).toISOString().slice(5, 16),
  );
}

test.each([
  ['0 9 * * MON-FRI', 'UTC', '2027-01-01T09:00', '01-04T09:00 01-05T09:00'],
  ['0 0 29 2 *', 'UTC', '2027-01-01T00:00', '02-29T00:00'],
  ['0 12 13 * FRI', 'UTC', '2027-01-07T00:00', '01-08T12:00 01-13T12:00 01-15T12:00'],
  ['0 9 * * *', 'Asia/Kathmandu', '2027-01-01T00:00', '01-01T03:15'],
  ['0 * * * *', 'Asia/Kolkata', '2027-01-01T00:00', '01-01T00:30 01-01T01:30'],
  ['0 9 * * *', '-05:30', '2027-01-01T00:00', '01-01T14:30'],
  ['0 * * * *', '+05:45', '2027-01-01T00:00', '01-01T00:15 01-01T01:15'],
  // Oslo skips 02:00 to 03:00 on 28 March 2027, and repeats that hour on 31 October.
  ['0 9 * * *', 'Europe/Oslo', '2027-03-27T00:00', '03-27T08:00 03-28T07:00'],
  ['30 2 * * *', 'Europe/Oslo', '2027-03-27T00:00', '03-27T01:30 03-28T01:00 03-29T00:30'],
  ['*/20 2-3 * * *', 'Europe/Oslo', '2027-03-28T00:00', '03-28T01:00 03-28T01:20 03-28T01:40 03-29T00:00'],
  ['30 2 * * *', 'Europe/Oslo', '2027-10-30T12:00', '10-31T00:30 11-01T01:30'],
  ['30 2 * * *', 'Europe/Oslo', '2027-10-31T01:10', '11-01T01:30'],
  ['*/30 2 * * *', 'Europe/Oslo', '2027-10-30T12:00', '10-31T00:00 10-31T00:30 11-01T01:00'],
  ['30 * * * *', 'Europe/Oslo', '2027-10-30T23:00', '10-30T23:30 10-31T00:30 10-31T01:30 10-31T02:30'],
  ['30 * * * *', 'Europe/Oslo', '2027-03-28T00:00', '03-28T00:30 03-28T01:30 03-28T02:30'],
  // A gap that ends at midnight, one that starts there, and one of half an hour.
  ['30 23 * * *', 'America/Nuuk', '2024-03-30T12:00', '03-31T01:00 04-01T00:30'],
  ['0 0 * * *', 'America/Santiago', '2024-09-07T12:00', '09-08T04:00 09-09T03:00'],
  ['15 2 * * *', 'Australia/Lord_Howe', '2024-10-05T00:00', '10-05T15:30 10-06T15:15'],
])('%s in %s fires after %s at %s', (cron, timeZone, after, expected) => {
  expect(times(cron, timeZone, after, expected.split(' ').length).join(' ')).toBe(expected);
});

test('an interval fires at its multiples', () => {
  expect([0, 4_999, 5_000].map((afterMs) => nextTimeMs({ everyMs: 5_000 }, afterMs))).toEqual([5_000, 5_000, 10_000]);
});

test('equivalent definitions are stored alike', () => {
  expect(parseTiming({ cron: ' 0\t9  * * *\n' })).toEqual({
    cron: '0 9 * * *',
    timeZone: 'UTC',
  });
});

test.each([
  [{}, 'either cron or everyMs'],
  [{ cron: '* * * * *', everyMs: 1_000 }, 'either cron or everyMs'],
  [{ cron: '* * * * * *' }, 'five fields'],
  [{ cron: '@daily' }, 'five fields'],
  [{ cron: '9:00 * * * *' }, 'five fields'],
  [{ cron: `${'1,'.repeat(300)}1 * * * *` }, 'at most 500 characters'],
  [{ cron: '61 * * * *' }, 'minute'],
  [{ cron: '*/0 * * * *' }, 'is invalid'],
  [{ cron: '0 0 30 2 *' }, 'no date matches'],
  [{ cron: '* * * * *', timeZone: 'Europe/Atlantis' }, 'IANA name'],
  [{ cron: '* * * * *', timeZone: '+25:00' }, 'IANA name'],
  [{ everyMs: 999 }, 'everyMs must be an integer 1000'],
  [{ everyMs: 1_000, timeZone: 'UTC' }, 'only to cron'],
])('refuses invalid timing %#', (timing, message) => {
  expect(() => parseTiming(timing)).toThrow(message);
});
