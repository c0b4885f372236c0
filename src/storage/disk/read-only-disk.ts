// A read-only wrapper of a `Disk`. It lets WAL recovery run on a directory without changing it: the repairs
// that recovery would make are skipped.

import { assert } from '../../base/assert.js';
import type { Disk, DiskFile } from '../../base/env.js';

/** Repair writes, syncs and removals are ignored. Creating a file is a bug and fails an assertion. */
export function readOnlyDisk(disk: Disk): Disk {
  const refuse = (): never => assert(false, 'cannot create a file on a read-only disk') as never;
  const nothing = (): void => undefined;
  return {
    openSync: (path, { create }) => (create ? refuse() : readOnlyFile(disk.openSync(path, { create, readOnly: true }))),
    createZeroed: refuse,
    existsSync: (path) => disk.existsSync(path),
    listSync: (directory) => disk.listSync(directory),
    makeDirectorySync: refuse,
    renameSync: refuse,
    removeSync: nothing,
    syncDirectorySync: nothing,
    syncDirectory: refuse,
    freeBytes: (done) => disk.freeBytes(done),
  };
}

function readOnlyFile(file: DiskFile): DiskFile {
  const nothing = (): void => undefined;
  const refuse = (): never => assert(false, `${file.path} is read-only`) as never;
  return {
    path: file.path,
    sizeSync: () => file.sizeSync(),
    readSync: (offset, length) => file.readSync(offset, length),
    read: (offset, length, done) => file.read(offset, length, done),
    write: refuse,
    writeSync: nothing,
    sync: refuse,
    syncSync: nothing,
    closeSync: () => file.closeSync(),
  };
}
