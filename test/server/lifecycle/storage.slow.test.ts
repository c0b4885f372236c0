// A snapshot install or a repair replaces store and log together. After a power cut at any step, either the
// old storage or the new one exists, and opens.

import { describe, expect, it } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { openDataDir } from '../../../src/server/lifecycle/data-dir.js';
import {
  SnapshotInstaller,
  installSnapshot,
  type InstallHost,
  type InstallOutcome,
  type ReplacedReplica,
} from '../../../src/server/lifecycle/install.js';
import { openStore } from '../../../src/server/lifecycle/storage.js';
import { repairStorage } from '../../../src/server/lifecycle/repair.js';
import { writeClusterRecord } from '../../../src/server/cluster/cluster-record.js';
import { initialCurrentFile, readCurrentFile } from '../../../src/storage/data-dir/current.js';
import { writeCorruptionMarker, type Corruption } from '../../../src/storage/data-dir/corruption-marker.js';
import { isNoSpace } from '../../../src/storage/disk/errno.js';
import type { SnapshotFrame } from '../../../src/wire/snapshots/frames.js';
import { appliedAt, StorageBench } from './storage-world.js';

/** Runs `change` with a power cut after each step, and returns what the restarts found. */
function found(prepare: (bench: StorageBench) => void, change: (bench: StorageBench) => void): Set<string> {
  const all = new Set<string>();
  for (let seed = 1; seed <= 10; seed++) {
    const bench = StorageBench.fresh(seed);
    prepare(bench);
    const cut = (): void => {
      const left = bench.afterPowerCut(seed * 7_919 + all.size);
      const message = left.describe();
      // A second power cut and restart must find the same state.
      expect(left.afterPowerCut(seed).describe()).toBe(message);
      all.add(message);
    };
    bench.world.disk.onChange = cut;
    change(bench);
    bench.world.disk.onChange = () => undefined;
    const last = bench.afterPowerCut(seed).describe();
    all.delete(last);
    all.add(`at last ${last}`);
  }
  return all;
}

const old = 'db wal: applied 5, log 0/0..8, term 4 vote n3';

