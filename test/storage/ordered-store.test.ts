// Runs the store contract on both implementations, and tests what is specific to each.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import type { ClosableStore } from '../../src/kv/store.js';
import { lockDataDirectory } from '../../src/storage/data-dir/lock.js';
import { readThreads } from '../../src/storage/leveldb/read-threads.js';
import { LevelStore, openLevelStore } from '../../src/storage/leveldb/store.js';
import { LevelStoreManager } from '../../src/storage/leveldb/stores.js';
import { MemoryStore } from './memory-store.js';
import { close, describeOrderedStore, write } from './ordered-store.contract.js';

let certDirectory: string;
let stores = 0;
beforeAll(() => {
  certDirectory = mkdtempSync(join(tmpdir(), 'kvorum-store-'));
});
afterAll(() => rmSync(certDirectory, { recursive: true, force: true }));

describeOrderedStore('MemoryStore', () => {
  const defer = (callback: () => void): void => void setImmediate(callback);
  let store = new MemoryStore(defer);
  return Promise.resolve({
    store,
    reopen: async () => {
      await close(store);
      store = new MemoryStore(defer, store.snapshot());
      return store;
    },
    close: () => Promise.resolve(),
  });
});

describeOrderedStore('LevelStore', async () => {
  const directory = join(certDirectory, `store-${stores++}`);
  let store = await openLevelStore(directory);
  return {
    store,
    reopen: async () => {
      await close(store);
      store = await openLevelStore(directory);
      return store;
    },
    close: () => close(store),
  };
});

describe('LevelStore', () => {
  it('yields while building a large batch, unless the batch is awaited', async () => {
    const store = await openLevelStore(join(certDirectory, `store-${stores++}`));
    const operations = Array.from({ length: 60_000 }, (_, i) => {
      return { type: 'put', key: `L/${i}`, value: Buffer.alloc(8) } as const;
    });
    const pauses = vi.spyOn(globalThis, 'setTimeout');
    const pausesOf = async (isAwaited: boolean): Promise<number> => {
      pauses.mockClear();
      await new Promise<void>((done) => store.writeBatch(operations, () => done(), isAwaited));
      return pauses.mock.calls.length;
    };
    expect(await pausesOf(true)).toBe(0);
    expect(await pausesOf(false)).toBeGreaterThan(0);
    pauses.mockRestore();
    await close(store);
  });
});

describe('MemoryStore in a simulator', () => {
  it('shows nothing of a batch before it completes, and all of it afterwards', () => {
    const due: (() => void)[] = [];
    const store = new MemoryStore((callback) => due.push(callback));
    const before = store.snapshot();
    let done = false;
    store.writeBatch([{ type: 'put', key: 'a', value: Buffer.from('1') }], () => (done = true));
    expect(store.snapshot()).toEqual(before);
    due.shift()?.();
    expect(done).toBe(true);
    const after = store.snapshot();
    expect(after.map(({ key }) => key)).toEqual(['a']);
    store.restore(before);
    expect(store.getSync('a')).toBeUndefined();
    store.restore(after);
    expect(store.getSync('a')).toBeDefined();
  });
});

describe('LevelStore', () => {
  it('rejects all writes after a batch failed', async () => {
    const store = await openLevelStore(join(certDirectory, 'poison'));
    await write(store, [{ type: 'put', key: 'a', value: Buffer.from('1') }]);
    await close(store);
    const isDiskError = (error: unknown): boolean => KvorumError.is(error, 'DISK');
    await expect(write(store, [{ type: 'put', key: 'b', value: Buffer.from('1') }])).rejects.toSatisfy(isDiskError);
    await expect(write(store, [])).rejects.toSatisfy(isDiskError);
  });

  it('reports its size on disk', async () => {
    const store = await openLevelStore(join(certDirectory, 'size'));
    const before = store.bytesOnDisk();
    await write(store, [{ type: 'put', key: 'a', value: Buffer.alloc(100_000, 1) }]);
    await store.measureBytesOnDisk();
    expect(store.bytesOnDisk() - before).toBeGreaterThan(100_000);
    await close(store);
  });

  it('reports the system’s reason when it cannot be opened, so a full disk is recognizable', async () => {
    const path = join(certDirectory, 'a file');
    writeFileSync(path, '');
    const reason = { code: 'DISK', details: { path, errno: expect.stringMatching(/ENOTDIR/) as unknown } };
    await expect(openLevelStore(path)).rejects.toMatchObject(reason);
  });

  it('reports a corrupt store as CORRUPT', async () => {
    const directory = join(certDirectory, 'damaged');
    const store = await openLevelStore(directory);
    await close(store);
    writeFileSync(join(directory, 'CURRENT'), 'nonsense');
    await expect(openLevelStore(directory)).rejects.toSatisfy((error) => KvorumError.is(error, 'CORRUPT'));
  });
});

