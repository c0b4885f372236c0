// The keys and records of migrations, and their status as tools read it. This file has no Node imports.

import type { CallOptions, Kvorum } from '../../client/index.js';
import type { ErrorRecord } from '../common/errors.js';
import { parseRecord } from '../common/json-record.js';

export class MigrationKeys {
  readonly prefix: string;
  /** Followed by the index in the list: an `AppliedMigration`. */
  readonly appliedPrefix: string;
  /** The `Progress` of the next migration. */
  readonly progressKey: string;
  /** The `MigrationFailure` of the next migration. */
  readonly failureKey: string;
  readonly lockName: string;

  constructor(prefix: string) {
    this.prefix = prefix;
    this.appliedPrefix = `${prefix}applied/`;
    this.progressKey = `${prefix}progress`;
    this.failureKey = `${prefix}failure`;
    this.lockName = `${prefix}lock`;
  }

  appliedKey(index: number): string {
    return this.appliedPrefix + index.toString(16).padStart(8, '0');
  }
}

export interface AppliedMigration {
  readonly id: string;
  readonly checksum?: string | undefined;
  readonly timeMs: number;
}

/** What the `each` calls of an unfinished migration have committed. */
export interface Progress {
  readonly id: string;
  /** The number of finished calls. */
  readonly calls: number;
  /** The last key that the unfinished call has processed, in hexadecimal. */
  readonly after?: string | undefined;
  /** The number of entries that all calls have processed. */
  readonly entries: number;
  /** The checksum of the code that committed the last page. Release 0.2.0 wrote neither it nor the hashes. */
  readonly checksum?: string | undefined;
  /** A hash of the ranges of the finished calls. */
  readonly finished?: string | undefined;
  /** The same hash, including the unfinished call. */
  readonly begun?: string | undefined;
}

export interface MigrationFailure {
  readonly id: string;
  readonly error: ErrorRecord;
  readonly timeMs: number;
}

export interface MigrationStatus {
  readonly applied: readonly AppliedMigration[];
  readonly progress: Progress | undefined;
  readonly failure: MigrationFailure | undefined;
  /** Whether any process holds the lock. */
  readonly isRunning: boolean;
}

export function parseProgress(entry: Parameters<typeof parseRecord>[0]): Progress {
  return parseRecord(entry, 'the progress of a migration', {
    id: 'string',
    calls: 'number',
    entries: 'number',
  });
}

/** Reads the status at one revision. */
export async function migrationStatus(kv: Kvorum, prefix: string, call: CallOptions = {}): Promise<MigrationStatus> {
  const keys = new MigrationKeys(prefix);
  const { entry: progress, revision } = await kv.getWithRevision(keys.progressKey, call);
  if (revision === 0) return { applied: [], progress: undefined, failure: undefined, isRunning: false };
  const [applied, failure, contenders] = await Promise.all([
    kv.range({ prefix: keys.appliedPrefix, revision, ...call }).all(),
    kv.get(keys.failureKey, { revision, ...call }),
    kv.count({ prefix: `${keys.lockName}/`, revision, ...call }),
  ]);
  const dated = { id: 'string', timeMs: 'number' } as const;
  return {
    applied: applied.map((entry) => parseRecord(entry, 'an applied migration', dated)),
    progress: progress && parseProgress(progress),
    failure: failure && parseRecord(failure, 'the error of a migration', { ...dated, error: 'object' }),
    isRunning: contenders > 0,
  };
}
