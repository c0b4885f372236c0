// A scratch database for migrating legacy data. It holds the live keys, and the versions created by replaying
// the end of the log. They are kept on disk so that memory use stays bounded. Calls must not overlap, because
// no iterator may be open during a write (google/leveldb#320).

import { decodeVersions, encodeVersions } from '../backup/bodies.js';
import { asBuffer, fromByteString, type ByteString } from '../base/bytes.js';
import type { SavedVersion } from '../kv/backup/types.js';
import { ContentHash, formatHashHex, hashRecord } from '../kv/state-hash.js';
import { openDatabase, type Database } from '../storage/leveldb/database.js';
import { readPage } from '../storage/leveldb/pages.js';

export interface LiveKey {
  readonly revision: number;
  readonly createRevision: number;
  readonly version: number;
  readonly hash: readonly [high: number, low: number];
}

const batchBytes = 4 * 1_048_576;
/** The estimated memory use of a pending change, excluding its key and value. */
const changeOverheadBytes = 200;

export class ScratchKeyStore {
  private readonly database: Database;
  private readonly contentHasher = new ContentHash();
  /** The changes that are not written to the database yet. `undefined` marks a deleted key. */
  private readonly pendingChanges = new Map<ByteString, LiveKey | undefined>();
  private pendingVersions: SavedVersion[] = [];
  private pendingBytes = 0;
  private versionBatchCount = 0;

  private constructor(database: Database) {
    this.database = database;
  }

  static async create(directory: string): Promise<ScratchKeyStore> {
    return new ScratchKeyStore(await openDatabase(directory));
  }

  get contentHash(): string {
    return formatHashHex(this.contentHasher.high, this.contentHasher.low);
  }

  get isFull(): boolean {
    return this.pendingBytes >= batchBytes;
  }

  get(key: ByteString): LiveKey | undefined {
    if (this.pendingChanges.has(key)) return this.pendingChanges.get(key);
    const record = this.database.getSync(storeKey(`L/${key}`));
    return record && (JSON.parse(asBuffer(record).toString()) as LiveKey);
  }

  /** Makes `next` the newest version of its key. `before` must be the result of `get` for that key. */
  apply(next: SavedVersion, before: LiveKey | undefined): void {
    const { key, value, revision, createRevision, version } = next;
    if (before !== undefined) this.contentHasher.subtract(...before.hash);
    const hash = next.deleted ? undefined : hashRecord(key, value, createRevision, revision, version, 0);
    if (hash !== undefined) this.contentHasher.add(...hash);
    this.pendingChanges.set(key, hash && { revision, createRevision, version, hash });
    this.pendingBytes += changeOverheadBytes + key.length;
  }

  /**
   * Like `apply`, for a version that is not in the legacy store. The version is also saved, so that
   * `readSavedVersions` yields it.
   */
  applyAndSave(next: SavedVersion, before: LiveKey | undefined): void {
    this.apply(next, before);
    this.pendingVersions.push(next);
    this.pendingBytes += next.value.length;
  }

  /** Returns the first `limit` live keys from `start` (inclusive) to `end` (exclusive). */
  async range(start: ByteString, end: ByteString | undefined, limit: number): Promise<ByteString[]> {
    await this.flush();
    const bounds = { start: `L/${start}`, end: end === undefined ? 'L0' : `L/${end}` };
    const page = await readPage(this.database, { ...bounds, limit, reverse: false, keysOnly: true });
    return page.map(({ key }) => key.slice(2));
  }

  async flush(): Promise<void> {
    const batch = this.database.batch();
    for (const [key, live] of this.pendingChanges) {
      if (live === undefined) batch.del(storeKey(`L/${key}`));
      else batch.put(storeKey(`L/${key}`), Buffer.from(JSON.stringify(live)));
    }
    if (this.pendingVersions.length > 0) {
      batch.put(storeKey(`V/${this.versionBatchCount++}`), asBuffer(encodeVersions(this.pendingVersions)));
    }
    await batch.write();
    this.pendingChanges.clear();
    this.pendingVersions = [];
    this.pendingBytes = 0;
  }

  /** Yields the versions passed to `applyAndSave`, in order. Versions that are not flushed yet are omitted. */
  *readSavedVersions(): Generator<SavedVersion[], void> {
    for (let number = 0; number < this.versionBatchCount; number++) {
      yield decodeVersions(this.database.getSync(storeKey(`V/${number}`)) as Buffer);
    }
  }

  close(): Promise<void> {
    return this.database.close();
  }
}

export function storeKey(key: ByteString): Buffer {
  return asBuffer(fromByteString(key));
}
