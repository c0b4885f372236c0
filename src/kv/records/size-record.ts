// Encodes `M/size`, the size of the live keys and values (data-size.ts). Releases up to 0.2.0 ignore the record
// and do not update it, so it names the content hash of the keys that it describes.

import { asBuffer, putUint64, type ByteString } from '../../base/bytes.js';
import type { StoreOperation } from '../store.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from './checksum.js';
import type { RecordKind } from './record-kind.js';
import { checksumError, corrupt, readNumber, type AppliedRecord } from './schema.js';

export type ContentHashFields = Pick<AppliedRecord, 'contentHigh' | 'contentLow'>;

export interface SizeRecord extends ContentHashFields {
  readonly dataBytes: number;
}

export const sizeKey: ByteString = 'M/size';

/** u64 dataBytes, 2 × u32 content hash. */
const recordBytes = 16 + checksumBytes;

export const sizeRecord: RecordKind<SizeRecord> = {
  keys: sizeKey,
  inSnapshot: 'local',

  encode({ dataBytes, contentHigh, contentLow }) {
    const bytes = Buffer.allocUnsafe(recordBytes);
    putUint64(bytes, dataBytes, 0);
    bytes.writeUInt32BE(contentHigh, 8);
    bytes.writeUInt32BE(contentLow, 12);
    return writeChecksum(bytes);
  },

  decode(storeKey, record) {
    const bytes = asBuffer(record);
    if (bytes.length !== recordBytes) throw corrupt(storeKey, `has ${bytes.length} bytes, not ${recordBytes}`);
    if (!hasValidChecksum(bytes)) throw checksumError(storeKey);
    const dataBytes = readNumber(bytes, 0, storeKey);
    return { dataBytes, contentHigh: bytes.readUInt32BE(8), contentLow: bytes.readUInt32BE(12) };
  },
};

/** `content` is the content hash of the keys that take `dataBytes`. */
export function putSize(dataBytes: number, content: { high: number; low: number }): StoreOperation {
  const value = sizeRecord.encode({ dataBytes, contentHigh: content.high, contentLow: content.low });
  return { type: 'put', key: sizeKey, value };
}

/** Decodes the record if there is one. It is current if it describes `content`. Throws CORRUPT. */
export function readSavedSize(
  record: Uint8Array | undefined,
  content: ContentHashFields,
): { readonly dataBytes: number; readonly isCurrent: boolean } | undefined {
  if (record === undefined) return undefined;
  const { dataBytes, contentHigh, contentLow } = sizeRecord.decode(sizeKey, record);
  return { dataBytes, isCurrent: contentHigh === content.contentHigh && contentLow === content.contentLow };
}
