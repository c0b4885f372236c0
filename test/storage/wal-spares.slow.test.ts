// Recycling of old WAL segments: that it happens, how many spares are kept, and that it is safe under
// crashes, concurrent reads and a full disk.

import { describe, expect, it } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import type { LogEntry } from '../../src/raft/types.js';
import { segmentHeaderBytes } from '../../src/storage/wal/format.js';
import { openReadOnlyWal } from '../../src/storage/wal/read-only-wal.js';
import { listSegments, segmentPath } from '../../src/storage/wal/segments.js';
import { createWal, type Wal, type WalOptions } from '../../src/storage/wal/wal.js';
import { readAll, World } from './wal-world.js';

const segmentBytes = 8_192;
/** Entries have 900 bytes. */
const entriesPerSegment = 4;

function entry(index: number, bytes = 900): LogEntry {
  return { index, term: 1, kind: 'command', payload: Buffer.alloc(bytes, 1 + (index % 255)) };
}

/** A log whose appends and truncations each run to completion. */
class Bench {
  readonly world = new World(1);
  readonly wal: Wal;
  lastIndex = 0;
  acknowledgedIndex = 0;
  baseIndex = 0;

  constructor(overrides: Partial<WalOptions> = {}) {
    createWal(this.world.options(), { entries: [] });
    this.wal = this.world.open(overrides).wal;
    this.world.run();
  }

  get spares(): string[] {
    return sparesIn(this.world);
  }

  /** The number of files created since the last call. */
  countCreated(): number {
    return this.world.disk.log.splice(0).filter((line) => line.startsWith('createZeroed')).length;
  }

  append(bytes?: number): void {
    const index = ++this.lastIndex;
    this.wal.append({ entries: [entry(index, bytes)] }, () => (this.acknowledgedIndex = index));
    this.world.run();
  }

  fill(segments: number): void {
    for (let i = 0; i < segments * entriesPerSegment; i++) this.append();
  }

  /** Truncates all but the last durable entry. */
  cut(): void {
    this.baseIndex = this.acknowledgedIndex - 1;
    this.wal.recordCommitIndex(this.baseIndex);
    this.wal.truncatePrefix(this.baseIndex);
    this.world.run();
  }
}

function sparesIn(world: World): string[] {
  return world.disk.listSync('wal').filter((name) => name.endsWith('.spare'));
}

/** A log that was truncated by more segments than it keeps as spares. */
function withSpares(): Bench {
  const bench = new Bench();
  bench.fill(8);
  bench.cut();
  expect(bench.spares).toHaveLength(3);
  return bench;
}

