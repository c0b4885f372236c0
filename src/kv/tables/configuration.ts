// The table that holds the last applied membership configuration, as opaque bytes. It is part of the state so
// that snapshots carry it. It has one record, or none if the membership has never changed.

import { asBuffer, putUint64, type ByteString } from '../../base/bytes.js';
import type { Hash64 } from '../../base/hash.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from '../records/checksum.js';
import type { RecordKind } from '../records/record-kind.js';
import { configurationPrefix, corrupt, readNumber, checksumError } from '../records/schema.js';
import { ContentHash } from '../state-hash.js';
import type { StoreOperation } from '../store.js';
import { hashTableRecord, type ReplicatedTable, type TableKind } from './table.js';

export interface AppliedConfiguration {
  /** The index of the configuration entry. */
  readonly index: number;
  /** That entry's payload. */
  readonly payload: Uint8Array;
}

/** The key of the table's only record. */
const storeKey: ByteString = `${configurationPrefix}members`;
const indexBytes = 8;

export class ConfigurationTable implements ReplicatedTable {
  readonly hash = new ContentHash();
  readonly nextDeadlineMs = undefined;
  private newest: AppliedConfiguration | undefined;
  /** The configuration as of the last `takeOperations`. */
  private stored: AppliedConfiguration | undefined;

  get size(): number {
    return this.newest === undefined ? 0 : 1;
  }

  get flushBytes(): number {
    return this.newest === this.stored ? 0 : (this.newest?.payload.length ?? 0);
  }

  get current(): AppliedConfiguration | undefined {
    return this.newest;
  }

  change(configuration: AppliedConfiguration, effects: Hash64): void {
    this.newest = configuration;
    effects.bytes(configuration.payload);
  }

  restore(key: ByteString, record: Uint8Array): void {
    this.newest = decodeConfiguration(key, record);
    this.stored = this.newest;
    this.hash.add(...hashTableRecord(key, record));
  }

  expire(): void {
    // A configuration never expires; it is only replaced.
  }

  takeOperations(operations: StoreOperation[]): void {
    const { newest, stored } = this;
    if (newest === undefined || newest === stored) return;
    const value = encodeConfiguration(newest);
    if (stored !== undefined) this.hash.subtract(...hashTableRecord(storeKey, encodeConfiguration(stored)));
    this.hash.add(...hashTableRecord(storeKey, value));
    operations.push({ type: 'put', key: storeKey, value });
    this.stored = newest;
  }
}

/** u64 index, then the payload. */
function encodeConfiguration({ index, payload }: AppliedConfiguration): Uint8Array {
  const bytes = Buffer.allocUnsafe(indexBytes + payload.length + checksumBytes);
  putUint64(bytes, index, 0);
  bytes.set(payload, indexBytes);
  return writeChecksum(bytes);
}

/** Throws CORRUPT. */
function decodeConfiguration(key: ByteString, record: Uint8Array): AppliedConfiguration {
  const bytes = asBuffer(record);
  if (key !== storeKey) throw corrupt(key, 'is not the membership record');
  if (bytes.length <= indexBytes + checksumBytes) throw corrupt(key, `has only ${bytes.length} bytes`);
  if (!hasValidChecksum(bytes)) throw checksumError(key);
  // Copy the payload, because the store may reuse its buffer.
  const payload = new Uint8Array(bytes.subarray(indexBytes, bytes.length - checksumBytes));
  return { index: readNumber(bytes, 0, key), payload };
}

export const configurationRecord: RecordKind<AppliedConfiguration> = {
  keys: configurationPrefix,
  inSnapshot: 'table',
  encode: encodeConfiguration,
  decode: decodeConfiguration,
};

export const configurationTable: TableKind<ConfigurationTable> = {
  record: configurationRecord,
  create: () => new ConfigurationTable(),
};
