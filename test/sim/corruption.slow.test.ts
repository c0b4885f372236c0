// Tests injected disk corruption: what it changes, what it must spare, and how nodes react in hand-written
// plans.

import { describe, expect, it } from 'vitest';
import type { Disk, DiskFile } from '../../src/base/env.js';
import { KvorumError } from '../../src/base/errors.js';
import type { CorruptionKind, Fault } from '../../src/sim/plan/faults.js';
import { corruptDisk } from '../../src/sim/world/machine/corruption.js';
import type { Plan, PlannedOperation } from '../../src/sim/plan/plan.js';
import { Scheduler } from '../../src/sim/world/scheduler.js';
import { runSimulation, type SimulationResult } from '../../src/sim/run/simulator.js';
import { VirtualDisk, type DiskTimes } from '../../src/sim/world/disk/disk.js';
import { VirtualStores } from '../../src/sim/world/disk/stores.js';
import { planWith } from './regressions.js';
import { processOn, runFor } from './world.js';

const times: DiskTimes = { writeUsMin: 5, writeUsMean: 50, syncUsMin: 20, syncUsMean: 200 };
const filled = (length: number, byte: number): Uint8Array => new Uint8Array(length).fill(byte);
const errnoOf = (error: unknown): unknown => (KvorumError.is(error, 'DISK') ? error.details['errno'] : String(error));

function diskWith(more: Partial<DiskTimes> = {}) {
  const scheduler = new Scheduler();
  const machine = new VirtualDisk(scheduler, 1, 'n1', { ...times, ...more });
  const stores = new VirtualStores(scheduler, 1, 'n1', { readUsMean: 1, batchUsMin: 1, batchUsMean: 1 });
  const disk: Disk = machine.attach(processOn(scheduler));
  return { scheduler, machine, stores, disk };
}

/** A file of ten blocks of 1,000 bytes, each synced separately. */
function fileOfTen(disk: Disk): DiskFile {
  const file = disk.openSync('log', { create: true });
  for (let i = 0; i < 10; i++) {
    file.writeSync(1_000 * i, filled(1_000, i + 1));
    file.syncSync();
  }
  disk.syncDirectorySync('');
  return file;
}

describe('a disk', () => {
  it('has one durable bit flipped, never in the most recently synced data', () => {
    for (let i = 0; i <= 20; i++) {
      const { machine, stores, disk } = diskWith();
      const before = fileOfTen(disk).readSync(0, 10_000);
      expect(corruptDisk('bitFlip', i / 20, machine, stores)?.description).toMatch(/^bit \d of byte \d+ of file 1/);
      machine.crash({ kind: 'power', unsynced: 'none', entries: 'none' });
      const after = disk.openSync('log', { create: false }).readSync(0, 10_000);
      const changed = [...after.keys()].filter((at) => after[at] !== before[at]);
      expect(changed).toHaveLength(1);
      expect(changed[0]).toBeLessThan(7_000);
    }
  });

  it('has a sector written to the wrong location', () => {
    const { machine, stores, disk } = diskWith();
    fileOfTen(disk);
    const description = corruptDisk('misdirected', 0.1, machine, stores)?.description ?? '';
    expect(description).toMatch(/^sector 1 of file 1 was written to sector \d+$/);
    const to = 512 * Number(description.split(' ').at(-1));
    expect(to).toBeGreaterThan(512);
    expect(to + 512).toBeLessThanOrEqual(7_168);
    const after = disk.openSync('log', { create: false });
    expect(after.readSync(512, 512)).toEqual(filled(512, 0));
    expect(after.readSync(to, 512)).toEqual(new Uint8Array([...filled(488, 1), ...filled(24, 2)]));
  });

  it('is not corrupted while all its data is new', () => {
    const { machine, stores, disk } = diskWith();
    disk.openSync('log', { create: true }).writeSync(0, filled(1_000, 1));
    for (const corruption of ['bitFlip', 'misdirected', 'storeOpen', 'storeValue'] as const) {
      expect(corruptDisk(corruption, 0.5, machine, stores)).toBeUndefined();
    }
  });

  it('can be wiped or rolled back to a copy', () => {
    const { machine, stores, disk } = diskWith();
    const file = fileOfTen(disk);
    const copy = machine.copy();
    file.writeSync(0, filled(500, 99));
    machine.restore(copy);
    expect(disk.openSync('log', { create: false }).readSync(0, 500)).toEqual(filled(500, 1));
    corruptDisk('wipe', 0, machine, stores);
    expect(disk.listSync('')).toEqual([]);
    machine.restore(copy);
    expect(disk.openSync('log', { create: false }).sizeSync()).toBe(10_000);
  });

  it('may keep a partial sector, or a file size without its data', () => {
    const sizes = new Set<number>();
    let zeroTails = 0;
    for (let seed = 1; seed <= 200; seed++) {
      const scheduler = new Scheduler();
      const machine = new VirtualDisk(scheduler, seed, 'n1', {
        ...times,
        unitBytes: 4_096,
        tearsUnits: true,
      });
      const disk = machine.attach(processOn(scheduler));
      const file = disk.openSync('a', { create: true });
      disk.syncDirectorySync('');
      file.writeSync(0, filled(10_000, 7));
      machine.crash({ kind: 'power', unsynced: seed % 2 === 0 ? 'prefix' : 'subset', entries: 'none' });
      const kept = disk.openSync('a', { create: false }).readSync(0, 10_000);
      sizes.add(kept.length);
      if (kept.length === 10_000 && kept.at(-1) === 0) zeroTails++;
    }
    expect([...sizes].some((size) => size % 512 !== 0 && size !== 10_000)).toBe(true);
    expect(sizes).toContain(8_192);
    expect(zeroTails).toBeGreaterThan(0);
  });

  it('fails one read, and one write after its first half', () => {
    const { scheduler, machine, disk } = diskWith();
    const file = fileOfTen(disk);
    machine.failNextRead = true;
    expect(() => file.readSync(0, 10)).toThrow(/EIO/);
    expect(file.readSync(0, 10)).toEqual(filled(10, 1));
    machine.failNextRead = true;
    const seen: unknown[] = [];
    file.read(0, 10, (error) => seen.push(errnoOf(error)));
    runFor(scheduler, 100_000);
    machine.failNextWrite = 'part';
    file.write(0, [filled(50, 2), filled(50, 3)], (error) => seen.push(errnoOf(error)));
    runFor(scheduler, 100_000);
    expect(seen).toEqual(['EIO', 'EIO']);
    expect(file.readSync(0, 100)).toEqual(new Uint8Array([...filled(50, 2), ...filled(50, 1)]));
  });

  it('has occasional latency spikes', () => {
    const { scheduler, machine, disk } = diskWith();
    const file = fileOfTen(disk);
    machine.latencySpikes = { chance: 0.5, spikeUs: 100_000 };
    const tookUs: number[] = [];
    for (let i = 0; i < 40; i++) {
      const requestedUs = scheduler.nowUs;
      file.read(0, 1, () => tookUs.push(scheduler.nowUs - requestedUs));
      runFor(scheduler, 200_000);
    }
    const late = tookUs.filter((us) => us > 100_000).length;
    expect(late).toBeGreaterThan(5);
    expect(late).toBeLessThan(35);
  });
});