describe('LevelStores', () => {
  const openIn = (stores: LevelStoreManager, name: string): Promise<ClosableStore> =>
    new Promise((resolve, reject) => {
      stores.open(name, (error, store) => (store === undefined ? reject(error as Error) : resolve(store)));
    });
  const namesIn = (stores: LevelStoreManager): Promise<readonly string[]> =>
    new Promise((resolve, reject) => {
      stores.list((error, names) => (error === undefined ? resolve(names) : reject(error)));
    });
  const removeIn = (stores: LevelStoreManager, name: string): Promise<void> =>
    new Promise((resolve, reject) => {
      stores.remove(name, (error) => (error === undefined ? resolve() : reject(error)));
    });
  const dataDirectory = (): string => mkdtempSync(join(certDirectory, 'data-'));

  it('keep stores apart by name, list them, and close what was left open', async () => {
    const directory = dataDirectory();
    const stores = new LevelStoreManager(directory);
    const first = await openIn(stores, 'db');
    const second = await openIn(stores, 'db-2');
    await write(first, [{ type: 'put', key: 'a', value: Buffer.from('1') }]);
    expect(second.getSync('a')).toBeUndefined();
    mkdirSync(join(directory, 'wal'));
    expect(await namesIn(stores)).toEqual(['db', 'db-2']);
    await close(second);
    await stores.closeAll();
    const again = await openIn(new LevelStoreManager(directory), 'db');
    expect(again.getSync('a')).toBeDefined();
    await close(again);
  });

  it('report slow reads for each database, and limit the threads of asynchronous ones', async () => {
    const store = await openIn(new LevelStoreManager(dataDirectory()), 'db');
    await write(store, [{ type: 'put', key: 'V/1', value: Buffer.from('1') }]);
    let nowMs = 0;
    const [clock, threads] = [vi.spyOn(performance, 'now'), vi.spyOn(readThreads, 'run')];
    try {
      clock.mockImplementation(() => (nowMs += 5));
      for (let count = 0; count < 3; count++) store.getSync('V/1');
      expect([store.isSlow?.('V/2'), store.isSlow?.('L/a')]).toEqual([true, false]);
      await new Promise((done) => store.fetchMany(['V/1'], done));
      await new Promise((done) => store.fetchRange({ start: 'V/', end: 'V0', limit: 1, reverse: false }, done));
      expect(threads).toHaveBeenCalledTimes(2);
      await write(store, [{ type: 'delete', key: 'V/1' }]);
      expect(store.getSync('V/1')).toBeUndefined();
    } finally {
      clock.mockRestore();
      threads.mockRestore();
      await close(store);
    }
    expect(store.isSlow?.('L/a')).toBe(true);
  });

  it('remove a store atomically, and finish an interrupted removal', async () => {
    const directory = dataDirectory();
    const stores = new LevelStoreManager(directory);
    for (const name of ['db', 'db-2', 'db-3']) await close(await openIn(stores, name));
    await removeIn(stores, 'db-2');
    await removeIn(stores, 'db-2');
    expect(existsSync(join(directory, 'db-2'))).toBe(false);
    // A crash after the rename, with half of the files gone.
    renameSync(join(directory, 'db-3'), join(directory, 'db-3.removed'));
    rmSync(join(directory, 'db-3.removed', 'CURRENT'));
    expect(await namesIn(stores)).toEqual(['db']);
    expect(readdirSync(directory)).toEqual(['db']);
  });

  it('reopen a store that is still closing, and shut down only once it is closed', async () => {
    const original = Object.getOwnPropertyDescriptor(LevelStore.prototype, 'close')?.value as LevelStore['close'];
    // LevelDB may be busy for a while.
    const slowly = vi.spyOn(LevelStore.prototype, 'close').mockImplementation(function (this: LevelStore, done) {
      setTimeout(() => original.call(this, done), 300);
    });
    const directory = dataDirectory();
    const stores = new LevelStoreManager(directory);
    const first = await openIn(stores, 'db');
    await write(first, [{ type: 'put', key: 'a', value: Buffer.from('1') }]);
    const closed = close(first);
    const second = await openIn(stores, 'db');
    expect(second.getSync('a')).toBeDefined();
    await closed;
    second.close(() => undefined);
    await stores.closeAll();
    const again = await openIn(new LevelStoreManager(directory), 'db');
    slowly.mockRestore();
    await close(again);
  });

  it('report CORRUPT after three consecutive crashes on open, and then try again', async () => {
    const directory = dataDirectory();
    const stores = new LevelStoreManager(directory);
    const note = join(directory, 'db.opening');
    const opening = openIn(stores, 'db');
    let isOpen = false;
    void opening.then(() => (isOpen = true));
    while (!existsSync(note) && !isOpen) await new Promise((resolve) => setImmediate(resolve));
    // What a process would leave if it crashed now.
    const left = readFileSync(note, 'latin1');
    await close(await opening);
    expect(existsSync(note)).toBe(false);
    expect(left).toBe('1');
    writeFileSync(note, '2');
    await close(await openIn(stores, 'db'));
    writeFileSync(note, '3');
    const reason = { code: 'CORRUPT', details: { path: join(directory, 'db'), store: 'db' } };
    await expect(openIn(stores, 'db')).rejects.toMatchObject(reason);
    await close(await openIn(stores, 'db'));
    writeFileSync(note, '3');
    await removeIn(stores, 'db');
    expect(readdirSync(directory)).toEqual([]);
  });

  it('leave nothing open when the name of a new store cannot be made durable', async () => {
    const directory = dataDirectory();
    const failed = new KvorumError('DISK', 'EIO');
    const stores = new LevelStoreManager(directory, {
      syncDirectory: (_full, _path, done) => void setImmediate(done, failed),
    });
    await expect(openIn(stores, 'db')).rejects.toBe(failed);
    await close(await openIn(new LevelStoreManager(directory), 'db'));
  });

  it('report a corrupt store as CORRUPT', async () => {
    const directory = dataDirectory();
    const stores = new LevelStoreManager(directory);
    await close(await openIn(stores, 'db'));
    writeFileSync(join(directory, 'db', 'CURRENT'), 'nonsense');
    await expect(openIn(stores, 'db')).rejects.toSatisfy((error) => KvorumError.is(error, 'CORRUPT'));
  });
});

