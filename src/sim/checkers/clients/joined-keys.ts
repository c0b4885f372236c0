// Supports the linearizability check of multi-key deletes. Each key may be linearizable alone although no
// single instant fits the delete in all of them, which means that a client saw a partial delete.
//
// Fixing the delete's instant makes the keys independent again. Only return times are tried: operations
// concurrent with any other instant are also concurrent with the next return. Each delete is checked
// separately.

import type { HistoryOperation } from '../../history/file.js';

type ByKey = ReadonlyMap<string, readonly HistoryOperation[]>;

/** When a delete took effect. A delete with an unknown outcome may never have. */
type Moment = number | 'never';

/** One key's operations, with the delete fixed at one instant. */
export interface FixedKey {
  readonly key: string;
  readonly operations: readonly HistoryOperation[];
}

export function isJoining({ op, keys, out }: HistoryOperation): boolean {
  return op === 'delete' && (keys?.length ?? 1) > 1 && out.st !== 'fail';
}

/** Yields, for each candidate instant of the delete, its keys with the delete fixed there. */
export function* fixedKeys(one: HistoryOperation, byKey: ByKey): Generator<FixedKey[]> {
  const { keys = [] } = one;
  for (const moment of momentsOf(one, byKey)) {
    yield keys.map((key) => ({ key, operations: withMoment(byKey.get(key) ?? [], one, moment) }));
  }
}

function momentsOf(one: HistoryOperation, byKey: ByKey): Moment[] {
  const isOpen = one.out.st === 'unknown';
  const end = isOpen ? Infinity : (one.ret ?? Infinity);
  const returns = (one.keys ?? []).flatMap((key) => (byKey.get(key) ?? []).map(({ ret }) => ret ?? Infinity));
  const within = returns.filter((ret) => ret >= one.call && ret <= end && ret < Infinity);
  return [...(isOpen ? (['never'] as const) : []), ...[...new Set(within)].sort((a, b) => a - b)];
}

function withMoment(
  operations: readonly HistoryOperation[],
  one: HistoryOperation,
  moment: Moment,
): HistoryOperation[] {
  const others = operations.filter((other) => other !== one);
  if (moment === 'never') return others;
  // Fixing the instant also decides that the delete happened.
  const out = one.out.st === 'unknown' ? ({ st: 'ok' } as const) : one.out;
  return [...others, { ...one, call: moment, ret: moment, out }];
}
