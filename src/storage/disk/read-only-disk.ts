// A disk as somebody sees it who must not change it: recovery repairs what a crash has left, and then reads
// on; here it only reads on. Must never write.

import { assert } from '../../base/assert.js';
import type { Disk, DiskFile } from '../../base/env.js';

/** Changes have no effect; what makes new files is a bug. */
export function readOnlyDisk(disk: Disk): Disk {
  const refuse = (): never => assert(false, 'a file would be made in a folder that is only read') as never;
  const nothing = (): void => undefined;
  return {
    openSync: (path, { create }) =>
      create ? refuse() : readOnlyFile(disk.openSync(path, { create, readOnly: true })),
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
  const refuse = (): never => assert(false, `${file.path} is only read`) as never;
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
