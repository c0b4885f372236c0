// Key distributions for `kvorum bench`.

import { assertNever } from '../../base/assert.js';

/**
 * `sequential`: round-robin. `uniform`: all keys are equally likely. `zipfian`: as in YCSB (exponent 0.99),
 * the k-th hottest key is requested k^0.99 times less often than the hottest.
 */
export const keyDistributions = ['sequential', 'uniform', 'zipfian'] as const;
export type KeyDistribution = (typeof keyDistributions)[number];

const zipfianExponent = 0.99;
/**
 * A prime multiplier that spreads the hot keys over the key space. It fails only if the number of keys is a
 * multiple of this prime.
 */
const keyShufflePrime = 1_000_003;

/** The key for an index. The etcd comparison in test/bench uses the same keys. */
export function benchKey(index: number): string {
  return `bench/${String(index).padStart(8, '0')}`;
}

/**
 * Returns a function that maps a request number to a key index in [0, `keys`). `random` returns numbers in
 * [0, 1).
 */
export function createKeyChooser(
  distribution: KeyDistribution,
  keys: number,
  random: () => number = Math.random,
): (request: number) => number {
  switch (distribution) {
    case 'sequential':
      return (request) => request % keys;
    case 'uniform':
      return () => Math.floor(random() * keys);
    case 'zipfian': {
      const rank = zipfianRank(keys, zipfianExponent, random);
      const step = keys % keyShufflePrime === 0 ? 1 : keyShufflePrime;
      return () => ((rank() - 1) * step) % keys;
    }
    default:
      return assertNever(distribution);
  }
}

/**
 * Samples ranks from 1 to `count` with probability proportional to rank^-exponent, by rejection-inversion
 * (Hörmann and Derflinger, 1996), which is exact and needs no table. The exponent must be positive and not 1.
 */
function zipfianRank(count: number, exponent: number, random: () => number): () => number {
  const rest = 1 - exponent;
  const likelihood = (rank: number): number => rank ** -exponent;
  const integral = (x: number): number => (x ** rest - 1) / rest;
  const inverse = (area: number): number => (1 + area * rest) ** (1 / rest);
  const from = integral(1.5) - 1;
  const to = integral(count + 0.5);
  const alwaysWithin = 2 - inverse(integral(2.5) - likelihood(2));
  return () => {
    for (;;) {
      const area = to + random() * (from - to);
      const x = inverse(area);
      const rank = Math.min(count, Math.max(1, Math.round(x)));
      if (rank - x <= alwaysWithin || area >= integral(rank + 0.5) - likelihood(rank)) return rank;
    }
  };
}