describe('a snapshot install', () => {
  const staged = { storeName: 'db-2', index: 90, term: 6 };
  const arrived = (bench: StorageBench): void => void bench.stores.contents.set('db-2', appliedAt(90, 6));

  /** `lastTerm` is the member's term when it stops, at which point `ending` runs. */
  function install(
    bench: StorageBench,
    currentTerm: number,
    isSnapshotNeeded: () => boolean,
    lastTerm: number | 'never asked' = currentTerm,
    ending = (): void => undefined,
  ): InstallOutcome['kind'] | undefined {
    let ended: InstallOutcome | undefined;
    const promised = { currentTerm, votedFor: 'n3', commitIndex: 5 };
    const host: ReplacedReplica = {
      bootstrap: bench.bootstrap,
      currentFile: readCurrentFile(bench.world.disk) ?? initialCurrentFile,
      isSnapshotNeeded,
      hardState: () => promised,
      end: (done) => {
        if (lastTerm === 'never asked') expect.unreachable('the member was ended');
        ending();
        done(undefined, { ...promised, currentTerm: lastTerm });
      },
    };
    installSnapshot(bench.options, host, staged, (error, outcome) => {
      expect(error).toBeUndefined();
      ended = outcome;
    });
    bench.world.run();
    return ended?.kind;
  }

  it('is atomic, and keeps the hard state of the member', () => {
    const states = found(arrived, (bench) => void install(bench, 8, () => true));
    const after = 'db-2 wal-2: applied 90, log 90/6..90, term 8 vote n3';
    expect([...states].sort()).toEqual([`at last ${after}`, old].sort());
  });

  it('advances the member to the term of its last entry', () => {
    const states = found(arrived, (bench) => void install(bench, 4, () => true));
    expect([...states]).toContain('at last db-2 wal-2: applied 90, log 90/6..90, term 6 vote undefined');
  });

  it('keeps a hard state that changed while the replica was stopping', () => {
    const bench = StorageBench.fresh(1);
    arrived(bench);
    expect(install(bench, 8, () => true, 9)).toBe('installed');
    expect(bench.describe()).toBe('db-2 wal-2: applied 90, log 90/6..90, term 9 vote n3');
  });

  it('is aborted when the disk is full, and the member keeps running', () => {
    // From no free space to almost enough for the new log and the file that points to it.
    for (const spareBytes of [0, 40_000, 65_536, 65_600]) {
      const bench = StorageBench.fresh(1);
      arrived(bench);
      const { disk } = bench.world;
      disk.capacityBytes = bench.world.disk.usedBytes + spareBytes;
      expect(install(bench, 8, () => true, 'never asked')).toBe('noSpace');
      expect([...bench.stores.contents.keys()]).toEqual(['db']);
      expect(disk.listSync('wal-2')).toEqual([]);
      disk.capacityBytes = Number.POSITIVE_INFINITY;
      expect(bench.describe()).toBe(old);
    }
  });

  it('needs no more disk space once the replica has stopped', () => {
    const bench = StorageBench.fresh(1);
    arrived(bench);
    const full = (): void => void (bench.world.disk.capacityBytes = 0);
    expect(install(bench, 8, () => true, 8, full)).toBe('installed');
    expect(bench.describe()).toBe('db-2 wal-2: applied 90, log 90/6..90, term 8 vote n3');
  });

  it('keeps a recovering member in recovery', () => {
    const bench = StorageBench.fresh(1);
    arrived(bench);
    const corruption = { what: 'log', name: 'wal', message: 'bad' } as const;
    writeCorruptionMarker(bench.world.disk, corruption);
    rebuild(bench, corruption, true);
    install(bench, 8, () => true);
    // The repair switched to the other log, so the install reuses the first name. The corruption marker does
    // not apply to it.
    expect(bench.describe()).toBe('db-2 wal catching up: applied 90, log 90/6..90, term 8 vote n3');
  });

  it('is rejected if the log already has its last entry', () => {
    const bench = StorageBench.fresh(1);
    const refused: SnapshotFrame[] = [];
    // Committed through 5, with entries of term 3 after that.
    const raft = { commitIndex: 5, termAt: (index: number) => (index <= 8 ? 3 : undefined) };
    const { receiver } = new SnapshotInstaller(bench.options, {
      installTarget: () => ({ currentFile: initialCurrentFile, replica: { raft } }),
      send: (_peer: string, frame: SnapshotFrame) => refused.push(frame),
    } as unknown as InstallHost);
    const offer = { kind: 'snapshotOffer', revision: 30, formatLevel: 1 } as const;
    receiver.receive('n2', { ...offer, sendingId: 1, appliedIndex: 8, appliedTerm: 3 });
    expect(refused).toMatchObject([{ sendingId: 1, state: 'refused' }]);
    receiver.receive('n2', { ...offer, sendingId: 2, appliedIndex: 8, appliedTerm: 4 });
    expect(refused).toHaveLength(1);
  });

  it('is rejected if its index is already committed, even where the log is compacted', () => {
    const responses: SnapshotFrame[] = [];
    const raft = { commitIndex: 20, termAt: () => undefined };
    const { receiver } = new SnapshotInstaller(StorageBench.fresh(1).options, {
      installTarget: () => ({ currentFile: initialCurrentFile, replica: { raft } }),
      send: (_peer: string, frame: SnapshotFrame) => responses.push(frame),
    } as unknown as InstallHost);
    const offer = { kind: 'snapshotOffer', revision: 30, formatLevel: 1, appliedTerm: 3 } as const;
    receiver.receive('n2', { ...offer, sendingId: 1, appliedIndex: 20 });
    receiver.receive('n2', { ...offer, sendingId: 2, appliedIndex: 21 });
    expect(responses).toMatchObject([{ sendingId: 1, state: 'refused' }]);
  });

  it('is discarded if the log caught up, before or after the store was opened', () => {
    for (const responses of [[false], [true, false]]) {
      const bench = StorageBench.fresh(1);
      arrived(bench);
      expect(install(bench, 8, () => responses.shift() ?? false)).toBe('discarded');
      expect([...bench.stores.contents.keys()]).toEqual(['db']);
      expect(bench.describe()).toBe(old);
    }
  });

  it('is discarded if its store does not open, and the member keeps running', () => {
    const bench = StorageBench.fresh(1);
    arrived(bench);
    bench.stores.damaged.add('db-2');
    expect(install(bench, 8, () => true)).toBe('discarded');
    expect(bench.describe()).toBe(old);
  });

  it('does not stop the member when its store can be neither opened nor removed', () => {
    const bench = StorageBench.fresh(1);
    arrived(bench);
    bench.stores.openError = new KvorumError('DISK', 'the store db-2 cannot be opened: ENOSPC');
    bench.stores.removeError = new KvorumError('DISK', 'the store db-2 cannot be removed: EIO');
    expect(install(bench, 8, () => true)).toBe('discarded');
    expect([...bench.stores.contents.keys()]).toEqual(['db', 'db-2']);
    expect(bench.describe()).toBe(old);
  });
});

