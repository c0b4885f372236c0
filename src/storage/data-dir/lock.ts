// Locks a data directory for one process. It uses LevelDB's fcntl lock on an empty database in `lock`,
// because the real store is replaced when a snapshot is installed. The kernel releases the lock however the
// process ends, so it is never stale. Unlike a socket or a PID file, it also works across containers that
// share the directory. The holder's PID is stored only for error messages.

import { existsSync, fstatSync, readdirSync, readFileSync, realpathSync, statSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Level } from 'level';
import { KvorumError } from '../../base/errors.js';
import { DescriptorReserve } from '../disk/descriptors.js';
import { isNoSpace } from '../disk/errno.js';
import { writePrivateFile } from './permissions.js';

const lockName = 'lock';
/** A file in the lock directory. LevelDB does not use this name. */
const holderFileName = 'HOLDER';
/** Lists the open file descriptors of this process on Linux and macOS. */
const descriptorDirectory = '/dev/fd';

/** Real paths of the locks that this thread holds or is taking. */
const lockedDirectories = new Set<string>();

export interface DirectoryLock {
  release(): Promise<void>;
}

/**
 * Locks the data directory until `release` or process exit. Rejects with `IDENTITY` if it is in use, and
 * `DISK` otherwise.
 */
export async function lockDataDirectory(
  dataDirectory: string,
  descriptors = new DescriptorReserve(),
): Promise<DirectoryLock> {
  const directory = join(dataDirectory, lockName);
  let lock: DirectoryLock | undefined;
  try {
    lock = await descriptors.retryAsync('lock the data directory', () => takeLock(directory));
  } catch (error) {
    const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error;
    if (cause instanceof Error && 'code' in cause && cause.code === 'LEVEL_LOCKED') {
      throw directoryInUseError(directory, error);
    }
    const reason = cause instanceof Error ? cause.message : String(cause);
    const details = { path: directory, errno: reason };
    const isFull = isNoSpace(new KvorumError('DISK', reason, { details }));
    const message = isFull
      ? `the data directory ${dataDirectory} cannot be locked: ${reason}; free some space on this disk`
      : `the data directory ${dataDirectory} cannot be locked: ${reason}; remove ${directory}, which holds no data, while no node is running`;
    throw new KvorumError('DISK', message, { details, cause });
  }
  if (lock === undefined) throw directoryInUseError(directory, undefined);
  writeHolderPid(directory);
  return lock;
}

/**
 * Takes the same lock as `lockDataDirectory`, without changing the data directory. LevelDB opens an empty
 * database in `scratch`, whose LOCK file is a symbolic link to the real lock file. Resolves with `undefined`
 * if the lock file is missing or cannot be opened for writing, which fcntl requires. Rejects with `IDENTITY`
 * if the directory is in use.
 */
export async function lockForReading(dataDirectory: string, scratch: string): Promise<DirectoryLock | undefined> {
  const directory = join(dataDirectory, lockName);
  const file = join(directory, 'LOCK');
  if (!existsSync(file)) return undefined;
  if (isOpenInProcess(file)) throw directoryInUseError(directory, undefined);
  try {
    symlinkSync(realpathSync.native(file), join(scratch, 'LOCK'));
    const database = await openLock(scratch);
    return { release: () => database.close() };
  } catch (error) {
    const cause = (error as Error).cause as NodeJS.ErrnoException | undefined;
    if (cause?.code === 'LEVEL_LOCKED') throw directoryInUseError(directory, error);
    return undefined;
  }
}

/**
 * Takes the lock, or returns `undefined` if this process already holds it. That case must be detected without
 * LevelDB, for two reasons. LevelDB compares paths as text, so it can miss the conflict. When it does detect
 * the conflict, it closes the lock file, which releases the fcntl lock for the whole process.
 */
async function takeLock(directory: string): Promise<DirectoryLock | undefined> {
  const parent = realpathSync.native(dirname(directory));
  const realDirectory = join(parent, lockName);
  if (lockedDirectories.has(realDirectory) || isOpenInProcess(join(realDirectory, 'LOCK'))) return undefined;
  lockedDirectories.add(realDirectory);
  try {
    const database = await openLock(realDirectory);
    let released: Promise<void> | undefined;
    return {
      release: () => (released ??= database.close().finally(() => lockedDirectories.delete(realDirectory))),
    };
  } catch (error) {
    lockedDirectories.delete(realDirectory);
    throw error;
  }
}

/**
 * Whether this process has the file open. This finds lock holders that `lockedDirectories` misses: worker
 * threads, other copies of this module, and holders that use a bind mount.
 */
function isOpenInProcess(path: string): boolean {
  const file = statSync(path, { bigint: true, throwIfNoEntry: false });
  if (file === undefined || !existsSync(descriptorDirectory)) return false;
  return readdirSync(descriptorDirectory).some((descriptor) => {
    try {
      const { dev, ino } = fstatSync(Number(descriptor), { bigint: true });
      return dev === file.dev && ino === file.ino;
    } catch {
      // The descriptor was closed after it was listed.
      return false;
    }
  });
}

async function openLock(directory: string): Promise<Level> {
  const database = new Level(directory, { writeBufferSize: 65_536, cacheSize: 65_536, maxOpenFiles: 74 });
  await database.open();
  return database;
}

/** The `IDENTITY` error for a locked subdirectory of the data directory. */
export function directoryInUseError(directory: string, cause: unknown): KvorumError {
  const pid = readHolderPid(join(dirname(directory), lockName)) ?? readHolderPid(directory);
  const holder = pid === undefined ? 'another process' : pid === process.pid ? 'this process' : `process ${pid}`;
  const dataDirectory = dirname(directory);
  const message = `the data directory ${dataDirectory} is in use by ${holder}: stop it, or use another directory`;
  return new KvorumError('IDENTITY', message, { details: { path: directory, pid }, cause });
}

/** Records this process's PID, on a best-effort basis. */
function writeHolderPid(directory: string): void {
  try {
    writePrivateFile(join(directory, holderFileName), `${process.pid}\n`);
  } catch {
    // The disk may be full. A second process then only gets a less precise error.
  }
}

function readHolderPid(directory: string): number | undefined {
  try {
    const pid = Number(readFileSync(join(directory, holderFileName), 'utf8').trim());
    return Number.isInteger(pid) && pid > 0 ? pid : undefined;
  } catch {
    return undefined;
  }
}
