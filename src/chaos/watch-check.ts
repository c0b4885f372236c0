// Checks the events that the watchers of a chaos run received: each change once and in order, including every
// acknowledged write outside compacted ranges. No side effects.

import { appendTo } from '../base/collections.js';
import { assertNever } from '../base/assert.js';
import type { HistoryOperation } from '../sim/history/file.js';

/** The records of one watcher, `clientId`, are in delivery order. */
export type WatcherRecord =
  /** The watch started after this revision. */
  | { readonly kind: 'begun'; readonly clientId: string; readonly revision: number }
  | {
      readonly kind: 'change';
      readonly clientId: string;
      readonly revision: number;
      readonly key: string;
      /** `null` for a deletion. */
      readonly value: string | null;
      /** Nanoseconds since the run began. */
      readonly atNs: number;
    }
  /** History was compacted, and the watcher received the state at this revision instead (resync). */
  | { readonly kind: 'gone'; readonly clientId: string; readonly revision: number }
  /** The watcher stopped, having received everything up to this revision. */
  | { readonly kind: 'ended'; readonly clientId: string; readonly revision: number };

type ChangeRecord = Extract<WatcherRecord, { readonly kind: 'change' }>;

export interface WatchCheckResult {
  /** One message per violation. */
  readonly problems: readonly string[];
  readonly watcherCount: number;
  readonly changeCount: number;
  /** The number of acknowledged writes that watchers were required to receive. */
  readonly expectedChangeCount: number;
  /** The number of resyncs. */
  readonly resyncCount: number;
  /** The delays from a write's acknowledgement to its delivery, ascending. */
  readonly deliveryDelaysMs: readonly number[];
}

/** `acknowledged` lists all writes of the run that changed something. */
export function checkWatcherRecords(
  records: readonly WatcherRecord[],
  acknowledged: readonly HistoryOperation[],
): WatchCheckResult {
  const byWatcher = new Map<string, WatcherRecord[]>();
  for (const record of records) appendTo(byWatcher, record.clientId, record);
  const problems: string[] = [];
  const delaysMs: number[] = [];
  let expectedChangeCount = 0;
  for (const [c, own] of byWatcher) {
    const history = buildWatcherHistory(own);
    for (const problem of history.problems) problems.push(`${c} ${problem}`);
    for (const { op, k, v = null, ret, out } of acknowledged) {
      const { rev } = out;
      if (rev === undefined || !history.coversRevision(rev)) continue;
      expectedChangeCount++;
      const change = history.changes.get(`${rev} ${k}`);
      if (change === undefined) problems.push(`${c} missed revision ${rev} (${op} ${k})`);
      else if (change.value !== v)
        problems.push(`${c} received the value ${change.value} for ${k} at revision ${rev}, expected ${v}`);
      else if (ret !== null) delaysMs.push(Math.max(0, change.atNs - ret) / 1e6);
    }
  }
  return {
    problems,
    watcherCount: byWatcher.size,
    changeCount: records.filter(({ kind }) => kind === 'change').length,
    expectedChangeCount,
    resyncCount: records.filter(({ kind }) => kind === 'gone').length,
    deliveryDelaysMs: delaysMs.sort((a, b) => a - b),
  };
}

interface WatcherHistory {
  readonly problems: readonly string[];
  /** The changes that the watcher received, by revision and key. */
  readonly changes: ReadonlyMap<string, ChangeRecord>;
  /** Whether the watcher had to receive the events of this revision. */
  coversRevision(revision: number): boolean;
}

function buildWatcherHistory(records: readonly WatcherRecord[]): WatcherHistory {
  const problems: string[] = [];
  const changes = new Map<string, ChangeRecord>();
  const gaps: { readonly after: number; readonly through: number }[] = [];
  let begun = Infinity;
  let deliveredThrough = 0;
  for (const record of records) {
    const { revision } = record;
    switch (record.kind) {
      case 'begun':
        begun = revision;
        break;
      case 'gone':
        gaps.push({ after: deliveredThrough, through: revision });
        break;
      case 'change': {
        const name = `${revision} ${record.key}`;
        if (changes.has(name)) problems.push(`received revision ${revision} of ${record.key} twice`);
        else if (revision < deliveredThrough)
          problems.push(`received revision ${revision} of ${record.key} after revision ${deliveredThrough}`);
        changes.set(name, record);
        break;
      }
      case 'ended':
        break;
      default:
        assertNever(record);
    }
    deliveredThrough = Math.max(deliveredThrough, revision);
  }
  const coversRevision = (revision: number): boolean =>
    revision > begun &&
    revision <= deliveredThrough &&
    !gaps.some(({ after, through }) => revision > after && revision <= through);
  return { problems, changes, coversRevision };
}
