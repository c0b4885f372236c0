// Finds the writes of the kit that have removed or stopped something that a failure may be about. Such a write is the only
// trace of work that never ran, or of a record that no longer stopped a repeat, and has none of the user's keys.

import type { KeyNames, KitSubject } from '../requests/key-names.js';
import { hasChangedState, type RecordedRequest } from '../run/events.js';

const removalsMax = 6;
/** How many removals of one kind are kept without a sign that they matter. */
const latestPerKindMax = 2;

/** `errorText` is the error's message, with the values that it compared. */
export function findKitRemovals(
  requests: readonly RecordedRequest[],
  names: KeyNames,
  errorText: string,
): Set<RecordedRequest> {
  const errorWords = new Set(errorText.match(/[\w-]+/g));
  const faultyKeys = new Set<string>();
  const lastUseByKey = new Map<string, RecordedRequest>();
  for (const recorded of requests) {
    for (const step of recorded.steps) {
      const key = names.findSubject(step)?.key;
      if (key === undefined) continue;
      lastUseByKey.set(key, recorded);
      if (recorded.fault !== undefined) faultyKeys.add(key);
    }
  }
  const removals = requests.filter(hasChangedState).flatMap((recorded) => {
    const removing = recorded.steps.filter((step) => names.name(step)?.isRemoval === true);
    const [first] = removing;
    if (first === undefined) return [];
    const isInvolved = ({ key, id }: KitSubject): boolean => {
      const lastUse = lastUseByKey.get(key);
      const isUsedByOtherWork = lastUse?.hostName !== recorded.hostName || lastUse.attempt !== recorded.attempt;
      return isUsedByOtherWork || faultyKeys.has(key) || id.split('/').some((part) => errorWords.has(part));
    };
    const subjects = removing.flatMap((step) => names.findSubject(step) ?? []);
    return [{ recorded, kind: names.name(first)?.kind, isInvolved: subjects.some(isInvolved) }];
  });
  // The kit also removes expired records by itself, which is routine.
  const requested = removals.filter(({ recorded }) => recorded.callSite !== undefined);
  const latest = [...Map.groupBy(requested, ({ kind }) => kind).values()].flatMap((some) =>
    some.slice(-latestPerKindMax),
  );
  const ranked = [
    ...removals.filter(({ isInvolved }) => isInvolved).reverse(),
    ...requested.filter((removal) => latest.includes(removal)).reverse(),
  ];
  return new Set(new Set(ranked.map(({ recorded }) => recorded)).values().take(removalsMax));
}