it('spare segments left by a crash are removed before the store, which needs space, is opened', () => {
  const { options } = StorageBench.fresh(1);
  const spare = `${initialCurrentFile.log}/0000000007.spare`;
  options.env.disk.openSync(spare, { create: true }).closeSync();
  openDataDir(options);
  expect(options.env.disk.existsSync(spare)).toBe(false);
});

/** Repairs the disk in a new process. Returns whether it had the space. */
function rebuild(bench: StorageBench, corruption: Corruption, hasStore: boolean): boolean {
  bench.stores.crash();
  const { currentFile } = openDataDir(bench.options);
  const { bootstrap } = bench;
  let outcome: Error | 'rebuilt' | undefined;
  const begin = (openedStore: Parameters<typeof repairStorage>[1]['openedStore']): void => {
    repairStorage(bench.options, { bootstrap, currentFile, corruption, openedStore, termFloor: 7 }, (error) => {
      outcome = error ?? 'rebuilt';
    });
  };
  if (hasStore) openStore(bench.options, currentFile.store, (_error, opened) => begin(opened));
  else begin(undefined);
  bench.world.run();
  if (outcome !== 'rebuilt') expect(isNoSpace(outcome)).toBe(true);
  return outcome === 'rebuilt';
}

describe('the repair of a corrupt disk', () => {
  it('keeps the store when the log is corrupt, and makes no promise that it may have forgotten', () => {
    const corruption = { what: 'log', name: 'wal', message: 'bad' } as const;
    const prepare = (bench: StorageBench): void => writeCorruptionMarker(bench.world.disk, corruption);
    const states = found(prepare, (bench) => void rebuild(bench, corruption, true));
    const after = 'db wal-2 catching up: applied 5, log 5/2..5, term 7 vote n1';
    expect([...states].sort()).toEqual([`at last ${after}`, 'db wal: damaged log'].sort());
  });

  it('starts with an empty store and the bootstrap entry when the store is corrupt', () => {
    const corruption = { what: 'store', name: 'db', message: 'bad' } as const;
    const prepare = (bench: StorageBench): void => {
      bench.stores.damaged.add('db');
      // A partial snapshot exists, and must not be used as a starting point.
      bench.stores.contents.set('db-2', appliedAt(90, 6));
    };
    const states = found(prepare, (bench) => void rebuild(bench, corruption, false));
    const after = 'db-2 wal-2 catching up: applied 0, log 0/0..1, term 7 vote n1';
    expect([...states].sort()).toEqual([`at last ${after}`, 'db wal: damaged store'].sort());
  });

  it('waits for space on a full disk, with nothing changed', () => {
    for (const hasStore of [true, false]) {
      const bench = StorageBench.fresh(1);
      const what = hasStore ? 'log' : 'store';
      const corruption: Corruption = { what, name: hasStore ? 'wal' : 'db', message: 'bad' };
      writeCorruptionMarker(bench.world.disk, corruption);
      if (!hasStore) bench.stores.damaged.add('db');
      for (const spareBytes of [0, 65_600]) {
        bench.world.disk.capacityBytes = bench.world.disk.usedBytes + spareBytes;
        expect(rebuild(bench, corruption, hasStore)).toBe(false);
        expect(bench.afterPowerCut(7).describe()).toBe(`db wal: damaged ${what}`);
      }
      bench.world.disk.capacityBytes = Number.POSITIVE_INFINITY;
      expect(rebuild(bench, corruption, hasStore)).toBe(true);
      expect(bench.describe()).toMatch(/catching up: applied [05], log .*, term 7 vote n1/);
    }
  });

  it('is triggered at startup by a corrupt log, a missing log, a store that does not open, or a marker', () => {
    const flipped = StorageBench.fresh(1);
    const bytes = flipped.world.disk.bytesOf('wal/0000000001.wal');
    bytes.writeUInt8(bytes.readUInt8(4_200) ^ 1, 4_200);
    expect(flipped.describe()).toMatch(/damaged log/);
    const gone = StorageBench.fresh(1);
    gone.world.disk.removeSync('wal/0000000001.wal');
    expect(gone.describe()).toMatch(/damaged log/);
    const behind = StorageBench.fresh(1);
    behind.stores.contents.set('db', appliedAt(9, 3));
    expect(behind.describe()).toMatch(/damaged log/);
    const store = StorageBench.fresh(1);
    store.stores.damaged.add('db');
    expect(store.describe()).toMatch(/damaged store/);
    const noted = StorageBench.fresh(1);
    writeCorruptionMarker(noted.world.disk, { what: 'store', name: 'db', message: 'a bad record' });
    expect(noted.describe()).toMatch(/damaged store/);
    const past = StorageBench.fresh(1);
    writeCorruptionMarker(past.world.disk, { what: 'store', name: 'db-7', message: 'a bad record' });
    expect(past.describe()).toBe(old);
    expect(past.world.disk.existsSync('damaged.json')).toBe(false);
  });
});

