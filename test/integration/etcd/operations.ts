// Generates random operations in the form of kvorum's client API, over few keys so that they collide.

import type { CompareOptions, RangeSelection, Step, Transaction, WatchOptions } from '../../../src/client/index.js';
import type { HashRng } from '../../../src/sim/world/hash-rng.js';

export type Operation =
  | { readonly kind: 'put'; readonly key: string; readonly value: string }
  | { readonly kind: 'delete'; readonly of: string | Span }
  | { readonly kind: 'get'; readonly key: string; readonly revision: number }
  | ({ readonly kind: 'range'; readonly revision: number } & Page)
  | { readonly kind: 'count'; readonly span: Span; readonly revision: number }
  | { readonly kind: 'txn'; readonly transaction: Transaction }
  | { readonly kind: 'compact'; readonly revision: number };

export interface Span extends RangeSelection {
  readonly start: string;
  readonly end?: string;
}

interface Page {
  readonly span: Span;
  readonly limit: number | undefined;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
}

const keys = ['a', 'a\0', 'a/', 'a/1', 'a/2', 'a0', 'b', 'b/é', 'c', 'd', 'e', '~'] as const;
const values = ['', '0', '1', '10', '2', 'a', '\0', 'é'] as const;
const prefixes = ['a', 'a/', 'b', 'b/'] as const;
const relations = ['=', '!=', '<', '>'] as const;
const numbers = ['version', 'createRevision', 'modRevision', 'leaseId'] as const;
const depthMax = 3;

/** `revision` is the current revision. */
export function randomOperation(prng: HashRng, revision: number): Operation {
  const roll = prng.fraction();
  if (roll < 0.12) return { kind: 'put', key: pick(prng, keys), value: pick(prng, values) };
  if (roll < 0.2) return { kind: 'delete', of: prng.chance(0.7) ? pick(prng, keys) : spanOf(prng) };
  // Occasionally pick a future or compacted revision.
  const past = prng.chance(0.4) ? 0 : Math.max(1, revision + 2 - Math.floor(prng.fraction() ** 3 * 300));
  if (roll < 0.27) return { kind: 'get', key: pick(prng, keys), revision: past };
  if (roll < 0.37) return { kind: 'range', ...pageOf(prng), revision: past };
  if (roll < 0.4) return { kind: 'count', span: spanOf(prng), revision: past };
  if (roll < 0.405) return { kind: 'compact', revision: Math.max(1, revision + 1 - prng.integer(0, 250)) };
  return { kind: 'txn', transaction: transactionOf(prng, 1, revision) };
}

/** A random operation that may change data. */
export function randomWrite(prng: HashRng, revision: number): Operation {
  for (;;) {
    const operation = randomOperation(prng, revision);
    if (['put', 'delete', 'txn'].includes(operation.kind)) return operation;
  }
}

/** Writes every key and then deletes them all, so that every watch receives at least one of the two. */
export const lastWrites: readonly [Operation, Operation] = [
  { kind: 'txn', transaction: { success: keys.map((put) => ({ put, value: 'last' })) } },
  { kind: 'delete', of: { start: keys[0] } },
];

/** `revision` is the current revision, and `compacted` is the last compacted one. */
export function randomWatch(prng: HashRng, revision: number, compacted: number): WatchOptions {
  const selections: readonly [WatchOptions, ...WatchOptions[]] = [
    { key: pick(prng, keys) },
    { prefix: pick(prng, prefixes) },
    spanOf(prng),
  ];
  const past = revision - Math.floor(prng.fraction() ** 2 * 300);
  const start = pick(prng, [undefined, revision + 1, past, past, compacted + prng.integer(-1, 1)]);
  return {
    ...pick(prng, selections),
    ...(start === undefined ? {} : { startRevision: Math.max(1, start) }),
    ...(prng.chance(0.3) ? { filter: pick(prng, ['puts', 'deletes']) } : {}),
    previous: prng.chance(0.5),
    resync: prng.chance(0.7),
  };
}

function transactionOf(prng: HashRng, depth: number, revision: number): Transaction {
  const some = <T>(countMax: number, make: () => T): T[] => Array.from({ length: prng.integer(0, countMax) }, make);
  return {
    compare: some(2, () => compareOf(prng, revision)),
    success: some(4, () => stepOf(prng, depth, revision)),
    failure: some(3, () => stepOf(prng, depth, revision)),
  };
}

function compareOf(prng: HashRng, revision: number): CompareOptions {
  const of = prng.chance(0.7) ? { key: pick(prng, keys) } : spanOf(prng);
  const relation = pick(prng, relations);
  if (prng.chance(0.3)) return { ...of, value: { [relation]: pick(prng, values) } as { '=': string } };
  const field = pick(prng, numbers);
  const isSmall = field === 'version' || field === 'leaseId' || prng.chance(0.3);
  const number = isSmall ? prng.integer(0, 3) : Math.max(0, revision - prng.integer(0, 20));
  return { ...of, [field]: { [relation]: number } };
}

function stepOf(prng: HashRng, depth: number, revision: number): Step {
  const roll = prng.fraction();
  if (roll < 0.4) return { put: pick(prng, keys), value: pick(prng, values), previous: prng.chance(0.5) };
  if (roll < 0.55) return { delete: pick(prng, keys), previous: prng.chance(0.5) };
  if (roll < 0.62) return { delete: spanOf(prng) };
  if (roll < 0.72) return { get: pick(prng, keys) };
  if (roll < 0.85 || depth === depthMax) {
    const { span, ...page } = pageOf(prng);
    return { range: { ...span, ...page } };
  }
  return { transaction: transactionOf(prng, depth + 1, revision) };
}

function pageOf(prng: HashRng): Page {
  return {
    span: spanOf(prng),
    limit: prng.chance(0.5) ? prng.integer(1, 5) : undefined,
    reverse: prng.chance(0.3),
    keysOnly: prng.chance(0.3),
  };
}

function spanOf(prng: HashRng): Span {
  const [one, other] = [pick(prng, keys), pick(prng, keys)].sort();
  const start = one ?? '';
  return prng.chance(0.2) || one === other ? { start } : { start, end: other ?? '' };
}

function pick<T>(prng: HashRng, list: readonly [T, ...T[]]): T {
  return list[prng.integer(0, list.length - 1)] ?? list[0];
}
