// `NodeDisk` on real files in a temporary directory, a WAL on top of it, and the identity of a data
// directory.

import { crc32 } from 'node:zlib';
import { execFileSync } from 'node:child_process';
import {
  closeSync,
  mkdtempSync,
  open,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  write,
  writeFileSync,
  writeSync,
  writev,
  writevSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Disk, DiskFile } from '../../src/base/env.js';
import { openDataDirectory } from '../../src/storage/data-dir/identity.js';
import { writeJsonFile } from '../../src/storage/data-dir/json-file.js';
import { DescriptorReserve } from '../../src/storage/disk/descriptors.js';
import { NodeDisk } from '../../src/storage/disk/node-disk.js';
import { NodeFile, type WriteSyscalls } from '../../src/storage/disk/node-file.js';
import { guardDisk } from '../../src/server/error-boundary.js';
import { createWal, openWal, type Wal } from '../../src/storage/wal/wal.js';
import { thrownError } from '../errors.js';
import { until } from '../waiting.js';
import { World } from './wal-world.js';

type Written = (error: Error | null, bytes: number) => void;

/** The most bytes that one system write accepts, and the number of writes made. */
const system = { bytesMax: 4, writes: 0 };

function shortWrite(descriptor: number, bytes: Uint8Array, offset: number, done: Written): void {
  system.writes++;
  write(descriptor, bytes, 0, Math.min(bytes.length, system.bytesMax), offset, done);
}

const shortCalls = {
  write: (descriptor: number, bytes: Uint8Array, _from: number, _length: number, at: number, done: Written) =>
    shortWrite(descriptor, bytes, at, done),
  writev: (descriptor: number, parts: Uint8Array[], at: number, done: Written) =>
    shortWrite(descriptor, Buffer.concat(parts), at, done),
  writevSync: (descriptor: number, parts: Uint8Array[], at: number) => {
    system.writes++;
    const bytes = Buffer.concat(parts);
    return writeSync(descriptor, bytes, 0, Math.min(bytes.length, system.bytesMax), at);
  },
} as unknown as WriteSyscalls;

const smallEntry = { index: 1, term: 1, kind: 'command', payload: Buffer.alloc(20) } as const;

let root: string;
let disk: NodeDisk;

/** The files that this process has open in the directory. */
function openPaths(): string[] {
  const paths = readdirSync('/proc/self/fd').map((name) => linkOf(`/proc/self/fd/${name}`));
  return paths.filter((path) => path.startsWith(root));
}
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'kvorum-disk-'));
  disk = new NodeDisk(root);
});
afterEach(() => {
  rmSync(root, { recursive: true, force: true });
});

function promised<T>(start: (done: (error: Error | undefined, value?: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => (error === undefined ? resolve(value as T) : reject(error)));
  });
}

function linkOf(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return '';
  }
}

