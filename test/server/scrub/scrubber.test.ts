// When scrubs run, how fast, and what becomes of their results. Time is virtual.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { mebibyte } from '../../../src/base/settings.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { systemTimers } from '../../../src/server/platform.js';
import { Scrubber, type ScrubberOptions } from '../../../src/server/scrub/scrubber.js';
import { decodeScrubReport } from '../../../src/wire/clients/scrubs.js';

const [minuteMs, hourMs] = [60_000, 3_600_000];
const corruption = new KvorumError('CORRUPT', 'a block has another checksum');

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** A node with 10 MiB of data, which a scrub at the configured rate verifies in ten seconds. */
function setUp({ intervalMs = hourMs, busyMs = 0 } = {}) {
  const node = {
    generation: 0 as number | undefined,
    finding: undefined as KvorumError | undefined,
    failures: [] as Error[],
  };
  const events: NodeEvent[] = [];
  const options: ScrubberOptions = {
    clock: { nowMs: () => Date.now() },
    timers: systemTimers,
    report: (event) => void events.push(event),
    config: { intervalMs, rateBytesMax: mebibyte },
    random: () => 0,
    storageGeneration: () => node.generation,
    verify: async (pace) => {
      for (let slice = 0; slice < 40; slice++) await pace(mebibyte / 4, busyMs);
      return node.finding;
    },
    fail: (error) => void node.failures.push(error),
  };
  const scrubber = new Scrubber(options);
  scrubber.start();
  return { scrubber, node, events, kinds: () => events.map(({ kind }) => kind) };
}

/** Returns what the client would receive next: the state of a report, then the code of the end. */
function request(scrubber: Scrubber): () => (string | undefined)[] {
  let endCode: string | undefined;
  const source = scrubber.open(new Uint8Array(), { wake: () => undefined, end: (code) => (endCode = code) });
  return () => {
    const payload = endCode === undefined ? source.next() : undefined;
    return [payload && decodeScrubReport(payload).state, endCode];
  };
}

test('the first scrub begins minutes after the start, and each further one an interval later', async () => {
  const { scrubber, events, kinds } = setUp();
  await vi.advanceTimersByTimeAsync(5 * minuteMs - 1);
  expect(events).toEqual([]);
  await vi.advanceTimersByTimeAsync(10_001);
  expect(events).toEqual([
    { kind: 'scrubStarted', isRequested: false },
    { kind: 'scrubCompleted', verifiedBytes: 10 * mebibyte, durationMs: 10_000 },
  ]);
  await vi.advanceTimersByTimeAsync(hourMs);
  expect(kinds().slice(2)).toEqual(['scrubStarted']);
  expect(scrubber.stats).toMatchObject({ isRunning: true, ageMs: hourMs });
});

test('a background scrub waits without a warning until the node is a running member', async () => {
  const { node, kinds } = setUp();
  node.generation = undefined;
  await vi.advanceTimersByTimeAsync(10 * minuteMs);
  node.generation = 0;
  await vi.advanceTimersByTimeAsync(2 * minuteMs);
  expect(kinds()).toEqual(['scrubStarted', 'scrubCompleted']);
});

test('an interval of 0 leaves only requested scrubs', async () => {
  const { scrubber, kinds } = setUp({ intervalMs: 0 });
  const receive = request(scrubber);
  await vi.advanceTimersByTimeAsync(48 * hourMs);
  expect(receive()).toEqual(['intact', 'OK']);
  expect(kinds()).toEqual(['scrubStarted', 'scrubCompleted']);
});

test('a scrub that is expensive to compute runs below the configured rate', async () => {
  const { scrubber, events } = setUp({ busyMs: 10 });
  request(scrubber);
  await vi.advanceTimersByTimeAsync(minuteMs);
  expect(events[1]).toMatchObject({ durationMs: 40 * 320 });
});

test('requests during a scrub share the next one', async () => {
  const { scrubber, kinds } = setUp();
  const first = request(scrubber);
  await vi.advanceTimersByTimeAsync(1_000);
  const later = [request(scrubber), request(scrubber)];
  expect([first()[0], later[0]?.()[0]]).toEqual(['running', 'waiting']);
  await vi.advanceTimersByTimeAsync(10_000);
  expect([first()[0], later[0]?.()[0]]).toEqual(['intact', 'running']);
  await vi.advanceTimersByTimeAsync(minuteMs);
  expect(later.map((receive) => receive()[0])).toEqual(['intact', 'intact']);
  expect(kinds().filter((kind) => kind === 'scrubStarted')).toHaveLength(2);
});

test('corruption is reported to every client and stops the node', async () => {
  const { scrubber, node, kinds } = setUp();
  node.finding = corruption;
  const clients = [request(scrubber), request(scrubber)];
  await vi.advanceTimersByTimeAsync(2 * hourMs);
  for (const receive of clients) expect(receive()).toEqual(['corrupt', 'OK']);
  expect(node.failures).toEqual([corruption]);
  expect(kinds()).toEqual(['scrubStarted', 'scrubFoundCorruption']);
});

test('a finding in a store that a snapshot replaced does not stop the node', async () => {
  const { scrubber, node, kinds } = setUp();
  node.finding = corruption;
  const receive = request(scrubber);
  await vi.advanceTimersByTimeAsync(9_999);
  node.generation = 1;
  await vi.advanceTimersByTimeAsync(1);
  expect(node.failures).toEqual([]);
  expect(receive()).toEqual([undefined, 'UNAVAILABLE']);
  node.finding = undefined;
  await vi.advanceTimersByTimeAsync(2 * minuteMs);
  expect(kinds()).toEqual(['scrubStarted', 'scrubInterrupted', 'scrubStarted', 'scrubCompleted']);
});

test('a stop ends the scrub and leaves no timer', async () => {
  const { scrubber, kinds } = setUp();
  request(scrubber);
  await vi.advanceTimersByTimeAsync(1_000);
  scrubber.stop();
  await vi.advanceTimersByTimeAsync(0);
  expect([vi.getTimerCount(), scrubber.stats.isRunning, kinds()]).toEqual([0, false, ['scrubStarted']]);
});