/** Runs three nodes and a client that writes constantly, and corrupts the disk of n2 midway. */
function runCorrupted(damages: readonly CorruptionKind[], more: Partial<Plan> = {}): SimulationResult {
  const faults = damages.map((damage, i): Fault => {
    const position = 0.3 + 0.1 * i;
    return { kind: 'damage', atMs: 3_000 + 1_500 * i, node: 1, downMs: 300, damage, position };
  });
  const plan = planWith(5, faults);
  const operations = Array.from({ length: 120 }, (_, i): PlannedOperation => {
    const kind = i % 4 === 3 ? 'get' : 'put';
    return { atMs: 800 + 50 * i, client: 0, kind, key: `key/${i % 5}`, condition: 'any', valueBytes: 100 };
  });
  const clients = [{ name: 'c1', concurrency: 4, timeoutMs: 5_000 }];
  return runSimulation({ ...plan, clients, operations, ...more });
}

describe('a member', () => {
  it('with a corrupt log or store repairs itself from its peers and votes again', () => {
    for (const corruption of ['bitFlip', 'misdirected', 'storeOpen'] as const) {
      const { violations, coverage } = runCorrupted([corruption]);
      expect(violations, corruption).toEqual([]);
      expect(coverage).toMatchObject({
        'corruption detected': 1,
        'member rebuilt': 1,
        'member votes again': 1,
      });
    }
  });

  it('recovers from repeated corruption', () => {
    const { violations, coverage } = runCorrupted(['storeOpen', 'bitFlip', 'storeOpen']);
    expect(violations).toEqual([]);
    expect(coverage['member votes again']).toBeGreaterThan(1);
  });

  it('never returns a corrupt value', () => {
    const { violations, coverage } = runCorrupted(['storeValue', 'storeValue']);
    expect(violations).toEqual([]);
    expect(coverage['damage: storeValue']).toBe(2);
  });

  // This test and the next cover an empty or outdated directory under a member's id (etcd#13509, etcd#10817).
  it('with a wiped disk stops permanently, and the others continue', () => {
    const core = { nodes: [0, 2], others: [{ node: 1, state: 'sick' }] } as const;
    const { violations, coverage } = runCorrupted(['wipe'], { core });
    expect(violations).toEqual([]);
    expect(coverage['stopped without its identity']).toBe(1);
    // Requiring it to converge with the others fails, which shows that it really stopped.
    expect(runCorrupted(['wipe']).violations).toMatchObject([{ id: 'availability' }]);
  });

  it('with a rolled-back disk detects that and repairs itself', () => {
    const fault: Fault = { kind: 'rollback', atMs: 2_500, node: 0, backAtMs: 5_000, downMs: 100 };
    const { violations, coverage } = runCorrupted([], { faults: [fault] });
    expect(violations).toEqual([]);
    expect(coverage).toMatchObject({
      'rolled back': 1,
      'stopped by another log': 1,
      'member votes again': 1,
    });
  });
});
