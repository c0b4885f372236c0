// Reads the keys of a range at one revision from a backup, in key order and in bounded memory. A backup is sorted by
// revision, so the newest version of each key is collected first: in memory or, if they are many, in a temporary store.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { BackupDecoder } from '../../backup/decoder.js';
import type { BackupHeader } from '../../backup/header.js';
import { assertDefined } from '../../base/assert.js';
import { asBuffer, putUint64, uint64At, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { mebibyte } from '../../base/settings.js';
import { backupAgeMs, decodeLeases } from '../../kv/backup/ttl-leases.js';
import type { SavedVersion } from '../../kv/backup/types.js';
import type { LeaseId, Revision } from '../../kv/commands.js';
import { liveKey, livePrefix, prefixRange } from '../../kv/records/schema.js';
import type { ClosableStore, StoreOperation, StoreRecord } from '../../kv/store.js';
import { LevelStoreManager } from '../../storage/leveldb/stores.js';

export interface KeysQuery {
  readonly revision: Revision;
  /** Inclusive. */
  readonly start: ByteString;
  /** Exclusive; `undefined` means no bound. */
  readonly end: ByteString | undefined;
  /** The bytes to collect in memory before they move to the temporary store. Default 32 MiB. */
  readonly memoryBytesMax?: number;
}

export interface SavedEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly modRevision: Revision;
  readonly leaseId: LeaseId;
}

/** A record is u64 modRevision, u64 leaseId and the value. */
const recordHeaderBytes = 16;
/** About what an operation costs in memory besides its key and value. */
const operationOverheadBytes = 256;
const pageRecordsMax = 1_024;

/** Reads a decrypted backup up to its header. Rejects with `CORRUPT` or `FORMAT`. */
export async function readHeader(backup: AsyncIterable<Uint8Array>): Promise<BackupHeader> {
  const decoder = new BackupDecoder();
  for await (const chunk of backup) {
    for (const part of decoder.push(chunk)) if (part.kind === 'header') return part.header;
  }
  throw new KvorumError('CORRUPT', 'the backup is truncated: it ends in its header');
}

/** When the backup's leases end, in Unix milliseconds, as a restore at `nowMs` would count it. */
export function savedDeadlines(header: BackupHeader, nowMs: number): Map<LeaseId, { readonly expiresAtMs: number }> {
  const savedAtMs = nowMs - backupAgeMs(header, nowMs);
  return new Map(
    decodeLeases(header)
      .values()
      .map(({ id, remainingMs }) => [id, { expiresAtMs: savedAtMs + remainingMs }]),
  );
}

/** `backup` must be verified, and its history must include the revision. The temporary store is in `TMPDIR`. */
export async function* readKeysAtRevision(
  backup: AsyncIterable<Uint8Array>,
  { revision, start, end, memoryBytesMax = 32 * mebibyte }: KeysQuery,
): AsyncGenerator<SavedEntry, void> {
  const pending = new Map<ByteString, StoreOperation>();
  const store = new TemporaryStore();
  let pendingBytes = 0;
  try {
    for await (const versions of readVersionsThrough(backup, revision)) {
      for (const version of versions) {
        const { key, value } = version;
        if (key < start || (end !== undefined && key >= end)) continue;
        const replaced = pending.get(key);
        pendingBytes += replaced === undefined ? key.length + operationOverheadBytes : 0;
        pendingBytes += value.length - (replaced?.type === 'put' ? replaced.value.length - recordHeaderBytes : 0);
        pending.set(key, toOperation(version));
      }
      if (pendingBytes < memoryBytesMax) continue;
      await store.write([...pending.values()]);
      pending.clear();
      pendingBytes = 0;
    }
    if (store.isUsed) await store.write([...pending.values()]);
    const records = store.isUsed ? store.readAll() : sortedPuts(pending.values());
    for await (const record of records) yield toEntry(record);
  } finally {
    await store.remove();
  }
}

async function* readVersionsThrough(
  backup: AsyncIterable<Uint8Array>,
  revision: Revision,
): AsyncGenerator<SavedVersion[], void> {
  const decoder = new BackupDecoder();
  for await (const chunk of backup) {
    for (const part of decoder.push(chunk)) {
      if (part.kind === 'versions') yield part.versions.filter((version) => version.revision <= revision);
      if (decoder.lastRevisionRead > revision) return;
    }
  }
  decoder.end();
}

/** Copies the value, which would otherwise keep its whole frame in memory. */
function toOperation({ key, deleted, value, revision, leaseId }: SavedVersion): StoreOperation {
  if (deleted) return { type: 'delete', key: liveKey(key) };
  const record = Buffer.alloc(recordHeaderBytes + value.length);
  putUint64(record, revision, 0);
  putUint64(record, leaseId, 8);
  record.set(value, recordHeaderBytes);
  return { type: 'put', key: liveKey(key), value: record };
}

function toEntry({ key, value }: StoreRecord): SavedEntry {
  const record = asBuffer(value);
  return {
    key: Buffer.from(key.slice(livePrefix.length), 'latin1'),
    value: record.subarray(recordHeaderBytes),
    modRevision: uint64At(record, 0),
    leaseId: uint64At(record, 8),
  };
}

function sortedPuts(operations: Iterable<StoreOperation>): StoreRecord[] {
  return [...operations].filter((operation) => operation.type === 'put').sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** A store in a private directory, which is created by the first write. */
class TemporaryStore {
  private location: { readonly directory: string; readonly stores: LevelStoreManager } | undefined;
  private store: ClosableStore | undefined;

  get isUsed(): boolean {
    return this.store !== undefined;
  }

  async write(operations: readonly StoreOperation[]): Promise<void> {
    const store = (this.store ??= await this.create());
    await promisify<void>((done) => store.writeBatch(operations, done, true))();
  }

  async *readAll(): AsyncGenerator<StoreRecord, void> {
    const store = assertDefined(this.store, 'the temporary store');
    for (let after: ByteString | undefined = ''; after !== undefined;) {
      const range = { ...prefixRange(livePrefix, after, pageRecordsMax), bytesMax: mebibyte };
      const records: readonly StoreRecord[] = await promisify<readonly StoreRecord[]>((done) =>
        store.fetchRange(range, done),
      )();
      yield* records;
      after = records.at(-1)?.key;
    }
  }

  async remove(): Promise<void> {
    if (this.location === undefined) return;
    await this.location.stores.closeAll();
    await rm(this.location.directory, { recursive: true, force: true });
  }

  private async create(): Promise<ClosableStore> {
    const directory = await mkdtemp(join(tmpdir(), 'kvorum-export-'));
    const stores = new LevelStoreManager(directory);
    this.location = { directory, stores };
    const store = await promisify<ClosableStore | undefined>((done) => stores.open('keys', done))();
    return assertDefined(store, 'the temporary store');
  }
}
