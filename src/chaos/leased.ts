// What became of the leases of a run, and what must hold of it: their keys are there as long as the holder
// may count on them, go all at once, and do not stay. Pure.

import type { HistoryOutcome } from '../sim/history/file.js';
import { counted } from './words.js';

/** Written under each lease, at one revision. */
export const keysOfLease = 3;

/** One lease, from its grant until its holder has left it. Numbers are how many of its keys a read found. */
export interface LeasedRecord {
  /** Given once in a run. */
  readonly name: string;
  /** What became of the write of its keys. They are looked for only when that was acknowledged. */
  readonly written: HistoryOutcome['st'];
  /** `isAlive`: it still was for its holder after the answer had come. */
  readonly looks: readonly { readonly found: number; readonly isAlive: boolean }[];
  /** The cluster has acknowledged its end. Any other lease is abandoned. */
  readonly revoked: boolean;
  /** This and `deletion` are missing where there was no answer. */
  readonly afterRevoke?: number | undefined;
  /** Just before the revision that deleted its first key, and at that one. */
  readonly deletion?:
    { readonly revision: number; readonly before: number; readonly after: number } | undefined;
}

export interface LeasedFacts {
  /** What is wrong, in words; empty: nothing. */
  readonly problems: readonly string[];
  /** Of the leases that are known to have had keys. */
  readonly revoked: number;
  readonly abandoned: number;
  /** Reads that had to find all keys. */
  readonly looks: number;
  /** Ends that were looked up in history. */
  readonly deletions: number;
}

/** `left`: keys of leases that stayed long after all faults were over. */
export function judgeLeased(records: readonly LeasedRecord[], left: readonly string[]): LeasedFacts {
  const written = records.filter((record) => record.written === 'ok');
  const revoked = written.filter((record) => record.revoked).length;
  return {
    problems: [
      ...written.flatMap((record) => problemsOf(record).map((words) => `lease ${record.name} ${words}`)),
      ...left.map((key) => `${key} is still there, though nobody keeps its lease`),
    ],
    revoked,
    abandoned: written.length - revoked,
    looks: written.flatMap(({ looks }) => looks).filter(({ isAlive }) => isAlive).length,
    deletions: written.filter(({ deletion }) => deletion !== undefined).length,
  };
}

/** How many revisions the store has of them: at least, and at most. */
export function revisionsOfLeased(records: readonly LeasedRecord[]): {
  readonly least: number;
  readonly most: number;
} {
  let [least, most] = [0, 0];
  for (const { written, revoked } of records) {
    // One for the keys, and one for their end, which may be yet to come.
    if (written === 'ok') least += revoked ? 2 : 1;
    if (written !== 'fail') most += 2;
  }
  return { least, most };
}

function problemsOf({ looks, afterRevoke = 0, deletion }: LeasedRecord): string[] {
  const problems: string[] = [];
  for (const { found, isAlive } of looks) {
    if (found === keysOfLease) continue;
    const had = `had ${found} of its ${keysOfLease} keys`;
    if (isAlive) problems.push(`${had} while it was alive for its holder`);
    else if (found > 0) problems.push(`${had}, not all or none`);
  }
  if (afterRevoke > 0) problems.push(`had ${counted(afterRevoke, 'key')} after it was revoked`);
  if (deletion !== undefined && (deletion.before !== keysOfLease || deletion.after !== 0)) {
    const { revision, before, after } = deletion;
    problems.push(`did not lose all keys at once: ${before} before revision ${revision}, and ${after} at it`);
  }
  return problems;
}
