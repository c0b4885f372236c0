// File permissions of the data directory and its contents.

import { chmodSync, lstatSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import type { StorageEvent } from '../../src/storage/events.js';
import { makePrivateDirectory, writePrivateFile } from '../../src/storage/data-dir/permissions.js';

const umaskBefore = process.umask();
let root: string;
let events: StorageEvent[];

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'kvorum-modes-'));
  events = [];
});

afterEach(() => {
  process.umask(umaskBefore);
  rmSync(root, { recursive: true, force: true });
});

const report = (event: StorageEvent): void => void events.push(event);
const modeOf = (path: string): string => (lstatSync(path).mode & 0o7777).toString(8);

describe('a new data directory', () => {
  it.each([0, 0o022, 0o077, 0o277, 0o777])('is private to its user under umask %i', (umask) => {
    const directory = join(root, 'n1');
    process.umask(umask);
    makePrivateDirectory(directory, report);
    process.umask(0);
    writePrivateFile(join(directory, 'note'), 'x');
    expect([modeOf(directory), modeOf(join(directory, 'note'))]).toEqual(['700', '600']);
    expect(events).toEqual([]);
  });

  it('gets parent directories that are private too', () => {
    process.umask(0);
    makePrivateDirectory(join(root, 'a', 'b'), report);
    expect(modeOf(join(root, 'a'))).toBe('700');
  });

  it('is rejected if a file has its path', () => {
    writeFileSync(join(root, 'file'), '');
    const make = (): void => makePrivateDirectory(join(root, 'file'), report);
    expect(make).toThrow(KvorumError);
    expect(make).toThrow(/cannot create the data directory/);
  });
});

describe('a data directory that other users can access', () => {
  function exposedDirectory(): string {
    const directory = join(root, 'n1');
    process.umask(0);
    mkdirSync(join(directory, 'db-12.removed', 'lost'), { recursive: true, mode: 0o755 });
    mkdirSync(join(directory, 'wal-2'), { mode: 0o750 });
    for (const name of ['identity.json', 'current.json.tmp', 'db-2.opening', 'wal-2/1.log', 'mine.txt']) {
      writeFileSync(join(directory, name), '', { mode: 0o644 });
    }
    writeFileSync(join(directory, 'db-12.removed', 'lost', '1.ldb'), '', { mode: 0o666 });
    chmodSync(directory, 0o2775);
    return directory;
  }

  it('is restricted along with the node’s files, and this is reported', () => {
    const directory = exposedDirectory();
    makePrivateDirectory(directory, report);
    expect(events).toEqual([{ kind: 'folderNarrowed', directory, mode: '2775' }]);
    expect(modeOf(directory)).toBe('2700');
    const modes = ['db-12.removed', 'db-12.removed/lost', 'db-12.removed/lost/1.ldb', 'wal-2', 'wal-2/1.log'];
    expect(modes.map((name) => modeOf(join(directory, name)))).toEqual(['700', '700', '600', '700', '600']);
    const files = ['identity.json', 'current.json.tmp', 'db-2.opening'];
    expect(files.map((name) => modeOf(join(directory, name)))).toEqual(['600', '600', '600']);
    makePrivateDirectory(directory, report);
    expect(events).toHaveLength(1);
  });

  it('keeps the modes of unrelated files and symlink targets', () => {
    const directory = exposedDirectory();
    const elsewhere = join(root, 'elsewhere');
    writeFileSync(elsewhere, '', { mode: 0o644 });
    symlinkSync(elsewhere, join(directory, 'db'));
    symlinkSync(join(root, 'nowhere'), join(directory, 'wal'));
    makePrivateDirectory(directory, report);
    expect([modeOf(join(directory, 'mine.txt')), modeOf(elsewhere)]).toEqual(['644', '644']);
  });

  it.runIf(process.getuid?.() === 0)('is reported and still used if another user owns it', () => {
    const directory = exposedDirectory();
    const before = process.geteuid?.() ?? 0;
    chmodSync(root, 0o755);
    process.seteuid?.(65_534);
    try {
      makePrivateDirectory(directory, report);
    } finally {
      process.seteuid?.(before);
    }
    expect(events.map(({ kind }) => kind)).toEqual(['folderOpenToOthers']);
    expect(modeOf(directory)).toBe('2775');
  });
});
