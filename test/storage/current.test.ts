// `current.json` and the corruption marker, including their behavior after a crash.

import { describe, expect, it } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import { Prng } from '../../src/base/prng.js';
import {
  clearLog,
  nextLogName,
  readCurrentFile,
  stagingStoreName,
  writeCurrentFile,
  type CurrentFile,
} from '../../src/storage/data-dir/current.js';
import {
  clearCorruptionMarker,
  corruptionFromError,
  markerForError,
  readCorruptionMarker,
  writeCorruptionMarker,
} from '../../src/storage/data-dir/corruption-marker.js';
import { writeJsonFile } from '../../src/storage/data-dir/json-file.js';
import { corruptLogError } from '../../src/storage/wal/recovery.js';
import { FaultDisk } from './fault-disk.js';

const none = (): void => undefined;
const isCorrupt = (error: unknown): boolean => KvorumError.is(error, 'CORRUPT');
const first: CurrentFile = { store: 'db', log: 'wal', catchingUp: false };
const second: CurrentFile = { store: 'db-2', log: 'wal-2', catchingUp: true };

describe('current.json', () => {
  it('is undefined in an empty directory', () => {
    expect(readCurrentFile(new FaultDisk(none))).toBeUndefined();
  });

  it('returns what was written last', () => {
    const disk = new FaultDisk(none);
    writeCurrentFile(disk, second);
    writeCurrentFile(disk, { ...second, store: 'db-3' });
    expect(readCurrentFile(disk)).toEqual({ ...second, store: 'db-3' });
  });

  it('has the old or the new contents after a power cut at any step', () => {
    const seen = new Set<string>();
    for (let seed = 1; seed <= 30; seed++) {
      const disk = new FaultDisk(none);
      writeCurrentFile(disk, first);
      const random = new Prng(seed);
      disk.onChange = () => seen.add(readCurrentFile(disk.afterPowerCut(random, none))?.store ?? '');
      writeCurrentFile(disk, second);
      expect(readCurrentFile(disk.afterPowerCut(random, none))).toEqual(second);
    }
    expect([...seen].sort()).toEqual(['db', 'db-2']);
  });

  it('is durable once read, even if the previous process was killed just after the rename', () => {
    const disk = new FaultDisk(none);
    const killed = new Error('killed');
    disk.onChange = () => {
      if (disk.existsSync('current.json')) throw killed;
    };
    expect(() => writeCurrentFile(disk, second)).toThrow(killed);
    disk.onChange = none;
    expect(readCurrentFile(disk)).toEqual(second);
    for (let seed = 1; seed <= 20; seed++) {
      expect(readCurrentFile(disk.afterPowerCut(new Prng(seed), none))).toEqual(second);
    }
  });

  it.each([
    ['a store of another name', { ...first, store: '../db' }, /"store"/],
    ['a store without its number', { ...first, store: 'db-0' }, /"store"/],
    ['a log of another name', { ...first, log: 'wal-3' }, /"log"/],
    ['no word about catching up', { store: 'db', log: 'wal' }, /"catchingUp"/],
  ])('is rejected with %s', (_name, fields, message) => {
    const disk = new FaultDisk(none);
    writeJsonFile(disk, 'current.json', 1, fields);
    expect(() => readCurrentFile(disk)).toThrow(message);
    expect(() => readCurrentFile(disk)).toThrow(expect.toSatisfy(isCorrupt) as unknown as Error);
  });

  it('is rejected after any bit flip that changes its contents', () => {
    for (const write of [
      (disk: FaultDisk) => writeCurrentFile(disk, second),
      (disk: FaultDisk) => writeCorruptionMarker(disk, { what: 'store', name: 'db-2', message: 'a bad block' }),
    ]) {
      const disk = new FaultDisk(none);
      write(disk);
      const [path = ''] = disk.listSync('.');
      const length = disk.bytesOf(path).length;
      let refused = 0;
      for (let bit = 0; bit < 8 * length; bit++) {
        const flipped = disk.copy(none);
        const bytes = flipped.bytesOf(path);
        bytes.writeUInt8(bytes.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3);
        try {
          expect([readCurrentFile(flipped), readCorruptionMarker(flipped, second)]).toEqual([
            readCurrentFile(disk),
            readCorruptionMarker(disk, second),
          ]);
        } catch (error) {
          expect(error).toSatisfy(isCorrupt);
          expect((error as Error).message).toMatch(
            new RegExp(`^${path} (is damaged.*: restore the data|has format)`, 's'),
          );
          refused++;
        }
      }
      // Only white space may change unnoticed.
      expect(refused).toBeGreaterThan(0.75 * 8 * length);
    }
  });

  it('is rejected in a newer format', () => {
    const disk = new FaultDisk(none);
    writeJsonFile(disk, 'current.json', 2, { ...first });
    expect(() => readCurrentFile(disk)).toThrow(/newer kvorum/);
  });

  it('names the next store and the next log', () => {
    expect(stagingStoreName(first)).toBe('db-2');
    expect(stagingStoreName({ store: 'db-9' })).toBe('db-10');
    expect([nextLogName(first), nextLogName(second)]).toEqual(['wal-2', 'wal']);
  });
});

