// Backs up a dead test cluster node: its virtual disk is copied to a real directory, and saved like `kvorum
// backup save --data-dir`.

import { mkdirSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { assertDefined } from '../../src/base/assert.js';
import type { BackupHeader } from '../../src/backup/header.js';
import type { StoreRecord } from '../../src/kv/store.js';
import { openOfflineBackup } from '../../src/server/backup/offline.js';
import type { TestCluster } from '../../src/testing/index.js';
import type { Machine } from '../../src/sim/world/machine/machine.js';
import type { VirtualDirectories } from '../../src/sim/world/disk/directories.js';
import { LevelStoreManager } from '../../src/storage/leveldb/stores.js';

export interface SavedDirectory {
  readonly file: string;
  readonly header: BackupHeader;
  readonly pieces: readonly Uint8Array[];
}

/** `node` must be a former member that is down. */
export function saveDirectoryOf(c: TestCluster, node: string): Promise<SavedDirectory> {
  return c.awaitWithTimeStopped(
    save(
      assertDefined(
        c.machines.find(({ name }) => name === node),
        node,
      ),
    ),
  );
}

async function save({ name, disk, stores }: Machine): Promise<SavedDirectory> {
  const directory = await mkdtemp(join(tmpdir(), 'kvorum-survivor-'));
  try {
    const dataDirectory = join(directory, 'data');
    layOut(disk.directories, '', dataDirectory);
    await layOutStores(stores.copy(), dataDirectory);
    const options = { dataDirectory, scratchDirectory: join(directory, 'scratch'), currentOnly: false };
    await using backup = await openOfflineBackup(options);
    const pieces = [];
    for await (const piece of backup) pieces.push(piece);
    return { file: name, header: backup.header, pieces };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

function layOut(directories: VirtualDirectories, path: string, target: string): void {
  const file = directories.file(path);
  if (file !== undefined) {
    writeFileSync(target, file.read(0, file.size));
    return;
  }
  mkdirSync(target);
  for (const name of directories.list(path)) {
    layOut(directories, path === '' ? name : `${path}/${name}`, join(target, name));
  }
}

async function layOutStores(stores: ReadonlyMap<string, readonly StoreRecord[]>, dataDirectory: string): Promise<void> {
  const made = new LevelStoreManager(dataDirectory);
  for (const [name, records] of stores) {
    await new Promise<void>((resolve, reject) => {
      const done = (error: Error | undefined): void => (error === undefined ? resolve() : reject(error));
      made.open(name, (error, store) => {
        if (store === undefined) return done(error ?? new Error('no store'));
        const operations = records.map((record) => ({ type: 'put' as const, ...record }));
        store.writeBatch(operations, (writeError) => (writeError ? done(writeError) : store.close(done)));
      });
    });
  }
  await made.closeAll();
}