describe('NodeDisk', () => {
  it('writes parts one after the other and reads them back, short only at the end', async () => {
    disk.makeDirectorySync('a/b');
    const file = disk.openSync('a/b/file', { create: true });
    const parts = Array.from({ length: 3_000 }, (_, i) => Buffer.alloc(i % 7, i));
    await promised((done) => file.write(5, parts, done));
    await promised((done) => file.sync(done));
    const whole = Buffer.concat(parts);
    expect(file.sizeSync()).toBe(5 + whole.length);
    expect(Buffer.from(file.readSync(5, 1e6)).equals(whole)).toBe(true);
    const read = await promised<Uint8Array>((done) => file.read(5 + 100, 1e6, done));
    expect(Buffer.from(read).equals(whole.subarray(100))).toBe(true);
    expect((await promised<Uint8Array>((done) => file.read(1e9, 10, done))).length).toBe(0);
    file.closeSync();
    expect(disk.listSync('a/b')).toEqual(['file']);
    expect(disk.listSync('nowhere')).toEqual([]);
  });

  // Small writes run on the calling thread and large ones in the pool. Both continue after a short write, and
  // fail if nothing is written.
  it.each([26, 200_000])('continues after short writes of %i bytes', async (length) => {
    const file = new NodeDisk(root, shortCalls).openSync('file', { create: true });
    const whole = Buffer.from(Array.from({ length }, (_, i) => i % 251));
    const cuts = [0, 3, 3, 8, length - 1, length];
    const parts = cuts.slice(1).map((end, i) => whole.subarray(cuts[i], end));
    system.bytesMax = Math.ceil(length / 7);
    system.writes = 0;
    await promised((done) => file.write(2, parts, done));
    expect(system.writes).toBe(7);
    await promised((done) => file.write(2 + length, [whole], done));
    expect(system.writes).toBe(14);
    const expected = Buffer.concat([Buffer.alloc(2), whole, whole]);
    expect(readFileSync(join(root, 'file')).equals(expected)).toBe(true);
    await promised((done) => file.write(0, [new Uint8Array(0)], done));
    file.writeSync(0, new Uint8Array(0));
    system.bytesMax = 0;
    const stuck = promised((done) => file.write(0, [whole], done));
    await expect(stuck).rejects.toThrow('cannot write to file at offset 0: nothing was written');
    file.closeSync();
  });

  it('never calls back before the call returns', async () => {
    const file = disk.openSync('file', { create: true });
    for (const length of [10, 200_000]) {
      let returned = false;
      const written = promised((done) => {
        file.write(0, [Buffer.alloc(length)], (error) => {
          expect(returned).toBe(true);
          done(error);
        });
      });
      returned = true;
      await written;
    }
    file.closeSync();
  });

  it('closes after pending operations, leaves no file open, and rejects new operations', async () => {
    const file = disk.openSync('file', { create: true });
    const ends: string[] = [];
    const large = Buffer.alloc(1_000_000, 1);
    file.write(0, [large], (error) => {
      ends.push(`written ${String(error)}`);
      file.sync((syncError) => ends.push(String(syncError)));
    });
    disk.createZeroed('zeros', 10_000_000, (error) => ends.push(String(error)));
    await disk.closeAll();
    expect(ends.sort()).toEqual([
      'KvorumError: cannot sync file: the disk is closed',
      expect.stringMatching(/cannot (write to|sync) zeros.*: the disk is closed/),
      'written undefined',
    ]);
    expect(readFileSync(join(root, 'file')).equals(large)).toBe(true);
    expect(openPaths()).toEqual([]);
    expect(thrownError(() => disk.openSync('file', { create: false })).message).toContain('the disk is closed');
    expect(thrownError(() => file.writeSync(0, large)).message).toContain('the disk is closed');
    expect(thrownError(() => file.readSync(0, 1)).message).toContain('the disk is closed');
    await disk.closeAll();
  });

  it('creates zeroed files, renames, removes and syncs directories', async () => {
    disk.makeDirectorySync('wal');
    const file = await promised<DiskFile>((done) => disk.createZeroed('wal/a', 5_000_000, done));
    expect(statSync(join(root, 'wal/a')).size).toBe(5_000_000);
    expect(Buffer.from(file.readSync(4_999_000, 2_000)).equals(Buffer.alloc(1_000))).toBe(true);
    file.closeSync();
    disk.renameSync('wal/a', 'wal/b');
    await promised((done) => disk.syncDirectory('wal', done));
    disk.syncDirectorySync('.');
    expect([disk.existsSync('wal/a'), disk.existsSync('wal/b')]).toEqual([false, true]);
    disk.removeSync('wal/b');
    expect(disk.listSync('wal')).toEqual([]);
    expect(await promised<number>((done) => disk.freeBytes(done))).toBeGreaterThan(0);
  });

  it('removes files at once, and frees the space of some off the event loop', async () => {
    const names = ['urgent', 'a', 'b', 'c'];
    for (const name of names) writeFileSync(join(root, name), name);
    // While all threads are busy, nothing is closed.
    const gate = join(root, 'gate');
    execFileSync('mkfifo', [gate]);
    const length = Number(process.env['UV_THREADPOOL_SIZE'] ?? 4);
    const threads = Array.from({ length }, () => promisify(open)(gate, 'r'));
    for (const name of names) disk.removeSync(name, { mayFreeLater: name !== 'urgent' });
    const [listed, held] = [disk.listSync('.'), openPaths().map((path) => basename(path))];
    const opener = openSync(gate, 'r+');
    for (const descriptor of [...(await Promise.all(threads)), opener]) closeSync(descriptor);
    expect([listed, held.sort()]).toEqual([['gate'], ['a (deleted)', 'b (deleted)']]);
    await disk.closeAll();
    expect(openPaths()).toEqual([]);
  });

  it('names path, offset and errno of what failed', async () => {
    expect(thrownError(() => disk.openSync('none', { create: false }))).toMatchObject({
      code: 'DISK',
      message: 'cannot open none: ENOENT',
      details: { path: 'none', errno: 'ENOENT' },
    });
    writeFileSync(join(root, 'file'), 'x');
    expect(thrownError(() => disk.openSync('file', { create: true })).details['errno']).toBe('EEXIST');
    const taken = promised<DiskFile>((done) => disk.createZeroed('file', 10, done));
    await expect(taken).rejects.toMatchObject({ code: 'DISK', details: { path: 'file', errno: 'EEXIST' } });
    const file = disk.openSync('file', { create: false });
    file.closeSync();
    const write = promised((done) => file.write(7, [Buffer.from('x')], done));
    await expect(write).rejects.toMatchObject({
      message: 'cannot write to file at offset 7: the file is closed',
    });
    await expect(promised((done) => disk.syncDirectory('none', done))).rejects.toMatchObject({
      code: 'DISK',
    });
  });

  it.each([
    ['openSync', (short: Disk) => short.openSync('a', { create: true })],
    ['listSync', (short: Disk) => short.listSync('a')],
    ['syncDirectorySync', (short: Disk) => short.syncDirectorySync('a')],
  ])('names the errno and the remedy when %s gets no file descriptor', (_name, call) => {
    const open = (): never => {
      throw Object.assign(new Error('EMFILE'), { code: 'EMFILE' });
    };
    const descriptors = new DescriptorReserve({ syscalls: { open, close: vi.fn(), sleepSync: vi.fn() } });
    const retrySync = descriptors.retrySync.bind(descriptors);
    descriptors.retrySync = (action) => retrySync(action, open);
    const error = thrownError(() => call(new NodeDisk(root, undefined, descriptors)));
    expect(error).toMatchObject({ code: 'DISK', details: { path: 'a', errno: 'EMFILE' } });
    expect(error.message).toMatch(/ a: too many files are open \(EMFILE\).*ulimit -n/);
  });

  it('can hold a WAL', async () => {
    const options = walOptions(disk);
    createWal(options, { entries: [] });
    const { wal } = openWal(options);
    const entry = (index: number, bytes: number) =>
      ({ index, term: 1, kind: 'command', payload: Buffer.alloc(bytes, index) }) as const;
    let index = 0;
    for (let i = 0; i < 60; i++) {
      const entries = [entry(++index, 20), entry(++index, 9_000), entry(++index, 300)];
      await promised((done) => wal.append({ entries }, () => done(undefined)));
    }
    await close(wal);
    const { wal: reopened, recoveredState, repairedTail } = openWal(options);
    expect(repairedTail).toBeUndefined();
    expect(recoveredState.log.recentEntries.map(({ payload }) => payload.length).slice(0, 3)).toEqual([20, 9_000, 300]);
    expect(recoveredState.log.lastIndex).toBe(180);
    await close(reopened);
  });

  it('starts the sync of a small WAL batch before the rest of the tick runs', async () => {
    const endOfTick: (() => void)[] = [];
    const plain = walOptions(guardDisk(disk, (run) => run()));
    const options = { ...plain, timers: { ...plain.timers, atTickEnd: (run: () => void) => void endOfTick.push(run) } };
    createWal(options, { entries: [] });
    const { wal } = openWal(options);
    const sync = vi.spyOn(NodeFile.prototype, 'sync');
    onTestFinished(() => sync.mockRestore());
    const done = vi.fn();
    wal.append({ entries: [smallEntry] }, done);
    endOfTick.shift()?.();
    expect(sync).toHaveBeenCalledOnce();
    expect(done).not.toHaveBeenCalled();
    await until(() => done.mock.calls.length === 1, 'the sync');
    const closed = close(wal);
    endOfTick.shift()?.();
    await closed;
  });

  it('fails a WAL whose small write fails, and does not acknowledge it', async () => {
    const [onFailure, done] = [vi.fn(), vi.fn()];
    const options = { ...walOptions(disk), onFailure };
    createWal(options, { entries: [] });
    const syscalls = { write, writev, writevSync };
    const { wal } = openWal({ ...options, disk: new NodeDisk(root, syscalls) });
    syscalls.writevSync = (): never => {
      throw Object.assign(new Error('I/O error'), { code: 'EIO' });
    };
    wal.append({ entries: [smallEntry] }, done);
    await expect(close(wal)).rejects.toMatchObject({ code: 'DISK', message: expect.stringContaining('EIO') as string });
    expect(onFailure).toHaveBeenCalledOnce();
    expect(done).not.toHaveBeenCalled();
  });
});

