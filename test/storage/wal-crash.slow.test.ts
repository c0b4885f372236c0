// Power cuts and killed processes at every operation. From any resulting disk image the log opens cleanly,
// with every acknowledged write in order and nothing that was not appended.

import { describe, expect, it } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { createWal, walExists, type OpenedWal, type WalUnit } from '../../src/storage/wal/wal.js';
import { listSegments } from '../../src/storage/wal/segments.js';
import { randomWrite, readState, WalModel, World } from './wal-world.js';

const first: WalUnit = {
  hardState: { currentTerm: 1, votedFor: 'n1', commitIndex: 1 },
  entries: [{ index: 1, term: 1, kind: 'configuration', payload: Buffer.alloc(300, 1) }],
};

/** One process run on one disk, with the expected log contents after each write. */
class ProcessRun {
  readonly world: World;
  readonly twins: WalModel[];
  /** The commit index known when each write was appended. */
  private readonly commitIndexes: number[];
  /** Writes up to this one were reported durable. */
  acknowledged = 0;
  commitIndex: number;
  private readonly opened: OpenedWal;

  constructor(world: World, model: WalModel, commitIndex: number) {
    this.world = world;
    this.twins = [model];
    this.commitIndex = Math.min(commitIndex, model.lastIndex);
    this.commitIndexes = [this.commitIndex];
    this.opened = world.open({
      recentEntriesBytesMax: world.random.pick([0, 1_000, 1e9]),
      appliedIndexFloor: model.baseIndex,
    });
  }

  /** The highest index that a store could have applied. */
  get appliedIndex(): number {
    return Math.min(
      this.commitIndexes[this.acknowledged] as number,
      (this.twins[this.acknowledged] as WalModel).lastIndex,
    );
  }

  /** Appends a random write or a new base, and lets some time pass. */
  act(): void {
    const { random } = this.world;
    const { wal } = this.opened;
    const model = (this.twins.at(-1) as WalModel).copy();
    if (random.chance(0.1) && this.appliedIndex > model.baseIndex) {
      const index = random.integer(model.baseIndex + 1, this.appliedIndex);
      model.truncatePrefix(index);
      this.twins.push(model);
      this.commitIndexes.push(this.commitIndex);
      wal.recordCommitIndex(this.commitIndex);
      wal.truncatePrefix(index);
    } else {
      if (random.chance(0.5)) this.commitIndex = random.integer(this.commitIndex, model.lastIndex);
      wal.recordCommitIndex(this.commitIndex);
      const unit = randomWrite(random, model, this.commitIndex);
      this.twins.push(model);
      this.commitIndexes.push(this.commitIndex);
      const position = this.twins.length - 1;
      wal.append(unit, () => {
        expect(this.acknowledged).toBeLessThan(position);
        this.acknowledged = position;
      });
    }
    if (random.chance(0.1)) this.world.advance(random.integer(1, 250));
    for (let steps = random.integer(0, 12); steps > 0; steps--) this.world.step();
  }

  /**
   * Recovers the disk that this run left and returns the matching model state. Fails if no allowed state
   * matches.
   */
  check(left: World): WalModel {
    const found = readState(left, left.open({ appliedIndexFloor: this.appliedIndex }));
    const allowed = this.twins.slice(this.acknowledged).map((model) => model.describe());
    const position = allowed.lastIndexOf(found);
    if (position < 0) expect(found).toBe(allowed[0]);
    return this.twins[this.acknowledged + position] as WalModel;
  }
}

