// The table that holds the last applied membership configuration, as opaque bytes. It is part of the state so
// that snapshots carry it. It has one record, or none if the membership has never changed.

import { asBuffer, putUint64, type ByteString } from '../../base/bytes.js';
import type { Hash64 } from '../../base/hash.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from '../records/checksum.js';
import type { RecordKind } from '../records/record-kind.js';
import { configurationPrefix, corruptRecordError, readNumber, checksumError } from '../records/schema.js';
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
  private newestConfiguration: AppliedConfiguration | undefined;
  /** The configuration as of the last `drainFlushOperations`. */
  private flushedConfiguration: AppliedConfiguration | undefined;

  get size(): number {
    return this.newestConfiguration === undefined ? 0 : 1;
  }

  get flushBytes(): number {
    return this.newestConfiguration === this.flushedConfiguration ? 0 : (this.newestConfiguration?.payload.length ?? 0);
  }

  get current(): AppliedConfiguration | undefined {
    return this.newestConfiguration;
  }

  change(configuration: AppliedConfiguration, effects: Hash64): void {
    this.newestConfiguration = configuration;
    effects.addBytes(configuration.payload);
  }

  loadRecord(key: ByteString, record: Uint8Array): void {
    this.newestConfiguration = decodeConfiguration(key, record);
    this.flushedConfiguration = this.newestConfiguration;
    this.hash.add(...hashTableRecord(key, record));
  }

  expire(): void {
    // A configuration never expires; it is only replaced.
  }

  drainFlushOperations(operations: StoreOperation[]): void {
    const { newestConfiguration, flushedConfiguration } = this;
    if (newestConfiguration === undefined || newestConfiguration === flushedConfiguration) return;
    const value = encodeConfiguration(newestConfiguration);
    if (flushedConfiguration !== undefined)
      this.hash.subtract(...hashTableRecord(storeKey, encodeConfiguration(flushedConfiguration)));
    this.hash.add(...hashTableRecord(storeKey, value));
    operations.push({ type: 'put', key: storeKey, value });
    this.flushedConfiguration = newestConfiguration;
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
  if (key !== storeKey) throw corruptRecordError(key, 'is not the membership record');
  if (bytes.length <= indexBytes + checksumBytes) throw corruptRecordError(key, `has only ${bytes.length} bytes`);
  if (!hasValidChecksum(bytes)) throw checksumError(key);
  // Copy the payload, because the store may reuse its buffer.
  const payload = new Uint8Array(bytes.subarray(indexBytes, bytes.length - checksumBytes));
  return { index: readNumber(bytes, 0, key), payload };
}

export const configurationRecord: RecordKind<AppliedConfiguration> = {
  keyOrPrefix: configurationPrefix,
  snapshotRole: 'table',
  encode: encodeConfiguration,
  decode: decodeConfiguration,
};

export const configurationTable: TableKind<ConfigurationTable> = {
  recordKind: configurationRecord,
  create: () => new ConfigurationTable(),
};
