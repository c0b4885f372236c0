// A busy listener accepts waiting connections before deferred work, and starts HTTP requests in time slices.

import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { setImmediate as nextTick } from 'node:timers/promises';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { systemTimers } from '../../src/server/platform.js';
import { acceptPhaseMsMax, AcceptPriority } from '../../src/transport/accept-priority.js';
import { listenOn } from '../../src/transport/bind.js';
import { Http1Scheduler, requestsPerBatch, timeSliceMsMax } from '../../src/transport/http1-scheduler.js';

let nowMs = 0;

beforeEach(() => {
  nowMs = Math.ceil(performance.now()) + acceptPhaseMsMax;
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
});
afterEach(() => vi.restoreAllMocks());

test("a node's deferred work waits for the connections in the kernel's queue, and keeps its order", async () => {
  const events: string[] = [];
  const server = createServer((socket) => (events.push('accept'), socket.destroy()));
  onTestFinished(() => void server.close());
  const { port } = await listenOn(server, { host: '127.0.0.1', port: 0, report: () => undefined });
  for (let i = 0; i < 20; i++) connect(port, '127.0.0.1').on('error', () => undefined);
  await once(server, 'connection');
  systemTimers.atTickEnd(() => events.push('flush'));
  await new Promise<void>((resolve) => systemTimers.defer(resolve));
  expect(events).toEqual([...Array<string>(20).fill('accept'), 'flush']);
});

test('an endless flood of connections leaves half of the time to deferred work', async () => {
  const priority = new AcceptPriority();
  const waitsMs: number[] = [];
  for (let tick = 0; tick < 200; tick++, nowMs++) {
    const deferredAtMs = nowMs;
    priority.onAccepted();
    priority.defer(() => waitsMs.push(nowMs - deferredAtMs));
    await nextTick();
  }
  expect(Math.max(...waitsMs)).toBe(acceptPhaseMsMax);
  expect(waitsMs.filter((waitMs) => waitMs === 0)).toHaveLength(100);
});

test('HTTP requests beyond a time slice start in later ticks, in order', async () => {
  const scheduler = new Http1Scheduler();
  const started: number[] = [];
  const all = [...Array(4 * requestsPerBatch).keys()];
  const serve = async (request: number): Promise<void> => {
    await scheduler.waitForTurn();
    started.push(request);
    nowMs += timeSliceMsMax / requestsPerBatch;
  };
  for (const request of all) void serve(request);
  for (const batches of [2, 3, 4]) {
    await nextTick();
    expect(started).toEqual(all.slice(0, batches * requestsPerBatch));
  }
  expect(scheduler.waitForTurn()).toBeUndefined();
});
