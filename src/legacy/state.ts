// Reconstructs the final state of a node of the first release, for migration. It verifies the
// history in a copy of the node's store, replays the remaining log entries by that release's rules, and lists
// every version for a backup.

import { assertNever } from '../base/assert.js';
import { asBuffer, type ByteString } from '../base/bytes.js';
import { KvorumError } from '../base/errors.js';
import type { SavedState } from '../kv/backup/state.js';
import type { SavedPart, SavedVersion } from '../kv/backup/types.js';
import { findStoreCorruption } from '../storage/leveldb/check.js';
import { openDatabase, type Database } from '../storage/leveldb/database.js';
import { readPages } from '../storage/leveldb/pages.js';
import type { ReadOnlyWal } from '../storage/wal/read-only-wal.js';
import { decodeBatch, type LegacyBatch, type LegacyOperation } from './commands.js';
import { ScratchKeyStore, storeKey, type LiveKey } from './keys.js';
import {
  appliedKey,
  decodeApplied,
  decodeSession,
  decodeVersion,
  historyRange,
  sessionRange,
  type LegacyAppliedState,
} from './records.js';
import { LegacySessions } from './sessions.js';

export interface LegacyPaths {
  /** The path of the store in the data directory. It is used only in error messages. */
  readonly originalStorePath: string;
  /** The path of a copy of the store, which LevelDB may modify. */
  readonly copyPath: string;
  /** The path for the scratch database. The directory must not exist yet. */
  readonly scratchPath: string;
}

const pageBytes = 1_048_576;
/** A range delete that exceeds either of these two limits has no effect. */
const deleteKeysMax = 10_000;
const deleteKeyBytesMax = 8 * 1_048_576;
const initialAppliedState: LegacyAppliedState = {
  index: 0,
  term: 0,
  revision: 0,
  contentHash: '0'.repeat(16),
  clusterTimeMs: 0,
  wallTimeMs: 0,
};

export class LegacyState {
  private readonly store: Database;
  private readonly keys: ScratchKeyStore;
  private readonly sessions = new LegacySessions();
  private appliedState = initialAppliedState;
  private revision = 0;

  private constructor(store: Database, keys: ScratchKeyStore) {
    this.store = store;
    this.keys = keys;
  }

  /** Opens and verifies the store. Rejects with `CORRUPT`, `FORMAT` or `DISK`. */
  static async open({ originalStorePath, copyPath, scratchPath }: LegacyPaths): Promise<LegacyState> {
    const opened: { close(): Promise<void> }[] = [];
    try {
      const corruption = await findStoreCorruption(copyPath);
      if (corruption !== undefined) throw new KvorumError('CORRUPT', corruption);
      const store = await openDatabase(copyPath, { createIfMissing: false });
      opened.push(store);
      const keys = await ScratchKeyStore.create(scratchPath);
      opened.push(keys);
      const state = new LegacyState(store, keys);
      await state.load();
      return state;
    } catch (error) {
      for (const database of opened) await database.close();
      throw storeError(originalStorePath, error);
    }
  }

  /** The last log entry that the state includes. */
  get appliedIndex(): number {
    return this.appliedState.index;
  }

  /** Applies every entry after `appliedIndex`, committed or not. Rejects with `CORRUPT` or `DISK`. */
  async replay(log: Pick<ReadOnlyWal, 'lastIndex' | 'entriesFrom'>): Promise<void> {
    while (this.appliedState.index < log.lastIndex) {
      for (const entry of log.entriesFrom(this.appliedState.index + 1, pageBytes)) {
        if (entry.kind === 'command') await this.applyBatch(decodeBatch(entry));
        this.appliedState = { ...this.appliedState, index: entry.index, term: entry.term };
      }
    }
    await this.keys.flush();
  }

  savedState(currentOnly: boolean): SavedState {
    const { revision } = this;
    return {
      ...this.appliedState,
      revision,
      contentHash: this.keys.contentHash,
      compactedRevision: currentOnly ? revision : 0,
      formatLevel: 1,
      supersededBytes: 0,
      keepsRevisions: true,
    };
  }

  /** Yields all versions in order or, with `currentOnly`, only the current version of each live key. */
  async *readBackupParts(currentOnly: boolean): AsyncGenerator<SavedPart, void> {
    const isLive = ({ key, revision }: SavedVersion): boolean => this.keys.get(key)?.revision === revision;
    for (const pages of [this.readHistory(), this.keys.readSavedVersions()]) {
      for await (const page of pages) yield { kind: 'versions', versions: currentOnly ? page.filter(isLive) : page };
    }
  }

  async close(): Promise<void> {
    await this.keys.close();
    await this.store.close();
  }

