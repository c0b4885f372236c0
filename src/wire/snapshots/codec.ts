// Hashes snapshot chunks and recognizes snapshot messages. A chunk's hash proves only that it arrived intact;
// the receiver separately verifies that the contents are correct.

import { Hash64 } from '../../base/hash.js';
import type { StoreRecord } from '../../kv/store.js';
import { snapshotFrames, type SnapshotPart } from './frames.js';

const frameNumbers: ReadonlySet<number> = new Set(Object.values(snapshotFrames).map(({ number }) => number));

/** Whether a peer message starts with a snapshot frame. It peeks at the first bytes and validates nothing. */
export function startsWithSnapshotFrame(message: Uint8Array): boolean {
  // Two one-byte array headers (up to 15 elements each), for the message and its first frame, and then the
  // frame number.
  const isShort = ((message[0] ?? 0) & 0xf0) === 0x90 && ((message[1] ?? 0) & 0xf0) === 0x90;
  return isShort && frameNumbers.has(message[2] ?? 0);
}

/** The hash of a chunk's part, sequence and records. */
export function hashChunk(part: SnapshotPart, sequence: number, records: readonly StoreRecord[]): string {
  const hash = new Hash64().addText(part).addNumber(sequence);
  for (const { key, value } of records) hash.addText(key).addBytes(value);
  return hash.toHex();
}