describe('a member whose history has diverged from its cluster', () => {
  const note = { what: 'history', name: 'wal', message: 'node n1 holds entry 8 as committed' } as const;

  it('keeps its data and does not start until an operator intervenes', () => {
    const bench = StorageBench.fresh(1);
    writeCorruptionMarker(bench.world.disk, note);
    const left = bench.afterPowerCut(2);
    expect(() => left.describe()).toThrow(/entry 8 as committed\. To adopt .* remove the directory wal\. To keep/);
    expect(() => left.afterPowerCut(3).describe()).toThrow(KvorumError);
    left.world.disk.removeSync('damaged.json');
    expect(left.describe()).toBe(old);
  });

  it('recovers from the others once its log is removed, despite a power cut at any step', () => {
    const prepare = (bench: StorageBench): void => {
      writeCorruptionMarker(bench.world.disk, note);
      for (const name of bench.world.disk.listSync('wal')) bench.world.disk.removeSync(`wal/${name}`);
      bench.world.disk.syncDirectorySync('wal');
    };
    const corruption = { what: 'store', name: 'db', message: 'its log was removed' } as const;
    const states = found(prepare, (bench) => void rebuild(bench, corruption, false));
    const after = 'db-2 wal-2 catching up: applied 0, log 0/0..1, term 7 vote n1';
    expect([...states].sort()).toEqual([`at last ${after}`, 'db wal: damaged store'].sort());
  });
});

describe('unused stores and logs', () => {
  it('are not removed if current.json is missing', () => {
    const bench = StorageBench.fresh(1);
    for (const name of ['db-2', 'db-3']) bench.stores.contents.set(name, []);
    bench.world.disk.openSync('wal-2/0000000001.wal', { create: true });
    bench.world.disk.removeSync('current.json');
    expect(() => bench.describe()).toThrow(/current\.json is missing from the data directory/);
    expect([...bench.stores.contents.keys()].sort()).toEqual(['db', 'db-2', 'db-3']);
    expect(bench.world.disk.listSync('wal-2')).toEqual(['0000000001.wal']);
    // Earlier builds wrote it only at the first replacement.
    writeClusterRecord(bench.world.disk, bench.record);
    expect(bench.describe()).toBe(old);
  });

  it('are removed at startup, except the snapshot staging store', () => {
    const bench = StorageBench.fresh(1);
    for (const name of ['db-2', 'db-3', 'db-7']) bench.stores.contents.set(name, []);
    bench.world.disk.openSync('wal-2/unfinished.tmp', { create: true });
    expect(bench.describe()).toBe(old);
    expect([...bench.stores.contents.keys()].sort()).toEqual(['db', 'db-2']);
    expect(bench.world.disk.listSync('wal-2')).toEqual([]);
  });
});