describe('a log that is not in use', () => {
  it('is removed durably, and nothing else', () => {
    const disk = new FaultDisk(none);
    for (const path of ['wal/1', 'wal-2/1', 'wal-2/2']) disk.openSync(path, { create: true });
    for (const directory of ['wal', 'wal-2']) disk.syncDirectorySync(directory);
    clearLog(disk, 'wal-2');
    clearLog(disk, 'wal-2');
    const left = disk.afterPowerCut(new Prng(1), none);
    expect([left.listSync('wal'), left.listSync('wal-2')]).toEqual([['1'], []]);
  });
});

describe('the corruption marker', () => {
  const corruption = { what: 'log', name: 'wal', message: 'the log is damaged in wal/1' } as const;

  it('applies at the next start as long as its store or log is in use', () => {
    const disk = new FaultDisk(none);
    expect(readCorruptionMarker(disk, first)).toBeUndefined();
    writeCorruptionMarker(disk, corruption);
    const left = disk.afterPowerCut(new Prng(1), none);
    expect(readCorruptionMarker(left, first)).toEqual(corruption);
    expect(readCorruptionMarker(left, second)).toBeUndefined();
    clearCorruptionMarker(left);
    clearCorruptionMarker(left);
    expect(readCorruptionMarker(left.afterPowerCut(new Prng(2), none), first)).toBeUndefined();
  });

  it('records a diverged history while that log is in use, without treating it as corruption', () => {
    const disk = new FaultDisk(none);
    const details = { diverged: 'history' };
    const error = new KvorumError('DIVERGED', 'node n1 holds entry 7 as committed', { details });
    expect(corruptionFromError(error, second)).toBeUndefined();
    const noted = markerForError(error, second);
    expect(noted).toEqual({ what: 'history', name: 'wal-2', message: error.message });
    if (noted !== undefined) writeCorruptionMarker(disk, noted);
    const left = disk.afterPowerCut(new Prng(1), none);
    expect([readCorruptionMarker(left, second), readCorruptionMarker(left, first)]).toEqual([noted, undefined]);
  });

  it('is produced only for errors about the store or log in use', () => {
    const log = corruptLogError('wal/0000000003.wal', 5_000, 'bad frame');
    expect(corruptionFromError(log, first)).toEqual({ what: 'log', name: 'wal', message: log.message });
    expect(corruptionFromError(log, second)).toBeUndefined();
    expect(corruptionFromError(corruptLogError('wal', 0, 'no segment'), first)?.what).toBe('log');
    const store = new KvorumError('CORRUPT', 'bad block', { details: { store: 'db' } });
    expect(corruptionFromError(store, first)).toEqual({ what: 'store', name: 'db', message: 'bad block' });
    expect(corruptionFromError(store, second)).toBeUndefined();
    const record = new KvorumError('CORRUPT', 'bad record', { details: { record: 'L/a' } });
    expect(corruptionFromError(record, second)).toEqual({ what: 'store', name: 'db-2', message: 'bad record' });
    // A newer format is not corruption, and removing the data would destroy it.
    expect(corruptionFromError(corruptLogError('wal/0000000001.wal', 0, 'format 9', true), first)).toBeUndefined();
    expect(corruptionFromError(new KvorumError('CORRUPT', 'an unreadable entry'), first)).toBeUndefined();
    expect(corruptionFromError(new KvorumError('DISK', 'EIO', { details: { file: 'wal/1' } }), first)).toBeUndefined();
  });
});
