// Measures the free space of a file system. statfs counts blocks in units of `frsize`, which Node 20 does not
// expose (nodejs/node#62277). On most file systems `bsize` equals `frsize`, but on Docker Desktop mounts
// `bsize` is the transfer size, which is 256 times as large.

import { execFile } from 'node:child_process';
import { statfs } from 'node:fs/promises';

export interface FileSystemStats {
  readonly type: number;
  readonly bsize: number;
  readonly bavail: number;
  readonly frsize?: number;
}

/** The system calls used here. Tests replace them. */
export interface FileSystemSyscalls {
  statfs(path: string): Promise<FileSystemStats>;
  /** Gets `frsize` without Node's statfs. Resolves with `undefined` if the value is unavailable. */
  fragmentBytes(path: string): Promise<number | undefined>;
}

const typicalBlockBytes = 4_096;
/** Magic numbers of FUSE (which includes virtiofs) and of Docker Desktop's fakeowner. */
const fuseAndDockerFsTypes = new Set([0x6573_5546, 0x6a65_6a63]);
const statTimeoutMs = 5_000;

export const systemCalls: FileSystemSyscalls = {
  statfs: (path) => statfs(path),
  fragmentBytes: (path) =>
    new Promise((resolve) => {
      // On other platforms `bsize` is already the unit of the block counts, and `stat` takes different
      // options.
      if (process.platform !== 'linux') return resolve(undefined);
      execFile('stat', ['-f', '-c', '%S', '--', path], { timeout: statTimeoutMs }, (error, output) => {
        resolve(error === null && Number(output) > 0 ? Number(output) : undefined);
      });
    }),
};

export class FreeSpaceMeter {
  private readonly path: string;
  private readonly syscalls: FileSystemSyscalls;
  private fragmentBytes: Promise<number | undefined> | undefined;

  constructor(path: string, syscalls = systemCalls) {
    this.path = path;
    this.syscalls = syscalls;
  }

  /** Returns the number of bytes that this user can still write. Rejects with the statfs error. */
  async measure(): Promise<number> {
    const stats = await this.syscalls.statfs(this.path);
    return stats.bavail * (await this.blockUnitBytes(stats));
  }

  private async blockUnitBytes({ type, bsize, frsize = 0 }: FileSystemStats): Promise<number> {
    if (frsize > 0) return frsize;
    if (bsize <= typicalBlockBytes) return bsize;
    // A large `bsize` may be correct, as on ZFS and NFS, so look up `frsize`. The result is cached, because
    // the lookup starts a process.
    this.fragmentBytes ??= this.syscalls.fragmentBytes(this.path).catch(() => undefined);
    return (await this.fragmentBytes) ?? (fuseAndDockerFsTypes.has(type) ? typicalBlockBytes : bsize);
  }
}
