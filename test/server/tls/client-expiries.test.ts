// Which client certificates a node reports as expiring, and for how long.

import { expect, test } from 'vitest';
import { ClientExpiries, reportedUsersMax } from '../../../src/server/tls/client-expiries.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { VirtualTime } from '../../fake-time.js';

const dayMs = 86_400_000;

function start() {
  const time = new VirtualTime();
  const events: NodeEvent[] = [];
  const expiries = new ClientExpiries({
    clock: time.clock,
    timers: time.timers,
    report: (event) => void events.push(event),
  });
  const connect = (user: string, lifetimeDays: number, leftDays: number): (() => void) => {
    const expiresAtMs = time.nowMs + leftDays * dayMs;
    return expiries.track({ user, validFromMs: expiresAtMs - lifetimeDays * dayMs, expiresAtMs });
  };
  const listAfter = (days: number): string[] => {
    time.nowMs += days * dayMs;
    time.run(5_000);
    return expiries.listExpiring().map(({ user, leftMs }) => `${user} ${Math.round(leftMs / dayMs)}`);
  };
  return { time, events, connect, listAfter };
}

test('an instance that keeps its old certificate is logged daily, although others have renewed theirs', () => {
  const { events, connect, listAfter } = start();
  connect('orders', 365, 365);
  expect(listAfter(334)).toEqual([]);
  expect(listAfter(2)).toEqual(['orders 29']);
  connect('orders', 365, 365);
  listAfter(0.9);
  expect(events).toEqual([
    { kind: 'clientCertificateExpiring', user: 'orders', expiresAt: '1971-01-01T00:00:00.000Z' },
  ]);
  expect([listAfter(30), events.length]).toEqual([['orders -2'], 2]);
});

test.each([1 / 24, 1, 90])('a certificate of %d days is reported only if it is presented near its end', (days) => {
  const { events, connect, listAfter } = start();
  connect('orders', days, days / 5);
  expect([listAfter(days), events]).toEqual([[], []]);
  connect('orders', days, days / 20);
  expect(listAfter(0)).toHaveLength(1);
});

test('a closed connection is reported for some minutes, or until its user presents a renewed certificate', () => {
  const { connect, listAfter } = start();
  connect('job', 365, 2)();
  connect('script', 365, 1)();
  expect(listAfter(0)).toEqual(['script 1', 'job 2']);
  connect('job', 365, 365)();
  expect(listAfter(0)).toEqual(['script 1']);
  expect(listAfter(0.01)).toEqual([]);
});

test('the gauge has the most urgent users, and the log names all', () => {
  const { time, events, connect, listAfter } = start();
  for (let at = 100; at > 0; at--) connect(`user${at}`, 365, at / 10);
  const listed = listAfter(0);
  expect([listed.length, listed[0]]).toEqual([reportedUsersMax, 'user1 0']);
  time.run(600_000);
  expect(events).toHaveLength(100);
});
