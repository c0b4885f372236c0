// The delays of exponential backoff.

import { expect, test } from 'vitest';
import { exponentialBackoffMs } from '../../src/base/backoff.js';

test('the delay doubles with each retry until it reaches the limit', () => {
  expect([0, 1, 2, 3, 4].map((retryCount) => exponentialBackoffMs(retryCount, 20, 100))).toEqual([
    20, 40, 80, 100, 100,
  ]);
});

test('a first delay of 0 stays 0 after any number of retries', () => {
  expect(exponentialBackoffMs(5_000, 0, 100)).toBe(0);
});
