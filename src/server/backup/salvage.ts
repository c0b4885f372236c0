// Offline backup of a corrupt data directory, which is never modified. The sources are tried from the most to
// the least complete: an ordinary offline backup; the intact store with the readable part of the log; the log
// alone, if it reaches back to the first entry; and the readable records of the store.
//
// If anything may be missing, the header says so (`salvage`), and a restore needs the operator's consent.

import { readdirSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { BackupHeader } from '../../backup/header.js';
import { KvorumError } from '../../base/errors.js';
import type { SavedPart } from '../../kv/backup/types.js';
import { isLegacyDirectory } from '../../legacy/directory.js';
import { readCurrentFile, type CurrentFile } from '../../storage/data-dir/current.js';
import { NodeDisk } from '../../storage/disk/node-disk.js';
import { readOnlyDisk } from '../../storage/disk/read-only-disk.js';
import { SalvagedRecords } from '../../storage/leveldb/salvage.js';
import { scrubStore } from '../../storage/leveldb/scrub.js';
import { LevelStoreManager } from '../../storage/leveldb/stores.js';
import { salvageLog, type SalvagedLog } from '../../storage/wal/salvage.js';
import { systemClock } from '../platform.js';
import { encodeBackup, requireMemberIdentity, openOfflineBackup, replayOntoStore } from './offline.js';
import type { OfflineContents, BackupMemberIdentity, OfflineBackup, OfflineBackupOptions } from './offline.js';
import { acquireReadGuard } from './read-guard.js';
import { contiguousLogAfter, reportUnappliedEntries } from './salvage-log.js';
import { SalvageReport, type SalvageFinding } from './salvage-report.js';
import { salvageStore, tryReadUnlessCorrupt } from './salvage-store.js';
import { copyStore, removeDirectory } from './store-copy.js';

export interface SalvageOptions extends OfflineBackupOptions {
  /** Allows a backup that leaves access control off because its state could not be salvaged. */
  readonly mayLoseAccess: boolean;
}

export interface SalvagedBackup extends OfflineBackup {
  readonly findings: readonly SalvageFinding[];
}

/**
 * Rejects like `openOfflineBackup`, but with `CORRUPT` only if nothing is readable, or if access control would
 * be lost without `mayLoseAccess`.
 */
export async function openSalvagedBackup(options: SalvageOptions): Promise<SalvagedBackup> {
  const problem = await findOrdinaryBackupError(options);
  if (problem === undefined) return { ...(await openOfflineBackup(options)), findings: [] };
  const salvage = new SalvageRun(options);
  try {
    return await salvage.open(problem);
  } catch (error) {
    await salvage.close();
    throw error;
  }
}

/** Reads a whole ordinary backup and discards it, because some corruption shows only then. */
async function findOrdinaryBackupError(options: SalvageOptions): Promise<KvorumError | undefined> {
  const { dataDirectory } = options;
  const isLegacy = isLegacyDirectory(dataDirectory);
  try {
    await using backup = await openOfflineBackup(options);
    const problem = isLegacy
      ? undefined
      : await scrubStore(join(dataDirectory, findStoreAndLog(dataDirectory).store), {});
    if (problem !== undefined) return new KvorumError('CORRUPT', problem);
    const chunks = backup[Symbol.asyncIterator]();
    while ((await chunks.next()).done !== true);
    return undefined;
  } catch (error) {
    if (isLegacy || !KvorumError.is(error) || error.details['newerFormat'] === true) throw error;
    // `CONFIG` means that a file which identifies the member is missing.
    if (error.code === 'CORRUPT' || error.code === 'CONFIG' || /EIO/.test(String(error.details['errno']))) return error;
    throw error;
  }
}

class SalvageRun {
  private readonly options: SalvageOptions;
  private readonly report = new SalvageReport();
  /** Cleanup steps, run in reverse order. */
  private readonly cleanups: (() => Promise<void>)[] = [];

  constructor(options: SalvageOptions) {
    this.options = options;
  }

  async open(problem: KvorumError): Promise<SalvagedBackup> {
    const { dataDirectory, scratchDirectory, currentOnly } = this.options;
    const guard = await acquireReadGuard(dataDirectory);
    this.cleanups.push(
      () => guard.release(),
      () => removeDirectory(scratchDirectory),
    );
    const names = findStoreAndLog(dataDirectory);
    const log = await salvageLog(join(dataDirectory, names.log), 0);
    const member = readMemberIdentity(dataDirectory, log);
    if (member === undefined) throw problem;
    await removeDirectory(scratchDirectory);
    this.report.addCorruptFiles([problem.message, ...log.problems]);
    const { state, commitIndex, parts, hasHistory } = await this.read(names.store, log).finally(() => guard.verify());
    const { summary, findings } = this.report;
    const header: BackupHeader = {
      ...member,
      clusterName: null,
      source: 'folder',
      commitIndex: Math.min(commitIndex, state.index),
      ...state,
      currentOnly: currentOnly || !hasHistory,
      savedMs: Math.round(systemClock.wallMs()),
      ...(summary === undefined ? {} : { salvage: summary }),
    };
    return {
      header,
      findings,
      mayLackWrites: names.catchingUp,
      [Symbol.asyncIterator]: () => encodeBackup(parts, header),
      [Symbol.asyncDispose]: () => this.close(),
    };
  }

  async close(): Promise<void> {
    for (let cleanup = this.cleanups.pop(); cleanup !== undefined; cleanup = this.cleanups.pop()) await cleanup();
  }

  private async read(store: string, log: SalvagedLog): Promise<OfflineContents & { hasHistory: boolean }> {
    const directory = join(this.options.dataDirectory, store);
    const hasWholeLog = log.isEndKnown && contiguousLogAfter(log, 0, 0).lastIndex === log.lastIndex;
    const replayed =
      (await this.replay('store', directory, log)) ??
      (hasWholeLog && log.lastIndex > 0 ? await this.replay('log', undefined, log) : undefined);
    if (replayed === undefined) return { ...(await this.readRecords(directory, log)), hasHistory: false };
    const changesAccess = reportUnappliedEntries(log, replayed.state.index, this.report);
    if (changesAccess && replayed.state.isAccessEnabled !== true)
      this.report.recordAccessLoss(this.options.mayLoseAccess);
    return { ...replayed, hasHistory: true };
  }

  /** Applies the log to a copy of `store`, or to an empty store. Returns `undefined` if the result is corrupt. */
  private async replay(
    name: string,
    store: string | undefined,
    log: SalvagedLog,
  ): Promise<OfflineContents | undefined> {
    const scratch = join(this.options.scratchDirectory, name);
    const stores = new LevelStoreManager(scratch);
    this.cleanups.push(() => stores.closeAll());
    try {
      await mkdir(scratch, { recursive: true, mode: 0o700 });
      if (store !== undefined) {
        if ((await scrubStore(store, {})) !== undefined) return undefined;
        await copyStore(store, join(scratch, 'db'));
      }
      const contents = await replayOntoStore(stores, 'db', this.options.currentOnly, (index, term) =>
        contiguousLogAfter(log, index, term),
      );
      const parts = contents.parts[Symbol.asyncIterator]();
      while ((await parts.next()).done !== true);
      return contents;
    } catch (error) {
      const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
      if (isMissing || KvorumError.is(error, 'CORRUPT')) return undefined;
      throw error;
    }
  }

  private async readRecords(directory: string, log: SalvagedLog): Promise<OfflineContents> {
    const records = await SalvagedRecords.create(join(this.options.scratchDirectory, 'records'));
    this.cleanups.push(() => records.close());
    const { state, appliedIndex, access, versions } = await salvageStore(directory, records, this.report);
    const changesAccess = reportUnappliedEntries(log, appliedIndex, this.report);
    if (access === undefined || (changesAccess && !access.isEnabled))
      this.report.recordAccessLoss(this.options.mayLoseAccess);
    const { pages = [], isEnabled: isAccessEnabled = false } = access ?? {};
    const accessItems = pages.flat().length;
    const parts = async function* (): AsyncGenerator<SavedPart, void> {
      for (const items of pages) yield { kind: 'access', items };
      yield* versions;
    };
    return {
      state: accessItems === 0 ? state : { ...state, accessItems, isAccessEnabled },
      commitIndex: state.index,
      parts: { [Symbol.asyncIterator]: parts },
    };
  }
}

/**
 * Identifies the member from its JSON files, or else from the log's headers. The headers do not name the
 * clusters that the member's cluster was restored from.
 */
function readMemberIdentity(dataDirectory: string, { owner }: SalvagedLog): BackupMemberIdentity | undefined {
  try {
    return requireMemberIdentity(new NodeDisk(dataDirectory), dataDirectory);
  } catch (error) {
    if (!KvorumError.is(error, 'CORRUPT') && !KvorumError.is(error, 'CONFIG')) throw error;
    return owner && { nodeId: owner.nodeId, clusterId: owner.clusterId, earlierIds: [] };
  }
}

/** The store and the log in use. Without a valid current.json, there must be only one of each. */
function findStoreAndLog(dataDirectory: string): CurrentFile {
  const current = tryReadUnlessCorrupt(() => readCurrentFile(readOnlyDisk(new NodeDisk(dataDirectory))));
  if (current !== undefined) return current;
  const only = (first: string): string => {
    const found = readdirSync(dataDirectory).filter((name) => new RegExp(`^${first}(-\\d+)?$`).test(name));
    if (found.length <= 1) return found[0] ?? first;
    throw new KvorumError(
      'CORRUPT',
      `current.json in ${dataDirectory} is unreadable, so it is unknown which of ${found.join(', ')} is in use: salvage copies of the directory that each have only one of them`,
    );
  };
  return { store: only('db'), log: only('wal'), catchingUp: false };
}
