// The disk of a chaos run must handle a failure to open a sync note like a failure to open the file itself.

import { mkdtempSync, rmSync } from 'node:fs';
import type * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Disk, DiskFile } from '../../src/base/env.js';
import { DescriptorReserve } from '../../src/storage/disk/descriptors.js';
import { NodeDisk } from '../../src/storage/disk/node-disk.js';
import { NodeFile } from '../../src/storage/disk/node-file.js';
import { withSyncTracking } from '../../src/storage/disk/sync-tracking.js';

const failures = vi.hoisted((): string[] => []);

vi.mock('node:fs', async (importOriginal) => {
  const original = await importOriginal<typeof fs>();
  const openSync: typeof fs.openSync = (path, ...rest) => {
    const code = String(path).endsWith('.note') ? failures.shift() : undefined;
    if (code !== undefined) throw Object.assign(new Error(code), { code });
    return original.openSync(path, ...rest);
  };
  return { ...original, openSync };
});

/** A system without free descriptors, on which a synchronous pause takes no time. */
const noDescriptors = {
  open: (): number => {
    throw Object.assign(new Error('EMFILE'), { code: 'EMFILE' });
  },
  close: () => undefined,
  sleepSync: () => undefined,
};

function createDisk(...codes: string[]) {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-notes-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  failures.splice(0, Infinity, ...codes);
  const descriptors = new DescriptorReserve({ syscalls: noDescriptors });
  return withSyncTracking(new NodeDisk(directory), join(directory, 'notes'), descriptors);
}

const openers = {
  openSync: (disk: Disk) => new Promise<DiskFile>((resolve) => resolve(disk.openSync('a', { create: true }))),
  createZeroed: (disk: Disk) =>
    new Promise<DiskFile | undefined>((resolve, reject) => {
      disk.createZeroed('a', 16, (error, file) => (error === undefined ? resolve(file) : reject(error)));
    }),
};

describe.each(Object.entries(openers))('%s', (_name, open) => {
  test('retries during a shortage of file descriptors', async () => {
    const file = await open(createDisk('EMFILE', 'ENFILE'));
    expect([file?.path, failures]).toEqual(['a', []]);
    file?.closeSync();
  });

  test('reports any other failure as a disk error, and closes the file', async () => {
    const close = vi.spyOn(NodeFile.prototype, 'closeSync');
    onTestFinished(() => close.mockRestore());
    await expect(open(createDisk('EIO'))).rejects.toMatchObject({ code: 'DISK', details: { errno: 'EIO' } });
    expect(close).toHaveBeenCalledOnce();
  });
});

describe('a shortage that outlasts the synchronous retries', () => {
  const longShortage = Array.from({ length: 100 }, () => 'EMFILE');

  test('fails openSync with its errno', async () => {
    await expect(openers.openSync(createDisk(...longShortage))).rejects.toMatchObject({
      code: 'DISK',
      details: { errno: 'EMFILE' },
    });
  });

  test('only delays createZeroed', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const creating = openers.createZeroed(createDisk(...longShortage));
    while (failures.length === longShortage.length) await nextTick();
    await vi.runAllTimersAsync();
    const file = await creating;
    expect([file?.path, failures]).toEqual(['a', []]);
    file?.closeSync();
  });
});
