// Recognizes the keys of the kit's task queues and event logs among those of the user's programs. No side effects.

import type { KeyChange } from '../key-history.js';

/** The user chooses the prefix, so it is derived from a key that only the kit writes. `below` matches the kit's keys there. */
const layouts = [
  {
    marker: /q\/[\da-f]\/[\da-f]{20}$/,
    registration: { key: /w\/[^/]+$/, value: /^\{"format":\d/ },
    below: /^((t|q|at|kw|run|dead|x|j|h|m|cancel|abandoned|k|kh|loc|cron|ct|w|overdue)\/|(limits|gate|fence|rescan)$)/,
  },
  {
    marker: /(?<![a-z])e\/[\da-f]{20}$/,
    registration: { key: /about$/, value: /"floor":"/ },
    below: /^([esc]\/|about$)/,
  },
] as const;

export function findKitKeys(changes: readonly KeyChange[]): Set<string> {
  const kitKeys = new Set<string>();
  for (const { marker, registration, below } of layouts) {
    const prefixes = new Set<string>();
    for (const { key, value = '' } of changes) {
      const match = marker.exec(key) ?? (registration.value.test(value) ? registration.key.exec(key) : null);
      if (match !== null) prefixes.add(key.slice(0, match.index));
    }
    for (const length of new Set([...prefixes].map((prefix) => prefix.length))) {
      for (const { key } of changes) {
        if (prefixes.has(key.slice(0, length)) && below.test(key.slice(length))) kitKeys.add(key);
      }
    }
  }
  return kitKeys;
}
