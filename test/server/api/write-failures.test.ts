// Which writes count as failed.

import { expect, test } from 'vitest';
import { WriteFailures } from '../../../src/server/api/write-failures.js';

test("a redirect to the leader and a caller's own mistake are no failures", () => {
  const failures = new WriteFailures();
  for (const code of ['NOT_LEADER', 'INVALID_ARGUMENT', 'DENIED', 'OVERLOADED', 'UNAVAILABLE'] as const) {
    failures.onRejected(code);
  }
  expect(failures.countsByReason).toEqual({ no_space: 0, overloaded: 1, unavailable: 1, leader_lost: 0, stalled: 0 });
});
