// Supports the linearizability check of multi-key deletes. Each key may be linearizable on its own even
// though no single instant for the delete fits all the keys. In that case a client saw a partial delete.
//
// Once the delete is fixed at one instant, the keys can be checked independently again. Only the times at
// which some operation returned are tried. That is enough: every operation in progress at an instant is still
// in progress at the next such time. Each delete is checked separately.

import type { HistoryOperation } from '../../history/file.js';

type OperationsByKey = ReadonlyMap<string, readonly HistoryOperation[]>;

/** The time at which a delete took effect. A delete with an unknown outcome may never have taken effect. */
type EffectTime = number | 'never';

/** One key's operations, with the delete fixed at one instant. */
export interface KeyWithPinnedDelete {
  readonly key: string;
  readonly operations: readonly HistoryOperation[];
}

export function isMultiKeyDelete({ op, keys, out }: HistoryOperation): boolean {
  return op === 'delete' && (keys?.length ?? 1) > 1 && out.st !== 'fail';
}

/** Yields, for each candidate instant of the delete, its keys with the delete fixed there. */
export function* keysPerCandidateDeleteTime(
  deletion: HistoryOperation,
  byKey: OperationsByKey,
): Generator<KeyWithPinnedDelete[]> {
  const { keys = [] } = deletion;
  for (const instant of candidateEffectTimes(deletion, byKey)) {
    yield keys.map((key) => ({ key, operations: withDeleteAt(byKey.get(key) ?? [], deletion, instant) }));
  }
}

function candidateEffectTimes(deletion: HistoryOperation, byKey: OperationsByKey): EffectTime[] {
  const isOpen = deletion.out.st === 'unknown';
  const end = isOpen ? Infinity : (deletion.ret ?? Infinity);
  const returns = (deletion.keys ?? []).flatMap((key) => (byKey.get(key) ?? []).map(({ ret }) => ret ?? Infinity));
  const within = returns.filter((ret) => ret >= deletion.call && ret <= end && ret < Infinity);
  return [...(isOpen ? (['never'] as const) : []), ...[...new Set(within)].sort((a, b) => a - b)];
}

function withDeleteAt(
  operations: readonly HistoryOperation[],
  deletion: HistoryOperation,
  instant: EffectTime,
): HistoryOperation[] {
  const others = operations.filter((other) => other !== deletion);
  if (instant === 'never') return others;
  // Fixing the instant also decides that the delete happened.
  const out = deletion.out.st === 'unknown' ? ({ st: 'ok' } as const) : deletion.out;
  return [...others, { ...deletion, call: instant, ret: instant, out }];
}
