// Records the writes of a test cluster's clients across a restore, and checks which must be in the new
// history. The new cluster's revisions are at least 2^32 higher, which shows which cluster served a write.

import { KvorumError } from '../../src/client/index.js';
import type { StoreRecord } from '../../src/kv/store.js';
import type { TestCluster } from '../../src/testing/index.js';
import { readStoredVersions } from '../../src/sim/run/store-history.js';

export const raisedByMin = 2 ** 32;

export interface Write {
  readonly key: string;
  /** Unique; `undefined`: the key was deleted. */
  readonly value: string | undefined;
  readonly calledMs: number;
  /** The fencing token, if the write was guarded. */
  readonly token: number | undefined;
  /** Set for an acknowledged write that had an effect. */
  revision: number | undefined;
  /** `unknown` until the write completes. */
  outcome: 'done' | 'none' | 'unknown';
}

/** Describes the backup from which the new cluster started. */
export interface Restored {
  readonly atMs: number;
  /** Every write acknowledged up to this revision is in the backup. */
  readonly through: number;
  /** If true, no later write is in the backup; otherwise some may be. */
  readonly isAll: boolean;
}

interface Version {
  readonly revision: number;
  readonly key: string;
  readonly value: string | undefined;
}

export class WriteLedger {
  readonly writes: Write[] = [];
  restored: Restored | undefined;

  async note(
    write: Pick<Write, 'key' | 'value' | 'calledMs' | 'token'>,
    run: () => Promise<number | undefined>,
  ): Promise<void> {
    const noted: Write = { ...write, revision: undefined, outcome: 'unknown' };
    this.writes.push(noted);
    try {
      noted.revision = await run();
      noted.outcome = noted.revision === undefined ? 'none' : 'done';
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      noted.outcome = error.outcome === 'none' ? 'none' : 'unknown';
    }
  }

  /** Describes the errors in the new cluster's history. */
  verify(c: TestCluster): string[] {
    const raisedBy = raiseOf(c);
    const versions = historyOf(c);
    const places = new Map<string, Version[]>();
    for (const version of versions) {
      const name = nameOf(version);
      places.set(name, [...(places.get(name) ?? []), version]);
    }
    const wrong = this.writes.flatMap((write) => this.checkWrite(write, places.get(nameOf(write)) ?? [], raisedBy));
    const written = new Set(this.writes.map(nameOf));
    const invented = versions.filter((version) => !written.has(nameOf(version)));
    return [...wrong, ...invented.map((version) => `no client wrote ${JSON.stringify(version)}`)];
  }

  private checkWrite(write: Write, found: readonly Version[], raisedBy: number): string[] {
    const { revision, outcome, calledMs, value } = write;
    const description = (what: string): string[] => [
      `${what}: ${JSON.stringify(write)}, in history at ${found.map((one) => one.revision).join(', ')}`,
    ];
    if (revision !== undefined) {
      const isLate = revision > raisedByMin && calledMs < (this.restored?.atMs ?? 0);
      if (isLate) return description('a call to the old cluster was done by the new one');
      const isGuardOld = write.token !== undefined && write.token > raisedByMin !== revision > raisedByMin;
      if (isGuardOld) return description('it was guarded by a lock of the old cluster');
      const place = this.placeOf(revision, raisedBy);
      const isThere = found.some((one) => one.revision === place);
      if (typeof place === 'number' && !isThere) return description(`it must be at revision ${place}`);
      if (place === 'lost' && value !== undefined && found.length > 0) return description('it came after the backup');
    }
    // Deletions have no unique value to identify them.
    if (value === undefined) return [];
    if (outcome === 'none' && found.length > 0) return description('it was told to have had no effect');
    return found.length > 1 ? description('it took place more than once') : [];
  }

  /** The revision at which an acknowledged write must be after the restore. */
  private placeOf(revision: number, raisedBy: number): number | 'lost' | 'anywhere' {
    const { through = 0, isAll = true } = this.restored ?? {};
    if (revision > raisedByMin) return revision;
    if (revision <= through) return revision + raisedBy;
    return isAll ? 'lost' : 'anywhere';
  }
}

/** The restored cluster's revision offset. No scenario has enough revisions to reach the next offset step. */
export function raiseOf(c: TestCluster): number {
  const newest = Math.max(...c.nodes.map((node) => c.status(node).revision ?? 0));
  return newest - (newest % 2 ** 20);
}

function nameOf({ key, value }: Pick<Write, 'key' | 'value'>): string {
  return value === undefined ? `deletion of ${key}` : `${key}=${value}`;
}

/** All versions that the new cluster ever had, also those that compaction has removed since. */
function historyOf(c: TestCluster): Version[] {
  const records = new Map<string, StoreRecord>();
  for (const machine of c.machines) {
    for (const record of [...machine.removedHistory(), ...machine.records()]) records.set(record.key, record);
  }
  return readStoredVersions([...records.values()])
    .filter(({ revision, key }) => revision > raisedByMin && key.startsWith('data/'))
    .map(({ revision, key, value, deleted }) => ({ revision, key, value: deleted ? undefined : value }));
}
