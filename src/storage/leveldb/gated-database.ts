// Wraps the LevelDB calls that take a snapshot or overwrite a key, so that they all pass through the
// database's `SnapshotGate`. No other code may open an iterator or call `getMany` on a database that is in
// use.

import { toByteString, type ByteString } from '../../base/bytes.js';
import type { StoreRange, StoreRecord } from '../../kv/store.js';
import type { Batch, Database } from './batch.js';
import { SnapshotGate, SnapshotRule } from './snapshot-gate.js';

/** Records requested from LevelDB in one call. */
const readAheadRecords = 1_000;
/**
 * The bytes that LevelDB reads in one call if the range has no `bytesMax`. With LevelDB's default of 16 KB,
 * one page would take many calls, each of which waits for a pool thread and for the event loop.
 */
const readAheadBytes = 262_144;

const noValue = new Uint8Array(0);
const nonAscii = /[\u0080-\uffff]/;

export class GatedDatabase {
  private readonly database: Database;
  private readonly gate = new SnapshotGate();
  private readonly rule = new SnapshotRule();

  constructor(database: Database) {
    this.database = database;
  }

  /** With `bytesMax`, returns less than twice that many bytes, plus one record. */
  range(range: StoreRange): Promise<StoreRecord[]> {
    return this.withSnapshot(async () => (await this.asciiKeys(range)) ?? (await this.iterate(range)));
  }

  async getMany(keys: readonly ByteString[]): Promise<(Uint8Array | undefined)[]> {
    if (keys.length === 0) return [];
    const buffers = keys.map((key) => Buffer.from(key, 'latin1'));
    return await this.withSnapshot(async () => await this.database.getMany(buffers));
  }

  /** Writes the batch once no snapshot is open. New snapshots wait until it is durable. */
  async write(batch: Batch): Promise<void> {
    if (batch.bytes === 0) return;
    const release = await new Promise<() => void>((admitted) => this.gate.write(admitted));
    try {
      this.rule.writeStarted();
      await batch.write();
    } finally {
      this.rule.writeFinished();
      release();
    }
  }

  /** Runs `read` through the gate. `read` must close its snapshot before its promise settles. */
  private async withSnapshot<T>(read: () => Promise<T>): Promise<T> {
    const release = await new Promise<() => void>((admitted) => this.gate.read(admitted));
    try {
      this.rule.snapshotOpened();
      return await read().finally(() => this.rule.snapshotClosed());
    } finally {
      release();
    }
  }

  /**
   * Reads a keys-only range as strings, which is several times cheaper than a Buffer per key. The binding
   * decodes them as UTF-8, so this returns `undefined` if a bound or a key is not ASCII.
   */
  private async asciiKeys(range: StoreRange): Promise<StoreRecord[] | undefined> {
    const { start, end, limit, reverse, bytesMax = Infinity, keysOnly = false } = range;
    if (!keysOnly || nonAscii.test(start + end)) return undefined;
    const options = {
      gte: start,
      lt: end,
      limit,
      reverse,
      highWaterMarkBytes: range.bytesMax ?? readAheadBytes,
    };
    const iterator = this.database.keys<string>({ ...options, keyEncoding: 'utf8' });
    const records: StoreRecord[] = [];
    try {
      for (let bytes = 0; bytes < bytesMax && records.length < limit;) {
        const keys = await iterator.nextv(limit - records.length);
        if (keys.length === 0) break;
        for (const key of keys) {
          if (nonAscii.test(key)) return undefined;
          records.push({ key, value: noValue });
          bytes += key.length;
        }
      }
      return records;
    } finally {
      await iterator.close();
    }
  }

  private async iterate({
    start,
    end,
    limit,
    reverse,
    bytesMax,
    keysOnly,
  }: StoreRange): Promise<StoreRecord[]> {
    const bounds = { gte: Buffer.from(start, 'latin1'), lt: Buffer.from(end, 'latin1') };
    const values = keysOnly !== true;
    const options = { ...bounds, limit, reverse, values, highWaterMarkBytes: bytesMax ?? readAheadBytes };
    const iterator = this.database.iterator(options);
    const records: StoreRecord[] = [];
    try {
      for (let bytes = 0; bytes < (bytesMax ?? Infinity);) {
        const entries = await iterator.nextv(readAheadRecords);
        if (entries.length === 0) break;
        for (const [key, value = noValue] of entries) {
          records.push({ key: toByteString(key), value });
          bytes += key.length + value.length;
        }
      }
      return records;
    } finally {
      await iterator.close();
    }
  }
}