describe('recycled segments', () => {
  it('are all that a steady load needs', () => {
    const bench = withSpares();
    bench.countCreated();
    const before = listSegments(bench.world.disk, 'wal')[0] ?? 0;
    for (let round = 0; round < 10; round++) {
      bench.fill(2);
      bench.cut();
      bench.world.advance(40_000);
    }
    expect(listSegments(bench.world.disk, 'wal')[0]).toBeGreaterThanOrEqual(before + 20);
    expect(bench.countCreated()).toBe(0);
  });

  it('hold only zeros after their new header', () => {
    const bench = withSpares();
    const old = bench.spares.map((name) => bench.world.disk.files.get(`wal/${name}`));
    bench.fill(1);
    const path = segmentPath('wal', listSegments(bench.world.disk, 'wal').at(-1) ?? 0);
    expect(old).toContain(bench.world.disk.files.get(path));
    const body = bench.world.disk.bytesOf(path).subarray(segmentHeaderBytes);
    expect(body.equals(Buffer.alloc(segmentBytes - segmentHeaderBytes))).toBe(true);
  });

  it('are not reused if their size differs from that of new segments', () => {
    const bench = new Bench();
    bench.append(30_000);
    bench.fill(3);
    bench.cut();
    expect(bench.spares.length).toBeGreaterThan(0);
    const lengths = [...bench.world.disk.files.values()].map(({ current }) => current.length);
    expect(new Set(lengths)).toEqual(new Set([segmentBytes]));
  });

  it('are counted separately from the log, and all but one are removed after an idle minute', () => {
    const { world, wal } = withSpares();
    expect(wal.logBytes).toBeLessThan(3 * segmentBytes);
    world.advance(59_000);
    wal.setSpaceLow(false);
    expect(wal.spareBytes).toBe(3 * segmentBytes);
    world.advance(1_000);
    wal.setSpaceLow(false);
    world.advance(0);
    expect(sparesIn(world)).toHaveLength(1);
    expect(wal.spareBytes).toBe(segmentBytes);
  });

  it('are removed when the log is closed at any step', () => {
    for (let steps = 0; steps < 30; steps++) {
      const { world, wal, lastIndex } = withSpares();
      for (let i = 1; i <= 8; i++) wal.append({ entries: [entry(lastIndex + i)] }, () => undefined);
      wal.recordCommitIndex(lastIndex);
      wal.truncatePrefix(lastIndex);
      for (let i = 0; i < steps; i++) world.step();
      const ends: unknown[] = [];
      wal.close((error) => {
        ends.push([error, sparesIn(world)]);
        world.disk.log.length = 0;
      });
      world.advance(100_000);
      expect(ends).toEqual([[undefined, []]]);
      expect(world.disk.log).toEqual([]);
    }
  });

  it('are left alone by a read-only open, and removed by the next start', () => {
    const { world, baseIndex, lastIndex } = withSpares();
    const left = world.copy();
    expect(openReadOnlyWal(left.options({ appliedIndexFloor: baseIndex })).lastIndex).toBe(lastIndex);
    expect(sparesIn(left)).toHaveLength(3);
    left.open({ appliedIndexFloor: baseIndex });
    expect(sparesIn(left)).toEqual([]);
  });

  it('leave an intact log without old batches after a power cut at any operation', () => {
    const bench = new Bench();
    const { world } = bench;
    const random = new Prng(7);
    let withSpare = 0;
    const check = (left: World): void => {
      if (sparesIn(left).length > 0) withSpare++;
      const { wal, recoveredState, repairedTail } = left.open({ appliedIndexFloor: bench.baseIndex });
      const { baseIndex, lastIndex } = recoveredState.log;
      expect(lastIndex).toBeGreaterThanOrEqual(bench.acknowledgedIndex);
      expect(readAll(left, wal, baseIndex + 1, lastIndex)).toHaveLength(lastIndex - baseIndex);
      // Only the write in progress may be torn. Any other garbage would be left from the segment's earlier
      // use.
      expect(left.events.length).toBe(repairedTail === undefined ? 0 : 1);
      expect(repairedTail?.bytes ?? 0).toBeLessThan(1_300);
    };
    bench.fill(4);
    world.disk.onChange = () => {
      check(world.copy());
      for (let i = 0; i < 5; i++) check(world.afterPowerCut(random));
    };
    for (let round = 0; round < 2; round++) {
      bench.cut();
      bench.fill(3);
    }
    expect(withSpare).toBeGreaterThan(200);
  });

  it('are not zeroed while a crash could bring back their old name', () => {
    const bench = new Bench();
    const { world } = bench;
    // The log waits for a segment, so the first spare is used at once.
    world.disk.capacityBytes = 4 * segmentBytes;
    bench.fill(3);
    const random = new Prng(7);
    world.disk.onChange = () => {
      for (let i = 0; i < 10; i++) world.afterPowerCut(random).open({ appliedIndexFloor: bench.baseIndex });
    };
    bench.cut();
    expect(world.disk.log).toContain('write wal/0000000001.spare');
  });

  it('give a read in progress no entries and no error', () => {
    const bench = new Bench();
    const { world, wal } = bench;
    bench.fill(4);
    const file = world.disk.openSync(segmentPath('wal', 1), { create: false });
    let resume: (() => void) | undefined;
    const read = file.read.bind(file);
    file.read = (...request) => {
      file.read = read;
      resume = () => read(...request);
    };
    const open = world.disk.openSync.bind(world.disk);
    world.disk.openSync = () => file;
    const responses: unknown[] = [];
    wal.readEntries({ firstIndex: 1, lastIndex: 12, bytesMax: 1e6 }, (...response) => responses.push(response));
    world.run();
    world.disk.openSync = open;
    bench.cut();
    bench.fill(5);
    expect(world.disk.log).toContain('write wal/0000000001.spare');
    expect(responses).toEqual([]);
    resume?.();
    world.run();
    expect(responses).toEqual([[undefined, []]]);
  });

  it.each(['open', 'write', 'sync'])('stop the log when one fails in %s', (failing) => {
    const bench = withSpares();
    bench.world.disk.failure = (operation, path) =>
      operation === failing && path.endsWith('.spare') ? 'EIO' : undefined;
    bench.fill(1);
    expect(bench.world.failures).toMatchObject([{ code: 'DISK', details: { errno: 'EIO' } }]);
  });
});

describe('recycled segments on a nearly full disk', () => {
  it('let the log continue at once when no new file fits', () => {
    const bench = new Bench();
    bench.fill(3);
    bench.world.disk.capacityBytes = 0;
    bench.wal.setSpaceLow(true);
    bench.fill(1);
    expect(bench.wal.isOverQuota).toBe(true);
    bench.cut();
    expect(bench.wal.isOverQuota).toBe(false);
    expect(bench.world.failures).toEqual([]);
  });

  it('are released, and kept again once there is space', () => {
    const bench = withSpares();
    bench.wal.setSpaceLow(true);
    bench.world.run();
    expect(bench.spares).toEqual([]);
    bench.fill(3);
    bench.cut();
    expect(bench.spares).toEqual([]);
    bench.wal.setSpaceLow(false);
    bench.fill(3);
    bench.cut();
    expect(bench.spares).toHaveLength(3);
  });

  it('free space for a new file if overwriting them needs space', () => {
    const bench = withSpares();
    bench.world.disk.failure = (operation, path) =>
      operation === 'write' && path.endsWith('.spare') ? 'ENOSPC' : undefined;
    bench.countCreated();
    bench.fill(1);
    bench.world.advance(1_000);
    expect(bench.spares).toEqual([]);
    expect(bench.countCreated()).toBe(1);
    expect(bench.world.failures).toEqual([]);
  });
});
