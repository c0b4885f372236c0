// Offline backup of a stopped node, as a last resort. It contains the store plus every log entry, including
// entries not known to be committed. The data directory is never modified: LevelDB writes to any database it
// opens, so it opens a copy that hard-links the immutable files.

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BackupEncoder } from '../../backup/encoder.js';
import type { BackupHeader } from '../../backup/header.js';
import { assertDefined } from '../../base/assert.js';
import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { openIdleStoreView } from '../../kv/pinned-view.js';
import { BackupStateReader, backupTablePrefixes } from '../../kv/backup/reader.js';
import type { SavedState } from '../../kv/backup/state.js';
import type { SavedPart } from '../../kv/backup/types.js';
import { isLegacyDirectory, readLegacyMember } from '../../legacy/directory.js';
import { LegacyState } from '../../legacy/state.js';
import { NodeDisk } from '../../storage/disk/node-disk.js';
import { readOnlyDisk } from '../../storage/disk/read-only-disk.js';
import { initialCurrentFile, readCurrentFile } from '../../storage/data-dir/current.js';
import { readIdentity } from '../../storage/data-dir/identity.js';
import { LevelStoreManager } from '../../storage/leveldb/stores.js';
import { openReadOnlyWal, type ReadOnlyWal } from '../../storage/wal/read-only-wal.js';
import { defaultNodeConfig } from '../config/node-config.js';
import { guardStores } from '../error-boundary.js';
import { readClusterRecord } from '../cluster/cluster-record.js';
import { systemClock, systemEntropy } from '../platform.js';
import { applyLog } from './apply-log.js';
import { openScratchStore } from './open-store.js';
import { acquireReadGuard, type ReadGuard } from './read-guard.js';
import { copyStore, removeDirectory } from './store-copy.js';

export interface OfflineBackupOptions {
  readonly dataDirectory: string;
  /**
   * Holds the copy, and is removed at the end. Existing contents are leftovers of an earlier run and are
   * deleted.
   */
  readonly scratchDirectory: string;
  readonly currentOnly: boolean;
}

/** The bytes of a backup file. Can be iterated once, and must be disposed even if it was never read. */
export interface OfflineBackup extends AsyncIterable<Uint8Array>, AsyncDisposable {
  readonly header: BackupHeader;
  /**
   * The log may have lost entries to disk corruption, and the node had not recovered them from its peers yet.
   */
  readonly mayLackWrites: boolean;
}

/**
 * Rejects with `CONFIG` if the directory is not a member's, `IDENTITY` if a node is running on it, `CORRUPT`
 * if the store or log is corrupt, `FORMAT` for data of newer software, and `DISK` for I/O errors.
 */
export async function openOfflineBackup(options: OfflineBackupOptions): Promise<OfflineBackup> {
  const copy = new DataDirCopy(options);
  try {
    const { member, isBehind } = await copy.lock();
    const { state, commitIndex, parts } = await copy.read();
    const header: BackupHeader = {
      ...member,
      clusterName: null,
      source: 'folder',
      commitIndex: Math.min(commitIndex, state.index),
      ...state,
      currentOnly: options.currentOnly,
      savedMs: Math.round(systemClock.wallMs()),
    };
    return {
      header,
      mayLackWrites: isBehind,
      [Symbol.asyncIterator]: () => encodeBackup(parts, header),
      [Symbol.asyncDispose]: () => copy.close(),
    };
  } catch (error) {
    await copy.close();
    throw error;
  }
}

export type BackupMemberIdentity = Pick<BackupHeader, 'nodeId' | 'clusterId' | 'earlierIds'>;

/** A node's state at the end of its log. */
export interface OfflineContents {
  readonly state: SavedState;
  /** The highest index that the node knew to be committed. */
  readonly commitIndex: number;
  readonly parts: AsyncIterable<SavedPart>;
}

/** Holds the data directory's read guard and the scratch copy of its store. */
class DataDirCopy {
  private readonly options: OfflineBackupOptions;
  private readonly disk: NodeDisk;
  /** Whether the data directory has data format 1, which the first release wrote. */
  private readonly isLegacy: boolean;
  /** Cleanup steps, run in reverse order. */
  private readonly cleanups: (() => Promise<void>)[] = [];
  private memberIdentity: BackupMemberIdentity | undefined;
  private guard: ReadGuard | undefined;
  private currentFile = initialCurrentFile;

  constructor(options: OfflineBackupOptions) {
    this.options = options;
    this.disk = new NodeDisk(options.dataDirectory);
    this.isLegacy = isLegacyDirectory(options.dataDirectory);
    this.cleanups.push(() => this.disk.closeAll());
  }

  async lock(): Promise<{ member: BackupMemberIdentity; isBehind: boolean }> {
    const { dataDirectory } = this.options;
    const memberIdentity = this.isLegacy
      ? { ...readLegacyMember(dataDirectory), earlierIds: [] }
      : requireMemberIdentity(this.disk, dataDirectory);
    const guard = await acquireReadGuard(dataDirectory);
    this.cleanups.push(() => guard.release());
    this.memberIdentity = memberIdentity;
    this.guard = guard;
    this.currentFile = readCurrentFile(readOnlyDisk(this.disk)) ?? initialCurrentFile;
    return { member: memberIdentity, isBehind: this.currentFile.catchingUp };
  }

  /** Finishes all reads of the data directory. The returned parts are read from the copy. */
  async read(): Promise<OfflineContents> {
    const { dataDirectory, scratchDirectory } = this.options;
    const { store } = this.currentFile;
    // Touch the scratch directory only under the lock: it may belong to another run that holds the lock.
    this.cleanups.push(() => removeDirectory(scratchDirectory));
    try {
      await removeDirectory(scratchDirectory);
      await copyStore(join(dataDirectory, store), join(scratchDirectory, store));
      return await (this.isLegacy ? this.readLegacy() : this.readCurrentFormat());
    } finally {
      // Verify after a failure too: files that a running node changes look corrupt.
      await this.guard?.verify();
    }
  }