  private async load(): Promise<void> {
    const record = this.store.getSync(storeKey(appliedKey));
    if (record !== undefined) this.appliedState = decodeApplied(asBuffer(record));
    let last = { revision: 0, sub: 0 };
    for await (const page of this.readHistory()) {
      for (const version of page) {
        const before = this.keys.get(version.key);
        if (!isNextVersion(version, last, before)) {
          throw new KvorumError('CORRUPT', `history lacks a record before ${version.revision}.${version.sub}`);
        }
        this.keys.apply(version, before);
        last = version;
      }
      if (this.keys.isFull) await this.keys.flush();
    }
    const { revision, contentHash } = this.appliedState;
    if (last.revision !== revision || this.keys.contentHash !== contentHash) {
      throw new KvorumError(
        'CORRUPT',
        `history ends at revision ${last.revision} with hash ${this.keys.contentHash}, but should end at ${revision} with ${contentHash}`,
      );
    }
    this.revision = revision;
    for await (const page of readPages(this.store, sessionRange)) {
      for (const { key, value } of page) this.sessions.add(key.slice(2), decodeSession(key, asBuffer(value)));
    }
  }

  private async *readHistory(): AsyncGenerator<SavedVersion[], void> {
    for await (const page of readPages(this.store, historyRange))
      yield page.map(({ key, value }) => decodeVersion(storeKey(key), asBuffer(value)));
  }

  private async applyBatch(batch: LegacyBatch): Promise<void> {
    const clusterTimeMs = Math.max(this.appliedState.clusterTimeMs, batch.clusterTimeMs);
    const wallTimeMs = Math.max(this.appliedState.wallTimeMs, batch.wallTimeMs);
    this.appliedState = { ...this.appliedState, clusterTimeMs, wallTimeMs };
    for (const command of batch.commands) {
      if (command.kind === 'expireSessions') {
        this.sessions.expire(clusterTimeMs);
      } else if (this.sessions.admit(command.stamp, clusterTimeMs, command.operation.kind === 'closeSession')) {
        await this.execute(command.operation);
      }
      if (this.keys.isFull) await this.keys.flush();
    }
  }

  private async execute(operation: LegacyOperation): Promise<void> {
    switch (operation.kind) {
      case 'put':
      case 'delete': {
        const { key, ifRevision } = operation;
        const before = this.keys.get(key);
        if (ifRevision !== undefined && ifRevision !== (before?.revision ?? 0)) return;
        if (operation.kind === 'put') this.put(key, operation.value, before);
        else if (before !== undefined) this.deleteAll([key]);
        return;
      }
      case 'deleteRange': {
        const keys = await this.keys.range(operation.start, operation.end, deleteKeysMax + 1);
        const bytes = keys.reduce((sum, key) => sum + key.length, 0);
        if (keys.length > 0 && keys.length <= deleteKeysMax && bytes <= deleteKeyBytesMax) this.deleteAll(keys);
        return;
      }
      case 'closeSession':
        return;
      default:
        assertNever(operation);
    }
  }

  private put(key: ByteString, value: Uint8Array, before: LiveKey | undefined): void {
    const revision = ++this.revision;
    const createRevision = before?.createRevision ?? revision;
    const version = (before?.version ?? 0) + 1;
    this.keys.applyAndSave(
      { revision, sub: 0, key, deleted: false, value, createRevision, version, leaseId: 0 },
      before,
    );
  }

  private deleteAll(keys: readonly ByteString[]): void {
    const revision = ++this.revision;
    const deletion = {
      revision,
      deleted: true,
      value: new Uint8Array(0),
      createRevision: 0,
      version: 0,
      leaseId: 0,
    };
    for (const [sub, key] of keys.entries()) this.keys.applyAndSave({ ...deletion, sub, key }, this.keys.get(key));
  }
}

/** Whether the version comes directly after `last` in history, and directly after `before` for its key. */
function isNextVersion(
  { revision, sub, deleted, version }: SavedVersion,
  last: Pick<SavedVersion, 'revision' | 'sub'>,
  before: LiveKey | undefined,
): boolean {
  const isNext = sub === 0 ? revision === last.revision + 1 : revision === last.revision && sub === last.sub + 1;
  return isNext && (deleted ? before !== undefined : version === (before?.version ?? 0) + 1);
}

function storeError(path: string, error: unknown): KvorumError {
  const cause = (error as Error).cause instanceof Error ? ((error as Error).cause as Error) : (error as Error);
  const isIo = (cause as NodeJS.ErrnoException).code === 'LEVEL_IO_ERROR' || 'errno' in cause;
  const code = KvorumError.is(error) ? error.code : isIo ? 'DISK' : 'CORRUPT';
  return new KvorumError(code, `cannot read the store ${path}: ${cause.message}`, {
    details: { path },
    cause,
  });
}