describe('a log after a crash', () => {
  it('holds what was acknowledged, at whatever operation the power failed', () => {
    let images = 0;
    let segments = 0;
    for (let seed = 1; seed <= 25; seed++) {
      let world = new World(seed);
      createWal(world.options(), first);
      let model = new WalModel();
      model.apply(first);
      let commitIndex = 1;
      for (let generation = 0; generation < 3; generation++) {
        const run: ProcessRun = new ProcessRun(world, model, commitIndex);
        const images0 = images;
        world.disk.onChange = () => {
          if (!world.random.chance(0.08)) return;
          const random = new Prng(world.random.uint32());
          run.check(random.chance(0.2) ? world.copy() : world.afterPowerCut(random));
          images++;
        };
        for (let i = world.random.integer(10, 30); i > 0; i--) run.act();
        world.disk.onChange = () => undefined;
        expect(images).toBeGreaterThan(images0);
        expect(world.failures).toEqual([]);
        const left = world.afterPowerCut(new Prng(seed * 7 + generation));
        model = run.check(left.copy());
        commitIndex = run.commitIndex;
        world = left;
      }
      segments = Math.max(segments, ...listSegments(world.disk, 'wal'));
    }
    expect(images).toBeGreaterThan(500);
    expect(segments).toBeGreaterThan(5);
  });

  it('is complete or absent after a crash during its creation', () => {
    const model = new WalModel();
    model.apply(first);
    let whole = 0;
    let absent = 0;
    for (let seed = 1; seed <= 40; seed++) {
      const world = new World(seed);
      world.disk.onChange = () => {
        const left = world.afterPowerCut(new Prng(world.random.uint32()));
        if (walExists(left.disk, 'wal')) {
          whole++;
          expect(readState(left, left.open())).toBe(model.describe());
        } else {
          absent++;
          createWal(left.options(), first);
          expect(readState(left, left.open())).toBe(model.describe());
        }
      };
      createWal(world.options(), first);
      world.disk.onChange = () => undefined;
      const left = world.afterPowerCut(new Prng(seed));
      expect(walExists(left.disk, 'wal')).toBe(true);
    }
    expect(whole).toBeGreaterThan(0);
    expect(absent).toBeGreaterThan(0);
  });

  it('survives a second crash while a torn tail is being repaired', () => {
    let repaired = 0;
    for (let seed = 1; seed <= 100; seed++) {
      let acknowledged = 0;
      const world = new World(seed);
      createWal(world.options(), first);
      const model = new WalModel();
      model.apply(first);
      const run = new ProcessRun(world, model, 1);
      let left = world.afterPowerCut(new Prng(seed));
      world.disk.onChange = () => {
        if (world.disk.log.at(-1)?.startsWith('write wal/0') !== true || !world.random.chance(0.5)) return;
        left = world.afterPowerCut(new Prng(seed));
        acknowledged = run.acknowledged;
      };
      for (let i = 0; i < 6; i++) run.act();
      run.acknowledged = acknowledged;
      left.disk.onChange = () => void run.check(left.afterPowerCut(new Prng(left.random.uint32())));
      const opened = left.open({ appliedIndexFloor: run.appliedIndex });
      if (opened.repairedTail !== undefined) repaired++;
      left.disk.onChange = () => undefined;
      run.check(left.copy());
    }
    expect(repaired).toBeGreaterThan(10);
  });

  it('does not trust what a failed sync left in the page cache', () => {
    const world = new World(5);
    createWal(world.options(), first);
    const { wal } = world.open();
    world.run();
    world.disk.failure = (operation) => (operation === 'sync' ? 'EIO' : undefined);
    wal.append({ entries: [{ index: 2, term: 1, kind: 'command', payload: Buffer.alloc(50, 2) }] }, () => {
      expect.unreachable('acknowledged after a failed sync');
    });
    world.run();
    expect(world.failures).toHaveLength(1);
    // The process starts again on the same machine: the entry is readable there, but not on the disk.
    world.disk.failure = () => undefined;
    const opened = world.open();
    expect(opened.recoveredState.log.lastIndex).toBe(2);
    for (let seed = 0; seed < 20; seed++) {
      expect(world.afterPowerCut(new Prng(seed)).open().recoveredState.log.lastIndex).toBe(2);
    }
  });
});
