// Scheduled backups: what may be deleted from their directory, and how the scheduler handles time and failures.

import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setImmediate as nextTick } from 'node:timers/promises';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, describe, expect, test, vi } from 'vitest';
import { BackupEncoder } from '../../../src/backup/encoder.js';
import type { BackupHeader } from '../../../src/backup/header.js';
import type { StreamSink } from '../../../src/server/api/streams.js';
import {
  BackupDirectory,
  type BackupDirectoryOptions,
  type StoredBackup,
} from '../../../src/server/backup/backup-directory.js';
import { openPendingBackup, type BackupNode } from '../../../src/server/backup/pending-backup.js';
import { BackupScheduler } from '../../../src/server/backup/scheduler.js';
import { resolveBackupSchedule } from '../../../src/server/config/backup.js';
import { loadClusterFile } from '../../../src/server/config/cluster-file.js';
import { emptyHeader as header } from '../../backup/samples.js';
import { VirtualTime } from '../../fake-time.js';

const root = mkdtempSync(join(tmpdir(), 'kvorum-scheduled-'));
const step = (): Promise<void> => Promise.resolve();

afterAll(() => rmSync(root, { recursive: true }));

function framesOf(fields: Partial<BackupHeader>): Uint8Array[] {
  const encoder = new BackupEncoder();
  return [encoder.encodePreamble({ ...header, ...fields }), encoder.end()];
}

function directoryAt(directory: string, given: Partial<BackupDirectoryOptions> = {}) {
  const { clusterId = header.clusterId } = given;
  const backups = new BackupDirectory({
    directory,
    clusterId,
    nodeName: 'n1',
    dataDirectory: root,
    reservedBytes: 0,
    ...given,
  });
  const save = (savedMs: number) => backups.save(Readable.from(framesOf({ clusterId, savedMs })), step);
  return { backups, save };
}

describe('encrypted backups', async () => {
  const recipients = [await identityToRecipient(await generateX25519Identity())];

  test('an invalid backup is detected without the private key, and gets no name', async () => {
    const path = mkdtempSync(join(root, 'd'));
    const { backups } = directoryAt(path, { recipients });
    await expect(backups.save(Readable.from(framesOf({}).slice(0, 1)), step)).rejects.toThrow('truncated');
    const withoutKeys = Readable.from(framesOf({ contentHash: '1'.repeat(16) }));
    await expect(backups.save(withoutKeys, step)).rejects.toThrow('content hash');
    expect(readdirSync(path)).toEqual([]);
  });

  test('retention counts only intact encrypted backups, and spares those of other clusters', async () => {
    const path = mkdtempSync(join(root, 'd'));
    const { backups, save } = directoryAt(path, { recipients });
    const plain = await directoryAt(path).save(1_000);
    expect(await backups.findNewest(9_000, step)).toBeUndefined();
    await directoryAt(path, { recipients, clusterId: `${header.clusterId.slice(0, -1)}0` }).save(1_500);
    const [oldest, good, bad] = [await save(2_000), await save(3_000), await save(4_000)];
    truncateSync(bad.file, readFileSync(bad.file).length - 1);
    expect(await backups.findNewest(9_000, step)).toMatchObject({ file: good.file, header: { savedMs: 3_000 } });
    const newest = await save(5_000);
    const before = readdirSync(path).map((name) => join(path, name));
    await backups.prune(newest, 2, step);
    expect(before.filter((file) => !existsSync(file))).toEqual([plain.file, oldest.file]);
  });
});

