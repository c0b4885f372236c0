// The registry of replicated tables. Code that handles every table iterates over it instead of naming them.

import type { ByteString } from '../../base/bytes.js';
import { isRecordOfKind } from '../records/record-kind.js';
import { ContentHash } from '../state-hash.js';
import { accessTable, type AccessTable } from './access.js';
import { configurationTable, type ConfigurationTable } from './configuration.js';
import { leaseTable, type LeaseTable } from './leases.js';
import { revisionTimeTable, type RevisionTimeTable } from './revision-times.js';
import { sessionTable, type SessionTable } from './sessions.js';
import type { ReplicatedTable, TableKind } from './table.js';

export const tableKinds = {
  sessions: sessionTable,
  revisionTimes: revisionTimeTable,
  leases: leaseTable,
  configuration: configurationTable,
  access: accessTable,
} satisfies Readonly<Record<string, TableKind>>;

export type TableName = keyof typeof tableKinds;

/** The tables of kvorum; a test may add one of its own. */
export type TableKinds = typeof tableKinds & Readonly<Record<string, TableKind>>;

/** The kinds sorted by key prefix, which is the order in which their records are read and sent. */
export function orderedKinds(kinds: TableKinds): readonly TableKind[] {
  return Object.values<TableKind>(kinds).sort((a, b) => (a.recordKind.keyOrPrefix < b.recordKind.keyOrPrefix ? -1 : 1));
}

/** The table kind of a store key, or `undefined` if it belongs to no table. */
export function findTableKind(kinds: readonly TableKind[], storeKey: ByteString): TableKind | undefined {
  return kinds.find(({ recordKind }) => isRecordOfKind(recordKind, storeKey));
}

/** The tables of one replica. */
export class Tables {
  readonly sessions: SessionTable;
  readonly revisionTimes: RevisionTimeTable;
  readonly leases: LeaseTable;
  readonly configuration: ConfigurationTable;
  readonly access: AccessTable;
  /** All tables, in the order of `kinds`. */
  readonly allTables: readonly ReplicatedTable[];
  readonly kinds: readonly TableKind[];
  private readonly indexByKind: ReadonlyMap<TableKind, number>;
  /** The size of each table after the last fully applied entry. */
  private readonly publishedSizes: number[];

  constructor(kinds: TableKinds) {
    const { sessions, revisionTimes, leases, configuration, access } = kinds;
    this.sessions = sessions.create();
    this.revisionTimes = revisionTimes.create();
    this.leases = leases.create();
    this.configuration = configuration.create();
    this.access = access.create();
    this.kinds = orderedKinds(kinds);
    const known = new Map<TableKind, ReplicatedTable>([
      [sessions, this.sessions],
      [revisionTimes, this.revisionTimes],
      [leases, this.leases],
      [configuration, this.configuration],
      [access, this.access],
    ]);
    this.allTables = this.kinds.map((kind) => known.get(kind) ?? kind.create());
    this.indexByKind = new Map(this.kinds.map((kind, position) => [kind, position]));
    this.publishedSizes = this.kinds.map(() => 0);
  }

  /** A table's size as readers see it, excluding any partly applied entry. */
  publishedSize(name: TableName): number {
    return this.publishedSizes[this.indexByKind.get(tableKinds[name]) ?? -1] ?? 0;
  }

  /** Publishes the sizes after an entry is fully applied or the tables are loaded. */
  publishSizes(): void {
    for (let position = 0; position < this.allTables.length; position++) {
      this.publishedSizes[position] = (this.allTables[position] as ReplicatedTable).size;
    }
  }

  get nextDeadlineMs(): number | undefined {
    let earliest: number | undefined;
    for (const { nextDeadlineMs } of this.allTables) {
      if (nextDeadlineMs === undefined) continue;
      earliest = earliest === undefined ? nextDeadlineMs : Math.min(earliest, nextDeadlineMs);
    }
    return earliest;
  }

  get flushBytes(): number {
    let bytes = 0;
    for (const table of this.allTables) bytes += table.flushBytes;
    return bytes;
  }

  /** The sum of the hashes of all table records as of the last flush. */
  hash(): ContentHash {
    const sum = new ContentHash();
    for (const { hash } of this.allTables) sum.add(hash.high, hash.low);
    return sum;
  }
}
