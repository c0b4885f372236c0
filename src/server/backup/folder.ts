// The backup of a node that does not run, for whoever has nothing else left: what its store holds, and every
// entry of its log, also those of which nobody knows whether they were committed. The folder stays as it is:
// LevelDB writes wherever it opens something, so it gets a copy, which shares the files that never change.

import { join } from 'node:path';
import { promisify } from 'node:util';
import { BackupEncoder } from '../../backup/encoder.js';
import type { BackupHeader } from '../../backup/header.js';
import { defined } from '../../base/assert.js';
import type { Done } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { viewOfIdleStore } from '../../kv/pinned-view.js';
import { SavedReader, savedTables } from '../../kv/saved/reader.js';
import type { SavedState } from '../../kv/saved/state.js';
import type { SavedPart } from '../../kv/saved/types.js';
import { NodeDisk } from '../../storage/disk/node-disk.js';
import { readOnlyDisk } from '../../storage/disk/read-only-disk.js';
import { firstCurrent, readCurrent } from '../../storage/folder/current.js';
import { identityOf } from '../../storage/folder/data-folder.js';
import { lockDataFolder } from '../../storage/folder/folder-lock.js';
import { LevelStores } from '../../storage/level/stores.js';
import { openReadOnlyWal } from '../../storage/wal/read-only-wal.js';
import { defaultNodeConfig } from '../config/node-config.js';
import { containStores } from '../containment.js';
import { readFormationRecord } from '../life/formation-record.js';
import type { OpenedStore } from '../life/pair.js';
import { systemClock, systemEntropy } from '../platform.js';
import { applyLog } from './apply-log.js';
import { openStoreAlone } from './open-store.js';
import { copyStore, removeFolder } from './store-copy.js';

export interface FolderBackupOptions {
  readonly dataDirectory: string;
  /** Made for the copy, and removed in the end; what is there already is left by an earlier run, and goes. */
  readonly scratchDirectory: string;
  readonly currentOnly: boolean;
}

/** The bytes of a backup file, once. To be closed, whether they were read or not. */
export interface FolderBackup extends AsyncIterable<Uint8Array>, AsyncDisposable {
  readonly header: BackupHeader;
  /** Its log may have lost entries to a damaged disk, and had not got them back from the others. */
  readonly isBehind: boolean;
}

/**
 * Rejects with `CONFIG` when the folder is none of a member, `IDENTITY` while a node runs on it, `CORRUPT`
 * when store or log are damaged, `FORMAT` for what is of newer software, and `DISK`.
 */
export async function openFolderBackup(options: FolderBackupOptions): Promise<FolderBackup> {
  const copy = new FolderCopy(options);
  try {
    const { member, isBehind } = await copy.lock();
    const { opened, commitIndex } = await copy.applyAll();
    const { currentOnly } = options;
    const reader = new SavedReader(viewOfIdleStore(opened.store, savedTables), currentOnly);
    const readState = promisify<SavedState | undefined>((done) => reader.readState(done));
    const state = defined(await readState(), 'the state of the store');
    const header: BackupHeader = {
      ...member,
      clusterName: null,
      source: 'folder',
      commitIndex: Math.min(commitIndex, state.index),
      ...state,
      currentOnly,
      savedMs: Math.round(systemClock.wallMs()),
    };
    return {
      header,
      isBehind,
      [Symbol.asyncIterator]: () => bytesOf(reader, header),
      [Symbol.asyncDispose]: () => copy.close(),
    };
  } catch (error) {
    await copy.close();
    throw error;
  }
}

type Member = Pick<BackupHeader, 'nodeId' | 'clusterId' | 'earlierIds'>;

/** The folder, which nobody else uses meanwhile, and beside it the copy of its store. */
class FolderCopy {
  private readonly options: FolderBackupOptions;
  private readonly disk: NodeDisk;
  /** What is to be undone, the last one first. */
  private readonly cleanups: (() => Promise<void>)[] = [];
  private member: Member | undefined;
  private current = firstCurrent;

  constructor(options: FolderBackupOptions) {
    this.options = options;
    this.disk = new NodeDisk(options.dataDirectory);
    this.cleanups.push(() => this.disk.closeAll());
  }

  async lock(): Promise<{ member: Member; isBehind: boolean }> {
    const { dataDirectory } = this.options;
    // First of all: the lock would be made in any folder.
    const member = memberOf(this.disk, dataDirectory);
    const lock = await lockDataFolder(dataDirectory);
    this.cleanups.push(() => lock.release());
    this.member = member;
    this.current = readCurrent(readOnlyDisk(this.disk)) ?? firstCurrent;
    return { member, isBehind: this.current.catchingUp };
  }

  /** `commitIndex`: as far as the node knew. */
  async applyAll(): Promise<{ opened: OpenedStore; commitIndex: number }> {
    const { dataDirectory, scratchDirectory } = this.options;
    const { store, log: directory } = this.current;
    // Not before the lock is held: it may be the copy of the run that holds it.
    this.cleanups.push(() => removeFolder(scratchDirectory));
    await copyStore(join(dataDirectory, store), join(scratchDirectory, store));
    const stores = new LevelStores(scratchDirectory);
    this.cleanups.push(() => stores.closeAll());
    let broken: Done = () => undefined;
    const contain = (run: () => void): void => {
      try {
        run();
      } catch (error) {
        broken(error as Error);
      }
    };
    const opened = await openStoreAlone(containStores(stores, contain), store);
    const { appliedIndex } = opened.stateMachine;
    const log = openReadOnlyWal({
      disk: this.disk,
      directory,
      ...defined(this.member, 'whose folder it is'),
      entropy: systemEntropy,
      segmentBytes: defaultNodeConfig.wal.segmentBytes,
      report: () => undefined,
      appliedIndexFloor: appliedIndex,
    });
    await new Promise<void>((resolve, reject) => {
      broken = (error) => (error === undefined ? resolve() : reject(error));
      applyLog(opened, log, contain, broken);
    });
    return { opened, commitIndex: Math.max(log.hardState.commitIndex, appliedIndex) };
  }

  async close(): Promise<void> {
    for (let cleanup = this.cleanups.pop(); cleanup !== undefined; cleanup = this.cleanups.pop()) {
      await cleanup();
    }
  }
}

function memberOf(disk: NodeDisk, dataDirectory: string): Member {
  const folder = readOnlyDisk(disk);
  const identity = identityOf(folder);
  const record = identity === undefined ? undefined : readFormationRecord(folder);
  if (identity !== undefined && record !== undefined) {
    const { clusterId, earlierIds = [] } = record.formation;
    return { nodeId: identity.nodeId, clusterId, earlierIds };
  }
  const what =
    identity === undefined ? 'is no data folder of a node' : 'is of a node that was never a member';
  throw new KvorumError('CONFIG', `${dataDirectory} ${what}: there is nothing to save`);
}

async function* bytesOf(reader: SavedReader, header: BackupHeader): AsyncGenerator<Uint8Array, void> {
  const encoder = new BackupEncoder();
  const next = promisify<SavedPart | undefined>((done) => reader.next(done));
  yield encoder.begin(header);
  for (let part = await next(); part !== undefined; part = await next()) {
    yield* encoder.part(part);
  }
  yield encoder.end();
}
