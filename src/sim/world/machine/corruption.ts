// Corrupts the disk of a stopped simulated machine, as failing hardware or an operator mistake would. Only
// data synced long ago is hit. Corruption of the log's last batch is indistinguishable from a torn write
// (storage/README.md), so the node could not be required to detect it.

import { assertNever } from '../../../base/assert.js';
import { isSameBytes } from '../../../base/bytes.js';
import { appliedKey, decodeApplied, encodeApplied } from '../../../kv/records/schema.js';
import type { StoreRecord } from '../../../kv/store.js';
import { sectorBytes, type VirtualFile } from '../disk/file.js';
import type { CorruptionKind } from '../../plan/faults.js';
import type { VirtualDisk } from '../disk/disk.js';
import type { VirtualStores } from '../disk/stores.js';

export interface CorruptionResult {
  /** A description for the trace. */
  readonly description: string;
  /** The store record that was corrupted, if any. */
  readonly corruptedRecord?: CorruptedRecord;
}

export interface CorruptedRecord {
  readonly originalRecord: StoreRecord;
  /** The corrupted value. */
  readonly corruptedValue: Uint8Array;
}

/**
 * Applies the corruption at `position` (0 is the oldest eligible data, 1 the newest). Returns `undefined` if
 * there was nothing to corrupt.
 */
export function corruptDisk(
  kind: CorruptionKind,
  position: number,
  disk: VirtualDisk,
  stores: VirtualStores,
): CorruptionResult | undefined {
  switch (kind) {
    case 'bitFlip': {
      const target = pickByte(disk, position);
      if (target === undefined) return undefined;
      const bit = Math.floor(position * 8_000) % 8;
      target.file.flipBit(target.offset, bit);
      return { description: `bit ${bit} of byte ${target.offset} of file ${target.file.ordinal} flips` };
    }
    case 'misdirected': {
      const target = pickByte(disk, position);
      if (target === undefined || target.file.corruptibleBytes < 3 * sectorBytes) return undefined;
      const { file } = target;
      const units = Math.floor(file.corruptibleBytes / sectorBytes);
      const from = Math.min(units - 2, Math.floor(target.offset / sectorBytes));
      const to = from + 1 + (Math.floor(position * 1_000_000) % (units - from - 1));
      file.misdirectWrite(from * sectorBytes, to * sectorBytes, sectorBytes);
      return { description: `sector ${from} of file ${file.ordinal} was written to sector ${to}` };
    }
    case 'storeOpen': {
      const [name] = stores.names();
      if (name === undefined) return undefined;
      stores.corrupt(name);
      return { description: `the store ${name} is corrupted` };
    }
    case 'storeValue':
      return corruptRecord(position, stores);
    case 'otherState':
      return alterStateHash(stores);
    case 'wipe':
      disk.wipe();
      stores.wipe();
      return { description: 'the disk is empty' };
    default:
      return assertNever(kind);
  }
}

/** Whether `records` still contain one of the corrupted records. */
export function hasCorruptedRecord(records: readonly StoreRecord[], corrupted: readonly CorruptedRecord[]): boolean {
  return corrupted.some(({ originalRecord, corruptedValue }) =>
    records.some(({ key, value }) => key === originalRecord.key && isSameBytes(value, corruptedValue)),
  );
}

/** Changes the stored state hash so that it no longer matches the log, while every record stays valid. */
function alterStateHash(stores: VirtualStores): CorruptionResult | undefined {
  const [name] = stores.names();
  const record = name === undefined ? undefined : stores.records(name).find(({ key }) => key === appliedKey);
  if (name === undefined || record === undefined) return undefined;
  const applied = decodeApplied(record.value);
  const value = encodeApplied({ ...applied, stateHashLow: (applied.stateHashLow ^ 1) >>> 0 });
  const records = stores.records(name).map((other) => (other.key === appliedKey ? { ...other, value } : other));
  stores.restore(new Map([...stores.copy(), [name, records]]));
  return { description: `the state hash of the store ${name} is altered` };
}

/** Picks one of the bytes that may be corrupted. */
function pickByte(disk: VirtualDisk, position: number): { file: VirtualFile; offset: number } | undefined {
  const files = disk.directories.files().filter(({ corruptibleBytes }) => corruptibleBytes > 0);
  const total = files.reduce((sum, { corruptibleBytes }) => sum + corruptibleBytes, 0);
  let offset = Math.min(total - 1, Math.floor(position * total));
  for (const file of files) {
    if (offset < file.corruptibleBytes) return { file, offset };
    offset -= file.corruptibleBytes;
  }
  return undefined;
}

/** Flips a bit in any store record: a version, key, tombstone, session or the store's metadata. */
function corruptRecord(position: number, stores: VirtualStores): CorruptionResult | undefined {
  const [name] = stores.names();
  if (name === undefined) return undefined;
  const records = stores.records(name);
  const record = records[Math.min(records.length - 1, Math.floor(position * records.length))];
  if (record === undefined || record.value.length === 0) return undefined;
  const offset = Math.floor(position * 1_000_003) % record.value.length;
  const bit = Math.floor(position * 8_000) % 8;
  if (!stores.flipBit(name, record.key, offset, bit)) return undefined;
  const corruptedValue = stores.records(name).find(({ key }) => key === record.key)?.value;
  const description = `bit ${bit} of byte ${offset} of ${JSON.stringify(record.key)} in the store ${name} flips`;
  return corruptedValue === undefined
    ? { description }
    : { description, corruptedRecord: { originalRecord: record, corruptedValue } };
}
