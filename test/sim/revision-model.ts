// A brute-force model of a store with revisions and versions. It tries every order of a few operations, and
// every revision for unknown writes. Unreported revisions may belong to keys outside the history.

import type { HistoryOperation, HistoryOutcome } from '../../src/sim/history/file.js';
import type { Version } from './faulty-store.js';

interface State {
  readonly revision: number;
  readonly keys: ReadonlyMap<string, Version>;
}

const gone: Version = { value: null, mod: 0, ver: 0 };

export function isPossible(operations: readonly HistoryOperation[]): boolean {
  const reported = operations.flatMap(({ out }) => [out.mod ?? 0, out.rev ?? 0]);
  const happened = operations.filter(({ op, out }) => out.st !== 'fail' || (op === 'cas' && out.v !== undefined));
  return tryOrders(happened, { revision: 0, keys: new Map() }, new Set(reported));
}

function tryOrders(left: readonly HistoryOperation[], state: State, reported: ReadonlySet<number>): boolean {
  if (left.every(({ out }) => out.st === 'unknown')) return true;
  return left.some((operation) => {
    if (left.some((other) => other !== operation && endOf(other) < operation.call)) return false;
    const rest = left.filter((other) => other !== operation);
    return after(operation, state, reported).some((next) => tryOrders(rest, next, reported));
  });
}

function endOf({ out, ret }: HistoryOperation): number {
  return out.st === 'unknown' ? Infinity : (ret ?? Infinity);
}

/** The states in which the store can be after it. */
function after(operation: HistoryOperation, state: State, reported: ReadonlySet<number>): State[] {
  const { op, k, keys = [k], v = null, exp, out } = operation;
  const before = state.keys.get(k) ?? gone;
  const wrong = exp !== undefined && exp !== before.value;
  if (op === 'get' || out.st === 'fail')
    return out.st === 'unknown' || (exp !== undefined && !wrong) ? [] : read(before, out, state);
  if (wrong) return [];
  const found = keys.filter((key) => (state.keys.get(key) ?? gone).value !== null);
  if (v === null && found.length === 0) {
    const isNotified = out.n === undefined || out.n === 0;
    return isNotified ? read(gone, out, state) : [];
  }
  if (v === null && out.n !== undefined && out.n !== found.length) return [];
  const version = before.ver + 1;
  if (out.ver !== undefined && v !== null && out.ver !== version) return [];
  const free = [state.revision + 1, ...reported].filter((revision) => revision > state.revision);
  const revisions = out.rev === undefined ? free : free.concat(out.rev).filter((revision) => revision === out.rev);
  return [...new Set(revisions)]
    .filter((revision) => revision > state.revision)
    .map((revision) => {
      const next = new Map(state.keys);
      if (v === null) for (const key of found) next.delete(key);
      else next.set(k, { value: v, mod: revision, ver: version });
      return { revision, keys: next };
    });
}

function read({ value, mod, ver }: Version, out: HistoryOutcome, state: State): State[] {
  const revision = Math.max(out.rev ?? 0, state.revision);
  const isSame =
    (out.v === undefined || out.v === value) &&
    (out.mod === undefined || value === null || out.mod === mod) &&
    (out.ver === undefined || out.ver === ver) &&
    (out.rev === undefined || out.rev === revision);
  return isSame ? [{ ...state, revision }] : [];
}