  private async readCurrentFormat(): Promise<OfflineContents> {
    const { scratchDirectory, currentOnly } = this.options;
    const stores = new LevelStoreManager(scratchDirectory);
    this.cleanups.push(() => stores.closeAll());
    return await replayOntoStore(stores, this.currentFile.store, currentOnly, (index) => this.openLog(index).log);
  }

  private async readLegacy(): Promise<OfflineContents> {
    const { dataDirectory, scratchDirectory, currentOnly } = this.options;
    const originalStorePath = join(dataDirectory, this.currentFile.store);
    const copyPath = join(scratchDirectory, this.currentFile.store);
    const state = await LegacyState.open({ originalStorePath, copyPath, scratchPath: join(scratchDirectory, 'keys') });
    this.cleanups.push(() => state.close());
    const { log, commitIndex } = explainStoreLogGap(originalStorePath, () => this.openLog(state.appliedIndex));
    await state.replay(log);
    return { state: state.savedState(currentOnly), commitIndex, parts: state.readBackupParts(currentOnly) };
  }

  private openLog(appliedIndex: number): { log: ReadOnlyWal; commitIndex: number } {
    const log = openReadOnlyWal({
      disk: this.disk,
      directory: this.currentFile.log,
      ...assertDefined(this.memberIdentity, "the data directory's member"),
      entropy: systemEntropy,
      segmentBytes: defaultNodeConfig.wal.segmentBytes,
      report: () => undefined,
      appliedIndexFloor: appliedIndex,
    });
    return { log, commitIndex: Math.max(log.hardState.commitIndex, appliedIndex) };
  }

  async close(): Promise<void> {
    for (let cleanup = this.cleanups.pop(); cleanup !== undefined; cleanup = this.cleanups.pop()) {
      await cleanup();
    }
  }
}

/**
 * Opens a scratch store and applies the log that `openLog` returns for its applied index and term. The parts
 * can be iterated more than once.
 */
export async function replayOntoStore(
  stores: LevelStoreManager,
  name: string,
  currentOnly: boolean,
  openLog: (appliedIndex: number, appliedTerm: number) => ReadOnlyWal,
): Promise<OfflineContents> {
  let settle: DoneCallback = () => undefined;
  const runGuarded = (run: () => void): void => {
    try {
      run();
    } catch (error) {
      settle(error as Error);
    }
  };
  const opened = await openScratchStore(guardStores(stores, runGuarded), name);
  const { appliedIndex, appliedTerm } = opened.stateMachine;
  const log = openLog(appliedIndex, appliedTerm);
  await new Promise<void>((resolve, reject) => {
    settle = (error) => (error === undefined ? resolve() : reject(error));
    applyLog(opened, log, runGuarded, settle);
  });
  const begin = async (): Promise<[BackupStateReader, SavedState]> => {
    const reader = new BackupStateReader(openIdleStoreView(opened.store, backupTablePrefixes), currentOnly);
    const readState = promisify<SavedState | undefined>((done) => reader.readState(done));
    return [reader, assertDefined(await readState(), 'the state of the store')];
  };
  const parts = async function* (): AsyncGenerator<SavedPart, void> {
    yield* readParts((await begin())[0]);
  };
  const [, state] = await begin();
  const commitIndex = Math.max(log.hardState.commitIndex, appliedIndex);
  return { state, commitIndex, parts: { [Symbol.asyncIterator]: parts } };
}

/**
 * Runs `openLog`, and reports a gap between the store and the log as a truncated store. LevelDB treats a
 * truncated file as a torn write and opens an older state, so the store then ends before the log begins.
 */
function explainStoreLogGap<T>(store: string, openLog: () => T): T {
  try {
    return openLog();
  } catch (cause) {
    const gap = KvorumError.is(cause, 'CORRUPT') && cause.details['gap'];
    if (typeof gap !== 'string') throw cause;
    const files = readdirSync(store).filter((name) => name.endsWith('.log'));
    const message = `the store ${store} is truncated (${files.join(', ') || 'its .log file is missing'}): ${gap}`;
    throw new KvorumError('CORRUPT', message, { details: { path: store }, cause });
  }
}

/** Throws `CONFIG` if the directory does not identify a member. */
export function requireMemberIdentity(disk: NodeDisk, dataDirectory: string): BackupMemberIdentity {
  const directory = readOnlyDisk(disk);
  const identity = readIdentity(directory);
  const record = identity === undefined ? undefined : readClusterRecord(directory);
  if (identity !== undefined && record !== undefined) {
    const { clusterId, earlierIds = [] } = record.bootstrap;
    return { nodeId: identity.nodeId, clusterId, earlierIds };
  }
  const what = identity === undefined ? "is not a node's data directory" : 'belongs to a node that was never a member';
  throw new KvorumError('CONFIG', `${dataDirectory} ${what}: there is nothing to save`);
}

async function* readParts(reader: BackupStateReader): AsyncGenerator<SavedPart, void> {
  const next = promisify<SavedPart | undefined>((done) => reader.next(done));
  for (let part = await next(); part !== undefined; part = await next()) yield part;
}

/** Encodes a backup file. */
export async function* encodeBackup(
  parts: AsyncIterable<SavedPart>,
  header: BackupHeader,
): AsyncGenerator<Uint8Array, void> {
  const encoder = new BackupEncoder();
  yield encoder.encodePreamble(header);
  for await (const part of parts) yield* encoder.encodePart(part);
  yield encoder.end();
}
