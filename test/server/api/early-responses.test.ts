// The limits of a leader's queue hold for renewals that get their responses before they are applied.

import { expect, test } from 'vitest';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';
import type { PendingWrite } from '../../../src/server/api/proposals.js';
import { command } from '../../kv/helpers.js';
import { createProposals } from './create-proposals.js';

const caller = { principal: anonymousPrincipal, isCancelled: () => false };

test.for([
  ['count', { pendingCommandsMax: 100, pendingCommandBytesMax: 1_000_000 }],
  ['bytes', { pendingCommandsMax: 10_000, pendingCommandBytesMax: 6_000 }],
] as const)('they take at most half of the limit on the %s', ([, limits]) => {
  const proposals = createProposals({ limits });
  let respondedCount = 0;
  for (let index = 1; index <= 200; index++) {
    const renewal = command({ kind: 'keepLeases', leaseIds: [1] }, index);
    const write = { caller, command: renewal, encodedCommand: new Uint8Array(60), arrivedMs: 0, timeoutMs: 5_000 };
    proposals.add(write as unknown as PendingWrite);
    const batches = proposals.takeBatches(14, () => ({ clusterTimeMs: 0, wallTimeMs: 0 }));
    proposals.onAppended(batches, 1, index);
    respondedCount += batches.filter((batch) => proposals.takeForEarlyResponse(batch, 0, 1) !== undefined).length;
  }
  expect(respondedCount).toBe(50);
});
