// The lock rules that the simulator and chaos runs share.

import { expect, test } from 'vitest';
import { findPrematureLockLosses, findStaleWrites } from '../../src/sim/checkers/clients/locks.js';

test('a lock that is lost before its holder stops relying on it is reported', () => {
  const tenures = [4_500_000, 6e6, Infinity].map((lostAtNs) => ({ validUntilNs: 6e6, lostAtNs }));
  expect(findPrematureLockLosses(tenures)).toEqual([{ ...tenures[0], earlyMs: 2 }]);
});

test('every write that follows one with a higher token is stale', () => {
  const writes = [
    { revision: 9, token: 2 },
    { revision: 3, token: 2 },
    { revision: 7, token: 5 },
    { revision: 8, token: 2 },
  ];
  expect(findStaleWrites(writes)).toEqual([
    { revision: 8, token: 2, holderToken: 5 },
    { revision: 9, token: 2, holderToken: 5 },
  ]);
});

test('with the history of the lock, a write is stale even if no later holder has written', () => {
  const writes = [3, 4, 6].map((revision) => ({ revision, token: 2 }));
  const holders = new Map([
    [3, 2],
    [6, 5],
  ]);
  expect(findStaleWrites(writes)).toEqual([]);
  expect(findStaleWrites(writes, (revision) => holders.get(revision))).toEqual([
    { revision: 4, token: 2, holderToken: undefined },
    { revision: 6, token: 2, holderToken: 5 },
  ]);
});
