// What the console's restore does with keys that have a TTL or a lease.

import { expect, test } from 'vitest';
import { chooseExpiry } from '../../src/console/keys/restored-expiry.js';

const permanent = { leaseId: 0 };
const held = { leaseId: 1 };
const withTtl = { leaseId: 2 };
const hidden = { leaseId: 3 };
const leases = new Map([
  [held.leaseId, { remainingMs: 5_000 }],
  [withTtl.leaseId, { remainingMs: 60_000, holdsTtlKeys: true }],
]);

test.each([
  ['its holder is a client', held],
  ['the user may not see its lease', hidden],
])('a key is neither deleted nor overwritten if %s', (_name, current) => {
  for (const past of [undefined, permanent, withTtl]) expect(chooseExpiry(past, current, leases)).toBeUndefined();
});

test('any other key gets the expiry of its earlier version', () => {
  expect(chooseExpiry(permanent, withTtl, leases)).toEqual({});
  expect(chooseExpiry(withTtl, undefined, leases)).toEqual({ ttlMs: 60_000 });
  expect(chooseExpiry(hidden, hidden, leases)).toEqual({ keepLease: true });
});