describe('the lock on a data directory', () => {
  it('rejects a second lock in this process', async () => {
    const directory = mkdtempSync(join(certDirectory, 'lock-'));
    const lock = await lockDataDirectory(directory);
    await expect(lockDataDirectory(directory)).rejects.toThrow(
      `the data directory ${directory} is in use by this process`,
    );
    await lock.release();
    await (await lockDataDirectory(directory)).release();
  });

  it('names the process that holds it, and is gone when that process is killed', async () => {
    const directory = mkdtempSync(join(certDirectory, 'held-'));
    const script = `
      const { Level } = require('level');
      const folder = process.argv[1] + '/lock';
      new Level(folder).open().then(() => {
        require('fs').writeFileSync(folder + '/HOLDER', process.pid + '');
        console.log('open');
      });
      setInterval(() => undefined, 1000);`;
    const holder = spawn(process.execPath, ['-e', script, directory], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    try {
      await once(holder.stdout, 'data');
      await expect(lockDataDirectory(directory)).rejects.toSatisfy((error: unknown) => {
        return KvorumError.is(error, 'IDENTITY') && error.message.includes(`process ${holder.pid}`);
      });
    } finally {
      holder.kill('SIGKILL');
      await once(holder, 'exit');
    }
    await (await lockDataDirectory(directory)).release();
  });

  it('rejects a store that a process without the lock has open', async () => {
    const directory = mkdtempSync(join(certDirectory, 'older-'));
    const store = await openLevelStore(join(directory, 'db'));
    await expect(openLevelStore(join(directory, 'db'))).rejects.toSatisfy((error) => {
      return KvorumError.is(error, 'IDENTITY');
    });
    await close(store);
  });
});
