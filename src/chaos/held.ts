// What holders of one lock did in a run, and what must hold of it: never two at a time, by what each could
// know then, and nothing written under the lock by anybody whose time was over. Pure.

import { assertNever } from '../base/assert.js';
import { findEarlyLosses, findStaleWrites } from '../sim/checkers/clients/locks.js';
import type { HistoryOutcome } from '../sim/history/file.js';

/** Times are nanoseconds since the run began. */
export type HeldRecord =
  | {
      readonly kind: 'held';
      readonly c: string;
      readonly token: number;
      /** When he was told that he has it, and when he last looked and still had it. */
      readonly from: number;
      readonly until: number;
      /** How many leases he may have needed for it. */
      readonly tries: number;
      /** The cluster has acknowledged the end. */
      readonly released: boolean;
      /** He stood for election at the name of the lock, in the same line as those who asked for it. */
      readonly isElected: boolean;
    }
  /** He gave up, or was refused. */
  | { readonly kind: 'missed'; readonly c: string; readonly tries: number }
  | {
      readonly kind: 'write';
      readonly c: string;
      readonly token: number;
      readonly out: HistoryOutcome['st'];
      /** Of one that was done. */
      readonly rev?: number;
    };

type Held = Extract<HeldRecord, { readonly kind: 'held' }>;
type Write = Extract<HeldRecord, { readonly kind: 'write' }>;

export interface HeldFacts {
  /** What is wrong, in words; empty: nothing. */
  readonly problems: readonly string[];
  /** How often somebody had it. */
  readonly times: number;
  /** How often of these by an election. */
  readonly terms: number;
  readonly writes: number;
  /** Writes that came too late, and were refused. */
  readonly refused: number;
}

export function judgeHeld(records: readonly HeldRecord[]): HeldFacts {
  const problems: string[] = [];
  const held = records.filter((record): record is Held => record.kind === 'held');
  const inOrder = [...held].sort((a, b) => a.token - b.token);
  const handovers = inOrder.flatMap((previous, at) => {
    const next = inOrder[at + 1];
    return next === undefined ? [] : [{ previous, next, validUntilNs: previous.until, lostAtNs: next.from }];
  });
  for (const { previous, next, earlyMs } of findEarlyLosses(handovers)) {
    problems.push(
      `${next.c} had the lock under token ${next.token} while ${previous.c} had it for ${earlyMs} ms more`,
    );
  }
  const writes = records.filter((record): record is Write => record.kind === 'write');
  const done = writes.flatMap(({ c, token, rev }) =>
    rev === undefined ? [] : [{ c, token, revision: rev }],
  );
  for (const { c, token, revision, holder } of findStaleWrites(done)) {
    problems.push(`${c} wrote revision ${revision} under token ${token}, after ${holder}`);
  }
  const refused = writes.filter(({ out }) => out === 'fail').length;
  const terms = held.filter(({ isElected }) => isElected).length;
  return { problems, times: held.length, terms, writes: done.length, refused };
}

/** How many revisions the store has of them: at least, and at most. */
export function revisionsOfHeld(records: readonly HeldRecord[]): {
  readonly least: number;
  readonly most: number;
} {
  let [least, most] = [0, 0];
  for (const record of records) {
    switch (record.kind) {
      case 'held':
        // One for the place in line, and one for its end, which may be yet to come.
        least += record.released ? 2 : 1;
        most += 2 * record.tries;
        break;
      case 'missed':
        most += 2 * record.tries;
        break;
      case 'write':
        least += record.out === 'ok' ? 1 : 0;
        most += record.out === 'fail' ? 0 : 1;
        break;
      default:
        assertNever(record);
    }
  }
  return { least, most };
}