describe('the directory', () => {
  test.each([3, 30])('retention leaves the same number of %i backups', async (count) => {
    const path = mkdtempSync(join(root, 'd'));
    const { backups, save } = directoryAt(path);
    for (let saved = 1; saved <= count; saved++) await backups.prune(await save(1_000 * saved), 2, step);
    expect(readdirSync(path)).toHaveLength(2);
  });

  test('retention deletes only older backups of the same node and cluster', async () => {
    const path = mkdtempSync(join(root, 'd'));
    const { backups, save } = directoryAt(path);
    const [oldest, replaced] = [await save(1_000), await save(2_000)];
    writeFileSync(replaced.file, Buffer.concat(framesOf({ savedMs: 77 })));
    writeFileSync((await save(2_500)).file, 'not a backup');
    writeFileSync(`${oldest.file}.keep`, readFileSync(oldest.file));
    await directoryAt(path, { nodeName: 'n1-2' }).save(1_000);
    await directoryAt(path, { clusterId: `${header.clusterId.slice(0, -1)}0` }).save(1_500);
    await save(3_000);
    await save(9_000);
    const newest = await save(4_000);
    const before = readdirSync(path);
    await backups.prune(newest, 2, step);
    expect(before.filter((name) => !readdirSync(path).includes(name))).toEqual([basename(oldest.file)]);
  });

  test('a backup that fails verification gets no name, and a corrupt one is not the newest', async () => {
    const path = mkdtempSync(join(root, 'd'));
    const { backups, save } = directoryAt(path);
    const [good, bad] = [await save(1_000), await save(2_000)];
    const truncated = Readable.from(framesOf({ savedMs: 3_000 }).slice(0, 1));
    await expect(backups.save(truncated, step)).rejects.toMatchObject({ code: 'CORRUPT' });
    const withoutKeys = Readable.from(framesOf({ savedMs: 3_000, contentHash: '1'.repeat(16) }));
    await expect(backups.save(withoutKeys, step)).rejects.toThrow('content hash');
    expect(readdirSync(path)).toEqual([basename(good.file), basename(bad.file)]);
    writeFileSync(bad.file, readFileSync(bad.file).subarray(0, -1));
    expect((await backups.findNewest(5_000, step))?.file).toBe(good.file);
  });

  test('retention does not count a backup that cannot be restored', async () => {
    const path = mkdtempSync(join(root, 'd'));
    const { backups, save } = directoryAt(path);
    const [oldest, good, bad, newest] = [await save(1_000), await save(2_000), await save(3_000), await save(4_000)];
    // As an older release saves them: without verifying the content.
    writeFileSync(good.file, readFileSync(good.file));
    writeFileSync(bad.file, Buffer.concat(framesOf({ savedMs: 3_000, contentHash: '1'.repeat(16) })));
    await backups.prune(newest, 2, step);
    expect([oldest, good, bad].map(({ file }) => existsSync(file))).toEqual([false, true, true]);
    // A verified backup is not read again, so there is one step per file.
    const counted = vi.fn(step);
    await backups.prune(await save(5_000), 2, counted);
    expect([readdirSync(path).length, counted.mock.calls.length]).toEqual([2, 4]);
  });

  test("a backup does not take the last space of the node's own disk", async () => {
    const path = mkdtempSync(join(root, 'd'));
    const { save } = directoryAt(path, { reservedBytes: Number.MAX_SAFE_INTEGER });
    await expect(save(1_000)).rejects.toMatchObject({ code: 'NO_SPACE' });
    expect(readdirSync(path)).toEqual([]);
  });
});

