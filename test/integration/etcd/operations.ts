// Generates random operations in the form of kvorum's client API, over few keys so that they collide.

import type {
  CompareOptions,
  RangeSelection,
  Step,
  Transaction,
  WatchOptions,
} from '../../../src/client/index.js';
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
export function randomOperation(dice: HashRng, revision: number): Operation {
  const roll = dice.fraction();
  if (roll < 0.12) return { kind: 'put', key: pick(dice, keys), value: pick(dice, values) };
  if (roll < 0.2) return { kind: 'delete', of: dice.chance(0.7) ? pick(dice, keys) : spanOf(dice) };
  // Occasionally pick a future or compacted revision.
  const past = dice.chance(0.4) ? 0 : Math.max(1, revision + 2 - Math.floor(dice.fraction() ** 3 * 300));
  if (roll < 0.27) return { kind: 'get', key: pick(dice, keys), revision: past };
  if (roll < 0.37) return { kind: 'range', ...pageOf(dice), revision: past };
  if (roll < 0.4) return { kind: 'count', span: spanOf(dice), revision: past };
  if (roll < 0.405) return { kind: 'compact', revision: Math.max(1, revision + 1 - dice.integer(0, 250)) };
  return { kind: 'txn', transaction: transactionOf(dice, 1, revision) };
}

/** A random operation that may change data. */
export function randomWrite(dice: HashRng, revision: number): Operation {
  for (;;) {
    const operation = randomOperation(dice, revision);
    if (['put', 'delete', 'txn'].includes(operation.kind)) return operation;
  }
}

/** Writes every key and then deletes them all, so that every watch receives at least one of the two. */
export const lastWrites: readonly [Operation, Operation] = [
  { kind: 'txn', transaction: { success: keys.map((put) => ({ put, value: 'last' })) } },
  { kind: 'delete', of: { start: keys[0] } },
];

/** `revision` is the current revision, and `compacted` is the last compacted one. */
export function randomWatch(dice: HashRng, revision: number, compacted: number): WatchOptions {
  const selections: readonly [WatchOptions, ...WatchOptions[]] = [
    { key: pick(dice, keys) },
    { prefix: pick(dice, prefixes) },
    spanOf(dice),
  ];
  const past = revision - Math.floor(dice.fraction() ** 2 * 300);
  const start = pick(dice, [undefined, revision + 1, past, past, compacted + dice.integer(-1, 1)]);
  return {
    ...pick(dice, selections),
    ...(start === undefined ? {} : { startRevision: Math.max(1, start) }),
    ...(dice.chance(0.3) ? { filter: pick(dice, ['puts', 'deletes']) } : {}),
    previous: dice.chance(0.5),
    resync: dice.chance(0.7),
  };
}

function transactionOf(dice: HashRng, depth: number, revision: number): Transaction {
  const some = <T>(countMax: number, make: () => T): T[] =>
    Array.from({ length: dice.integer(0, countMax) }, make);
  return {
    compare: some(2, () => compareOf(dice, revision)),
    success: some(4, () => stepOf(dice, depth, revision)),
    failure: some(3, () => stepOf(dice, depth, revision)),
  };
}

function compareOf(dice: HashRng, revision: number): CompareOptions {
  const of = dice.chance(0.7) ? { key: pick(dice, keys) } : spanOf(dice);
  const relation = pick(dice, relations);
  if (dice.chance(0.3)) return { ...of, value: { [relation]: pick(dice, values) } as { '=': string } };
  const field = pick(dice, numbers);
  const isSmall = field === 'version' || field === 'leaseId' || dice.chance(0.3);
  const number = isSmall ? dice.integer(0, 3) : Math.max(0, revision - dice.integer(0, 20));
  return { ...of, [field]: { [relation]: number } };
}

function stepOf(dice: HashRng, depth: number, revision: number): Step {
  const roll = dice.fraction();
  if (roll < 0.4) return { put: pick(dice, keys), value: pick(dice, values), previous: dice.chance(0.5) };
  if (roll < 0.55) return { delete: pick(dice, keys), previous: dice.chance(0.5) };
  if (roll < 0.62) return { delete: spanOf(dice) };
  if (roll < 0.72) return { get: pick(dice, keys) };
  if (roll < 0.85 || depth === depthMax) {
    const { span, ...page } = pageOf(dice);
    return { range: { ...span, ...page } };
  }
  return { transaction: transactionOf(dice, depth + 1, revision) };
}

function pageOf(dice: HashRng): Page {
  return {
    span: spanOf(dice),
    limit: dice.chance(0.5) ? dice.integer(1, 5) : undefined,
    reverse: dice.chance(0.3),
    keysOnly: dice.chance(0.3),
  };
}

function spanOf(dice: HashRng): Span {
  const [one, other] = [pick(dice, keys), pick(dice, keys)].sort();
  const start = one ?? '';
  return dice.chance(0.2) || one === other ? { start } : { start, end: other ?? '' };
}

function pick<T>(dice: HashRng, list: readonly [T, ...T[]]): T {
  return list[dice.integer(0, list.length - 1)] ?? list[0];
}
