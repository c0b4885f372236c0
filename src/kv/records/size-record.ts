// Encodes `M/size`, the size of the live keys and values (data-size.ts). Releases up to 0.2.0 ignore the record
// and do not update it, so it names the content hash of the keys that it describes.

import { asBuffer, putUint64, type ByteString } from '../../base/bytes.js';
import type { StoreOperation } from '../store.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from './checksum.js';
import type { RecordKind } from './record-kind.js';
import { checksumError, corruptRecordError, readNumber, type AppliedRecord } from './schema.js';

export type ContentHashFields = Pick<AppliedRecord, 'contentHashHigh' | 'contentHashLow'>;

export interface SizeRecord extends ContentHashFields {
  readonly dataBytes: number;
}

export const sizeKey: ByteString = 'M/size';

/** u64 dataBytes, 2 × u32 content hash. */
const recordBytes = 16 + checksumBytes;

export const sizeRecord: RecordKind<SizeRecord> = {
  keyOrPrefix: sizeKey,
  snapshotRole: 'local',

  encode({ dataBytes, contentHashHigh, contentHashLow }) {
    const bytes = Buffer.allocUnsafe(recordBytes);
    putUint64(bytes, dataBytes, 0);
    bytes.writeUInt32BE(contentHashHigh, 8);
    bytes.writeUInt32BE(contentHashLow, 12);
    return writeChecksum(bytes);
  },

  decode(storeKey, record) {
    const bytes = asBuffer(record);
    if (bytes.length !== recordBytes)
      throw corruptRecordError(storeKey, `has ${bytes.length} bytes, not ${recordBytes}`);
    if (!hasValidChecksum(bytes)) throw checksumError(storeKey);
    const dataBytes = readNumber(bytes, 0, storeKey);
    return { dataBytes, contentHashHigh: bytes.readUInt32BE(8), contentHashLow: bytes.readUInt32BE(12) };
  },
};

/** `content` is the content hash of the keys that take `dataBytes`. */
export function putSizeOperation(dataBytes: number, content: { high: number; low: number }): StoreOperation {
  const value = sizeRecord.encode({ dataBytes, contentHashHigh: content.high, contentHashLow: content.low });
  return { type: 'put', key: sizeKey, value };
}

/** Decodes the record if there is one. It is current if it describes `content`. Throws CORRUPT. */
export function readSavedSize(
  record: Uint8Array | undefined,
  content: ContentHashFields,
): { readonly dataBytes: number; readonly isCurrent: boolean } | undefined {
  if (record === undefined) return undefined;
  const { dataBytes, contentHashHigh, contentHashLow } = sizeRecord.decode(sizeKey, record);
  return {
    dataBytes,
    isCurrent: contentHashHigh === content.contentHashHigh && contentHashLow === content.contentHashLow,
  };
}
