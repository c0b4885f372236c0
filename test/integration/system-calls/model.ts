// The acknowledged writes of a sweep, and checks of a cluster's responses against them.

import { expect } from 'vitest';
import { BackupDecoder } from '../../../src/backup/decoder.js';
import type { Kvorum, RangeOptions } from '../../../src/client/index.js';

/** A put, or a deletion if it has no value. */
export type Write = readonly [key: string, value?: string];

/** Long keys fill several tables with few writes. */
export const keyFor = (number: number): string => `k/${String(number).padStart(5, '0')}/`.padEnd(4_000, 'x');

/** One short line per version, so that a difference is readable. */
const line = (key: string, revision: number, value: string | undefined): string =>
  `${key.slice(0, 8)} ${revision} ${value === undefined ? 'deleted' : `${value.slice(0, 12)} ${value.length}`}`;

export class Model {
  /** The writes of each revision, from revision 1 on. */
  private revisions: (readonly Write[])[] = [];
  /** A transaction whose outcome is unknown. */
  private pending: readonly Write[] | undefined;
  /** History through this revision may be compacted. */
  compacted = 0;

  get revision(): number {
    return this.revisions.length;
  }

  copy(): Model {
    return Object.assign(new Model(), { revisions: [...this.revisions] });
  }

  /** Every write must change something, and the keys must be in order. */
  async write(kv: Kvorum, writes: readonly Write[]): Promise<void> {
    this.pending = writes;
    const steps = writes.map(([key, value]) => (value === undefined ? { delete: key } : { put: key, value }));
    const [[key, value] = ['']] = writes;
    const { revision } = await (writes.length === 1 && value !== undefined
      ? kv.put(key, value)
      : kv.txn({ compare: [{ key: 'absent', exists: false }], success: steps }));
    this.pending = undefined;
    expect(revision).toBe(this.revisions.push(writes));
  }

  async checkGets(kv: Kvorum): Promise<void> {
    for (const revision of [this.revision, this.revision - 5]) {
      const state = this.stateAt(revision);
      for (let number = 0; number < 1_000; number += 97) {
        const entry = await kv.get(keyFor(number), { revision });
        expect(entry && line(entry.keyText, entry.modRevision, entry.text())).toBe(state.get(keyFor(number)));
      }
    }
  }

  async checkRange(kv: Kvorum, options: Pick<RangeOptions, 'reverse' | 'limit'> = {}): Promise<void> {
    const entries = await kv.range({ prefix: 'k/', readFrom: 'nearest', ...options }).all();
    const lines = [...this.stateAt(this.revision).values()].sort();
    expect(entries.map((entry) => line(entry.keyText, entry.modRevision, entry.text()))).toEqual(
      (options.reverse === true ? lines.reverse() : lines).slice(0, options.limit),
    );
  }

  async checkCount(kv: Kvorum): Promise<void> {
    expect(await kv.count({ prefix: 'k/' })).toBe(this.stateAt(this.revision).size);
  }

  /** Checks each batch as it arrives, so that a gap is found even if the node stops later. */
  async checkWatch(kv: Kvorum): Promise<void> {
    const expected = this.historyAfter(this.compacted);
    const watch = kv.watch({ prefix: 'k/', startAfter: this.compacted, resync: false, readFrom: 'nearest' });
    for await (const { events } of watch) {
      const lines = events.map(({ keyText, revision, entry }) => line(keyText, revision, entry?.text()));
      expect(lines).toEqual(expected.splice(0, lines.length));
      if (expected.length === 0) return;
    }
  }

  async checkBackup(kv: Kvorum): Promise<void> {
    const decoder = new BackupDecoder();
    const lines: string[] = [];
    for await (const bytes of await kv.backup()) {
      for (const part of decoder.push(bytes)) {
        for (const { key, revision, deleted, value } of part.kind === 'versions' ? part.versions : [])
          lines.push(line(key, revision, deleted ? undefined : Buffer.from(value).toString()));
      }
    }
    expect(lines).toEqual(this.historyAfter(0));
  }

  /** Checks the current state and all history. A write with an unknown outcome may or may not be there. */
  async checkAll(kv: Kvorum): Promise<void> {
    const { revision } = await kv.getWithRevision('absent');
    if (this.pending !== undefined && revision > this.revision) this.revisions.push(this.pending);
    expect(revision).toBe(this.revision);
    await this.checkRange(kv);
    await this.checkWatch(kv);
  }

  private historyAfter(after: number): string[] {
    return this.revisions
      .slice(after)
      .flatMap((writes, at) => writes.map(([key, value]) => line(key, after + at + 1, value)));
  }

  private stateAt(revision: number): Map<string, string> {
    const state = new Map<string, string>();
    for (const [at, writes] of this.revisions.slice(0, revision).entries()) {
      for (const [key, value] of writes) {
        if (value === undefined) state.delete(key);
        else state.set(key, line(key, at + 1, value));
      }
    }
    return state;
  }
}
