// A lease whose grant is still on its way.

import { expect, test, vi } from 'vitest';
import { OpenLease } from '../../src/client/leases/open-lease.js';
import { LeaseRenewer } from '../../src/client/leases/renewer.js';
import { Harness } from './harness.js';

test('a renewal that is due before the grant completes is sent after it', async () => {
  const { engine, world } = new Harness();
  const renewer = new LeaseRenewer(engine, engine);
  const scheduleRenewal = vi.spyOn(renewer, 'scheduleRenewal');
  const calls = { revoke: vi.fn(), revokeAndCheckGuard: vi.fn(), listKeys: vi.fn(), onEnded: vi.fn() };
  let grant = (): void => undefined;
  const granting = new Promise<void>((resolve) => (grant = resolve));
  const lease = new OpenLease(engine, renewer, calls, { id: 1, ttlMs: 3_000, sentAt: engine.readClocks() }, granting);
  world.run(1_500);
  expect(scheduleRenewal).not.toHaveBeenCalled();
  grant();
  await lease.grantError;
  expect(scheduleRenewal).toHaveBeenCalledOnce();
});
