// What holders of one lock did in a run, and what must hold of it: never two at a time, by what each could
// know then, and nothing written under the lock by anybody whose time was over. Pure.

import { assertNever } from '../base/assert.js';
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
  for (const [at, { c, token, from }] of inOrder.entries()) {
    const before = inOrder[at - 1];
    if (before === undefined || before.until <= from) continue;
    const ms = Math.ceil((before.until - from) / 1e6);
    problems.push(`${c} had the lock under token ${token} while ${before.c} had it for ${ms} ms more`);
  }
  const writes = records.filter((record): record is Write => record.kind === 'write');
  const done = writes.filter(({ rev }) => rev !== undefined).sort((a, b) => (a.rev ?? 0) - (b.rev ?? 0));
  for (const [at, { c, token, rev }] of done.entries()) {
    const newer = done[at - 1]?.token ?? 0;
    if (newer > token) problems.push(`${c} wrote revision ${rev} under token ${token}, after ${newer}`);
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
