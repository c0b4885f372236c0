// Read consistency levels and their wire encoding.

import { rejectField, uintAt } from '../checks.js';
import type { FieldCodec } from '../fields.js';
import type { MessageReader } from '../message-reader.js';
import type { MessageWriter } from '../message-writer.js';

export type Consistency =
  | { readonly kind: 'linearizable' }
  | { readonly kind: 'leaderLease' }
  | { readonly kind: 'bounded'; readonly maxStalenessMs: number }
  | { readonly kind: 'serializable' };

const kindCodes: Readonly<Record<Consistency['kind'], number>> = {
  linearizable: 0,
  leaderLease: 1,
  bounded: 2,
  serializable: 3,
};

const linearizable: Consistency = { kind: 'linearizable' };
/** Indexed by wire number. `bounded` is missing because it has a parameter. */
const consistencyByCode: readonly (Consistency | undefined)[] = [
  linearizable,
  { kind: 'leaderLease' },
  undefined,
  { kind: 'serializable' },
];

/**
 * Encoded as a number, or for `bounded` as an array of the number and the staleness. The staleness is rounded
 * down, so a read is never staler than requested.
 */
export const consistencyField: FieldCodec<Consistency> = {
  write: (level) => {
    if (level.kind !== 'bounded') return kindCodes[level.kind];
    return [kindCodes.bounded, Math.floor(level.maxStalenessMs)];
  },
  read: (frame, position, name) => {
    const given = frame[position];
    const level = typeof given === 'number' ? consistencyByCode[given] : undefined;
    if (level !== undefined) return level;
    if (Array.isArray(given) && given.length === 2 && given[0] === kindCodes.bounded) {
      return { kind: 'bounded', maxStalenessMs: uintAt(given, 1, `${name}, maxStalenessMs`) };
    }
    return rejectField(position, name, 'a known consistency code', given);
  },
};

export function writeConsistency(into: MessageWriter, level: Consistency): void {
  if (level.kind === 'bounded') into.writeArrayHeader(2);
  into.writeUint(kindCodes[level.kind]);
  if (level.kind === 'bounded') into.writeUint(Math.floor(level.maxStalenessMs));
}

/** `bounded` is rare and falls back to the generic decoder. */
export function readConsistency(from: MessageReader): Consistency {
  const level = consistencyByCode[from.readUint()];
  if (level === undefined) from.requestFallback();
  return level ?? linearizable;
}
