// The timing of storage calls, through the error boundary that registers them.

import { mkdtempSync, rmSync, write, writev, writevSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { Disk, DiskFile, DoneCallback } from '../../../src/base/env.js';
import type { StoreManager } from '../../../src/kv/store.js';
import { guardDisk, guardStores } from '../../../src/server/error-boundary.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { systemTimers } from '../../../src/server/platform.js';
import { StorageCalls } from '../../../src/server/resources/storage-calls.js';
import { NodeDisk } from '../../../src/storage/disk/node-disk.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function createWorld(given: Partial<Disk>) {
  const events: NodeEvent[] = [];
  const clock = { nowMs: () => Date.now(), wallMs: () => Date.now() };
  const report = (event: NodeEvent): void => void events.push(event);
  const calls = new StorageCalls({ clock, blockingCallClock: clock, timers: systemTimers, report, hungAfterMs: 5_000 });
  return { events, calls, disk: guardDisk(given as Disk, (run) => run(), calls) };
}

test('each call that hangs is reported once with its name and duration, and again when it finishes', () => {
  const callbacks: DoneCallback[] = [];
  const { events, calls, disk } = createWorld({ syncDirectory: (_path, done) => void callbacks.push(done) });
  for (const path of ['quick', 'wal', '.']) {
    disk.syncDirectory(path, () => undefined);
    vi.advanceTimersByTime(1_000);
  }
  callbacks[0]?.(undefined);
  expect([events, calls.warning]).toEqual([[], '']);
  vi.advanceTimersByTime(9_000);
  expect(calls.warning).toBe('a storage call is hung: the sync of the directory wal has taken 11000 ms so far');
  for (const done of callbacks.slice(1)) done(undefined);
  expect(events).toEqual([
    { kind: 'storageCallHung', call: 'sync of the directory wal', forMs: 5_000 },
    { kind: 'storageCallHung', call: 'sync of the data directory', forMs: 5_000 },
    { kind: 'storageCallFinished', call: 'sync of the directory wal', tookMs: 11_000 },
    { kind: 'storageCallFinished', call: 'sync of the data directory', tookMs: 10_000 },
  ]);
  expect([calls.warning, calls.hungCallCount]).toEqual(['', 2]);
});

test('a call that blocks the event loop is reported when it returns', () => {
  const { events, disk } = createWorld({ renameSync: () => void vi.advanceTimersByTime(6_000) });
  disk.renameSync('a.tmp', 'a');
  expect(events).toEqual([{ kind: 'storageCallFinished', call: 'renaming of a.tmp', tookMs: 6_000 }]);
});

test('a call that throws is not pending, and a stop leaves no timer', () => {
  const { calls, disk } = createWorld({ freeBytes: () => expect.fail('refused') });
  expect(() => disk.freeBytes(() => undefined)).toThrow('refused');
  calls.stop();
  expect([calls.oldest(), vi.getTimerCount()]).toEqual([undefined, 0]);
});

test('the opening of a store is hung only once it stops advancing', () => {
  const { events, calls } = createWorld({});
  const open = vi.fn<StoreManager['open']>();
  guardStores({ open, list: vi.fn(), remove: vi.fn() }, (run) => run(), calls).open('db', () => undefined);
  for (let step = 0; step < 10; step++) {
    vi.advanceTimersByTime(4_000);
    open.mock.lastCall?.[2]?.();
  }
  expect([events, calls.warning]).toEqual([[], '']);
  vi.advanceTimersByTime(5_000);
  expect(events).toEqual([{ kind: 'storageCallHung', call: 'opening of the store db', forMs: 5_000 }]);
});

test('the creation of a segment is not hung while its writes advance', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-calls-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const slowWrite = (...args: Parameters<typeof write>): void => {
    vi.advanceTimersByTime(1_000);
    write(...args);
  };
  const startedMs = Date.now();
  const { events, disk } = createWorld(
    new NodeDisk(directory, { write: slowWrite as typeof write, writev, writevSync }),
  );
  const file = await new Promise<DiskFile | undefined>((resolve) =>
    disk.createZeroed('a', 1_048_576, (_, created) => resolve(created)),
  );
  file?.closeSync();
  expect([events, Date.now() - startedMs]).toEqual([[], 16_000]);
});
