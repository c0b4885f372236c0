// Collects the first records of a sorted range from the pages of a scan. Between pages it holds at most `limit` of them.

import type { KeyRecord } from '../../../kv/commands.js';
import { recordMemoryBytes } from './keys.js';

/**
 * The most records that are collected between two sorts. Sorting many more at once would block the event
 * loop. The records that are already sorted cost little, because they are only merged with the new ones.
 */
const unsortedRecordsMax = 10_000;

export class BestRecords {
  private readonly limit: number;
  private readonly compare: (a: KeyRecord, b: KeyRecord) => number;
  private readonly reserveBytes: (bytes: number) => void;
  private readonly records: KeyRecord[] = [];
  private unsortedCount = 0;

  /** Of equal records, the earlier one wins. `reserveBytes` gets each change of the memory that is held. */
  constructor(limit: number, compare: BestRecords['compare'], reserveBytes: BestRecords['reserveBytes']) {
    this.limit = limit;
    this.compare = compare;
    this.reserveBytes = reserveBytes;
  }

  addPage(page: readonly KeyRecord[]): void {
    const { records, limit } = this;
    let bytes = 0;
    for (const record of this.selectCandidates(page)) {
      bytes += recordMemoryBytes(record);
      this.unsortedCount++;
      // A copy, so that one kept value does not retain the memory of its whole page.
      records.push(limit === Infinity ? record : { ...record, value: Buffer.from(record.value) });
    }
    if (records.length >= limit || this.unsortedCount >= unsortedRecordsMax) {
      for (const dropped of this.finish().splice(limit)) bytes -= recordMemoryBytes(dropped);
    }
    this.reserveBytes(bytes);
  }

  /** Returns the records in their order. */
  finish(): KeyRecord[] {
    if (this.unsortedCount > 0) this.records.sort(this.compare);
    this.unsortedCount = 0;
    return this.records;
  }

  /** Most records of a long range cost one comparison, with the worst record that is still in the result. */
  private selectCandidates(page: readonly KeyRecord[]): KeyRecord[] {
    const { limit, compare } = this;
    const candidates: KeyRecord[] = [];
    let worst = this.records.length === limit ? this.records.at(-1) : undefined;
    for (const record of page) {
      if (worst !== undefined && compare(record, worst) >= 0) continue;
      if (candidates.push(record) < 2 * limit) continue;
      candidates.sort(compare).length = limit;
      worst = candidates.at(-1);
    }
    return candidates;
  }
}