function walOptions(walDisk: Disk) {
  return {
    ...new World(1).options(),
    disk: walDisk,
    timers: {
      set: (delayMs: number, callback: () => void) => setTimeout(callback, delayMs),
      clear: (handle: unknown) => clearTimeout(handle as NodeJS.Timeout),
      defer: (callback: () => void) => void setImmediate(callback),
      atTickEnd: (callback: () => void) => void setImmediate(callback),
    },
    segmentBytes: 65_536,
    onFailure: (error: Error) => expect.unreachable(error.message),
  };
}

function close(wal: Wal): Promise<unknown> {
  return promised((done) => wal.close(done));
}

describe('opening a data directory', () => {
  const entropy = { bytes: (length: number) => new Uint8Array(length).fill(0xab) };

  it('gives an empty directory an identity and finds it again', () => {
    const made = openDataDirectory({ disk, entropy, nodeId: 'n1' });
    expect(made).toEqual({ nodeId: 'n1', instanceId: 'ab'.repeat(16) });
    const other = { bytes: (length: number) => new Uint8Array(length) };
    expect(openDataDirectory({ disk, entropy: other, nodeId: 'n1' })).toEqual(made);
    expect(disk.listSync('.')).toEqual(['identity.json']);
  });

  it('rejects the directory of another node', () => {
    openDataDirectory({ disk, entropy, nodeId: 'n1' });
    const error = thrownError(() => openDataDirectory({ disk, entropy, nodeId: 'n2' }));
    expect(error.code).toBe('IDENTITY');
    expect(error.message).toContain('belongs to node n1, not n2');
  });

  it('lets a node outside any cluster change its id, and keeps its instance id', () => {
    const { instanceId } = openDataDirectory({ disk, entropy, nodeId: 'n1' });
    const other = { bytes: (length: number) => new Uint8Array(length) };
    const renamed = openDataDirectory({ disk, entropy: other, nodeId: 'n2', isUnassigned: true });
    expect(renamed).toEqual({ nodeId: 'n2', instanceId });
    expect(openDataDirectory({ disk, entropy, nodeId: 'n2' })).toEqual(renamed);
  });

  it.each([
    ['', /identity.json/],
    ['[]', /identity.json/],
    [`{"formatVersion":3,"checksum":"${crc32('{"formatVersion":3}').toString(16)}"}`, /newer kvorum/],
    // A flipped bit must not look like a newer format.
    ['{"formatVersion":3,"nodeId":"n1"}', /checksum/],
    ['{"formatVersion":1,"nodeId":"n1","instanceId":"00000000000000000000000000000000"}', /checksum/],
  ])('rejects the file %s', (text, message) => {
    writeFileSync(join(root, 'identity.json'), text);
    const error = thrownError(() => openDataDirectory({ disk, entropy, nodeId: 'n1' }));
    expect(error.code).toBe('CORRUPT');
    expect(error.message).toMatch(message);
  });

  it.each([
    [{ nodeId: '', instanceId: '0'.repeat(32) }, /"nodeId"/],
    [{ nodeId: 'n1', instanceId: 'xyz' }, /"instanceId"/],
  ])('rejects a file that contains %j', (fields, message) => {
    writeJsonFile(disk, 'identity.json', 2, fields);
    const error = thrownError(() => openDataDirectory({ disk, entropy, nodeId: 'n1' }));
    expect([error.code, error.message]).toEqual(['CORRUPT', expect.stringMatching(message)]);
  });

  it('does not treat a directory of an older format as corrupt', () => {
    writeJsonFile(disk, 'identity.json', 1, { nodeId: 'n1', instanceId: '0'.repeat(32) });
    const error = thrownError(() => openDataDirectory({ disk, entropy, nodeId: 'n1' }));
    expect([error.code, error.message]).toEqual(['FORMAT', expect.stringContaining('nothing is damaged')]);
  });

  it('has its full identity or none after a power cut during creation', () => {
    for (let seed = 0; seed < 50; seed++) {
      const world = new World(seed);
      const images: World[] = [];
      world.disk.onChange = () => images.push(world.afterPowerCut(world.random));
      const made = openDataDirectory({ disk: world.disk, entropy, nodeId: 'n1' });
      for (const image of images)
        expect(() => openDataDirectory({ disk: image.disk, entropy, nodeId: 'n1' })).not.toThrow();
      const zeros = { bytes: (length: number) => new Uint8Array(length) };
      const left = world.afterPowerCut(world.random);
      expect(openDataDirectory({ disk: left.disk, entropy: zeros, nodeId: 'n1' })).toEqual(made);
    }
  });
});
