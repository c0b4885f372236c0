// Finds the period that takes a revert back, and counts the writes of other clients in it, which rule it out.

import type { KeySpan, Revision } from '../kv/commands.js';
import type { RevertWrites } from './apply.js';
import type { Period } from './decision.js';
import { concurrentKeysMax, type RevertStore } from './store.js';

/** `run` lasts from before the revert's first request to after its last. Returns `undefined` if it wrote nothing. */
export function periodOfWrites({ revisions, hasUnknownOutcome }: RevertWrites, run: Period): Period | undefined {
  if (hasUnknownOutcome) return run.to > run.from ? run : undefined;
  const [first, last] = [revisions[0], revisions.at(-1)];
  return first === undefined || last === undefined ? undefined : { from: first - 1, to: last };
}

/** A write of the revert whose response was lost is counted too. Fails with COMPACTED. */
export async function countOtherWrites(
  store: RevertStore,
  spans: readonly KeySpan[],
  period: Period,
  ownRevisions: readonly Revision[],
): Promise<number> {
  const gaps = [period.from, ...ownRevisions]
    .map((from, at) => ({ from, to: (ownRevisions[at] ?? period.to + 1) - 1 }))
    .filter(({ from, to }) => from < to);
  let count = 0;
  for (const span of spans) {
    for (let at = 0; at < gaps.length; at += concurrentKeysMax) {
      const counts = gaps.slice(at, at + concurrentKeysMax).map((gap) => countWrites(store, span, gap));
      for (const some of await Promise.all(counts)) count += some;
    }
  }
  return count;
}

async function countWrites(store: RevertStore, span: KeySpan, period: Period): Promise<number> {
  const changes = store.listChanges(span, period);
  let count = 0;
  while ((await changes.next()).done !== true) count++;
  return count;
}
