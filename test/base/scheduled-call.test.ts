import { expect, test } from 'vitest';
import { ScheduledCall } from '../../src/base/scheduled-call.js';

function createTimers() {
  const queued: [when: string | number, callback: () => void][] = [];
  return {
    queued,
    defer: (callback: () => void) => void queued.push(['deferred', callback]),
    atTickEnd: (callback: () => void) => void queued.push(['tick end', callback]),
    set: (delayMs: number, callback: () => void) => queued.push([delayMs, callback]) as never,
    runNext: () => queued.shift()?.[1](),
  };
}

test('requests share the pending call, and the function may request the next one', () => {
  const timers = createTimers();
  let callCount = 0;
  const call = new ScheduledCall(() => {
    if (++callCount === 1) call.atTickEnd(timers);
  });
  call.after(timers, 5);
  call.defer(timers);
  call.atTickEnd(timers);
  expect([callCount, call.isPending, timers.queued.map(([when]) => when)]).toEqual([0, true, [5]]);
  timers.runNext();
  expect([callCount, timers.queued.map(([when]) => when)]).toEqual([1, ['tick end']]);
  timers.runNext();
  expect([callCount, call.isPending, timers.queued]).toEqual([2, false, []]);
});

test('a halt drops the pending call and all later requests', () => {
  const timers = createTimers();
  let callCount = 0;
  const call = new ScheduledCall(() => callCount++);
  call.defer(timers);
  call.halt();
  timers.runNext();
  call.defer(timers);
  expect([callCount, call.isPending, timers.queued]).toEqual([0, false, []]);
});