describe('the scheduler', () => {
  function schedulerOf(foundMs?: number) {
    const time = new VirtualTime();
    time.nowMs = 1_000_000;
    const storedAt = (savedMs: number): StoredBackup => ({ file: 'f', header: { ...header, savedMs } });
    const calls: string[] = [];
    const signals: AbortSignal[] = [];
    const sinks: StreamSink[] = [];
    /** The backup service of a replica. Its backups wait until the test ends them. */
    const newBackupService = (): BackupNode['backups'] => ({
      openOrWait: (_request, sink) => {
        sinks.push(sink);
        return { next: () => undefined, close: () => undefined };
      },
    });
    const node = {
      backups: newBackupService(),
      stateMachine: { appliedIndex: 0 },
      snapshotStats: { bytesReceived: 0 },
    };
    const disk = {
      save: (_chunks: AsyncIterable<Uint8Array>) => Promise.resolve(storedAt(time.nowMs)),
      prune: (): Promise<void> => Promise.resolve(void calls.push('prune')),
    };
    const scheduler = new BackupScheduler({
      clock: time.clock,
      timers: time.timers,
      report: ({ kind }) => void calls.push(kind),
      schedule: { directory: '/backups', intervalMs: 100_000, keep: 2 },
      directory: () => ({
        findNewest: () => Promise.resolve(foundMs === undefined ? undefined : storedAt(foundMs)),
        save: (chunks) => disk.save(chunks),
        prune: () => disk.prune(),
      }),
      openBackup: (signal) => {
        signals.push(signal);
        return openPendingBackup(node, signal);
      },
    });
    const pass = async (seconds: number): Promise<void> => {
      for (let second = 0; second < seconds; second++) {
        time.run(1_000);
        await nextTick();
      }
    };
    scheduler.start();
    const saveFromNode = (chunks: AsyncIterable<Uint8Array>) => buffer(chunks).then(() => storedAt(time.nowMs));
    return { scheduler, calls, signals, disk, pass, time, node, sinks, newBackupService, saveFromNode };
  }

  test('a joining node reports no failure, and saves a backup once it has installed its snapshot', async () => {
    const { scheduler, calls, disk, pass, node, sinks, newBackupService, saveFromNode } = schedulerOf();
    disk.save = saveFromNode;
    await pass(200);
    node.backups = undefined;
    sinks[0]?.end('UNAVAILABLE', 'the node is replacing its data');
    await pass(2);
    node.backups = newBackupService();
    await pass(2);
    sinks[1]?.end('OK', '');
    await pass(1);
    expect([calls, scheduler.stats.failure]).toEqual([['backupSaved', 'prune'], undefined]);
  });

  test.each(['entries', 'a snapshot'])('a member that receives %s reports a failure once they stop', async (kind) => {
    const { scheduler, calls, disk, pass, node, saveFromNode } = schedulerOf();
    disk.save = saveFromNode;
    node.stateMachine.appliedIndex = 7;
    for (let round = 0; round < 5; round++) {
      await pass(30);
      if (kind === 'entries') node.stateMachine.appliedIndex++;
      else node.snapshotStats.bytesReceived++;
    }
    expect(calls).toEqual([]);
    await pass(120);
    expect([calls, scheduler.stats.failure]).toEqual([['backupFailed'], expect.stringContaining('no progress')]);
  });

  test('a backup that the running replica ends with an error is reported', async () => {
    const { scheduler, disk, pass, sinks, saveFromNode } = schedulerOf();
    disk.save = saveFromNode;
    await pass(2);
    sinks[0]?.end('UNAVAILABLE', 'the disk is nearly full');
    await pass(1);
    expect(scheduler.stats.failure).toContain('the disk is nearly full');
  });

  test('the age and the schedule continue from the newest backup after a restart', async () => {
    const { scheduler, calls, pass } = schedulerOf(930_000);
    await pass(29);
    expect([scheduler.stats.ageMs, calls]).toEqual([99_000, []]);
    await pass(2);
    expect([scheduler.stats.ageMs, calls]).toEqual([1_000, ['backupSaved', 'prune']]);
  });

  test('a gap in history between two backups is counted for as long as both are kept', async () => {
    const { scheduler, disk, pass, time } = schedulerOf(930_000);
    let [historyMs, compactedRevision] = [60_000, 1];
    disk.save = () =>
      Promise.resolve({
        file: 'f',
        header: { ...header, compactedRevision, savedMs: time.nowMs, historyStartMs: time.nowMs - historyMs },
      });
    await pass(31);
    expect(scheduler.stats.gapMs).toBeCloseTo(40_000, -4);
    historyMs = 125_000;
    await pass(102);
    expect(scheduler.stats.gapMs).toBe(0);
    // This history begins with the cluster's first write.
    [historyMs, compactedRevision] = [10_000, 0];
    await pass(102);
    expect(scheduler.stats.gapMs).toBe(0);
  });

  test('a failed backup deletes nothing, does not reset the age, and is retried', async () => {
    const { scheduler, calls, disk, pass } = schedulerOf(800_000);
    const { save } = disk;
    disk.save = () => Promise.reject(new Error('ENOSPC'));
    await pass(2);
    expect(calls).toEqual(['backupFailed']);
    expect(scheduler.stats).toMatchObject({
      ageMs: 202_000,
      failure: 'the scheduled backup to /backups failed: ENOSPC',
    });
    disk.save = save;
    await pass(5);
    expect([calls.slice(1), scheduler.stats.failure]).toEqual([['backupSaved', 'prune'], undefined]);
  });

  test('an old backup that cannot be deleted is reported, and causes no extra backups', async () => {
    const { scheduler, calls, disk, pass } = schedulerOf();
    const { prune } = disk;
    disk.prune = () => Promise.reject(new Error('EPERM'));
    await pass(99);
    expect(calls).toEqual(['backupSaved', 'backupFailed']);
    expect(scheduler.stats.failure).toContain('saved, but an old backup could not be deleted: EPERM');
    disk.prune = prune;
    await pass(4);
    expect([calls.slice(2), scheduler.stats.failure]).toEqual([['backupSaved', 'prune'], undefined]);
  });

  test('a hung directory is reported, releases the store, gets no second attempt and does not block a stop', async () => {
    const { scheduler, calls, signals, disk, pass } = schedulerOf();
    disk.save = () => new Promise(() => undefined);
    await pass(300);
    expect([calls, signals.map(({ aborted }) => aborted)]).toEqual([['backupFailed'], [true]]);
    expect(scheduler.stats.failure).toContain('no progress');
    await Promise.all([scheduler.stop(), pass(2)]);
  });
});

test('flags override the cluster file one by one, and invalid settings name the field', () => {
  const file = join(root, 'cluster.json');
  const load = (backup: object) => {
    writeFileSync(file, JSON.stringify({ members: [{ id: 'n1', address: '127.0.0.1:1' }], backup }));
    return loadClusterFile(file).backup;
  };
  expect(resolveBackupSchedule({ keep: 3 }, load({ directory: 'b', keep: 9 }))).toEqual({
    directory: join(root, 'b'),
    intervalMs: 3_600_000,
    keep: 3,
  });
  expect(resolveBackupSchedule()).toBeUndefined();
  expect(() => resolveBackupSchedule({ keep: 3 })).toThrow('no directory');
  expect(() => resolveBackupSchedule({ directory: '' })).toThrow('backup.directory must be a path');
  expect(() => load({ keep: 0 })).toThrow('backup.keep must be a whole number from 1 to 10,000, not 0');
  expect(() => load({ intervalMs: '1h' })).toThrow('backup.intervalMs must be a number, not a string');
  expect(() => load({ dir: 'b' })).toThrow('the fields are directory, intervalMs, keep');
});
