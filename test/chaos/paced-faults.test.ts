// The order in which a paced plan runs its faults when a lease fault displaces some of them.

import { expect, test } from 'vitest';
import type { LeaseFaults } from '../../src/chaos/faults/lease-faults.js';
import { PacedFaults } from '../../src/chaos/faults/paced-faults.js';
import type { FaultPacer } from '../../src/chaos/faults/pacer.js';
import type { FaultName } from '../../src/chaos/plan.js';

/** Services may not be stopped from the wait with this number until the fault `reset` has run. */
async function runPlan(isThorough: boolean, firstDisplacingWait: number): Promise<string[]> {
  const events: string[] = [];
  let waitCount = 0;
  const displaces = (kind: FaultName) =>
    kind.startsWith('app-') && waitCount >= firstDisplacingWait && !events.includes('reset');
  const waitForProgress = () => Promise.resolve(void waitCount++);
  const paced = new PacedFaults({
    pacer: { remainingMs: 60_000, waitForProgress } as unknown as FaultPacer,
    leaseFaults: { isActive: false, displaces } as unknown as LeaseFaults,
    isThorough,
    inject: ({ kind }) => Promise.resolve(void events.push(kind)),
    recordDisplaced: ({ kind }) => void events.push(`skipped ${kind}`),
    repeatKill: () => undefined,
  });
  const kinds: FaultName[] = ['app-restart', 'app-kill', 'reset', 'slow'];
  await paced.run(kinds.map((kind, id) => ({ id, kind, scope: 'any', atMs: id, durationMs: 1, dice: 0 })));
  return events;
}

test.for([0, 1])('a default plan skips a displaced kill, but postpones its only restart (wait %i)', async (wait) => {
  expect(await runPlan(false, wait)).toEqual(['skipped app-kill', 'reset', 'app-restart', 'slow']);
});

test('a thorough plan postpones both', async () => {
  expect(await runPlan(true, 0)).toEqual(['reset', 'app-restart', 'app-kill', 'slow']);
});
