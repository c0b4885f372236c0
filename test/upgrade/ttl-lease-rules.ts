// The rules for TTL leases that format level 12 adds. Until the level is raised, nodes of both builds must apply the
// earlier rules, or their states would diverge.

import assert from 'node:assert/strict';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { waitTimeoutMs } from '../waiting.js';

/** Turns access control on for a while. `kv` is anonymous, and `connectOld` is of the earlier build. */
export async function checkTtlLeaseRules(
  kv: KvorumClient,
  connectOld: typeof connect,
  endpoints: readonly string[],
  isRaised: boolean,
): Promise<void> {
  const name = isRaised ? 'job-after' : 'job-before';
  const optionsOf = async (user: string) => ({
    endpoints,
    token: (await kv.access.createToken(user)).token,
    timeoutMs: waitTimeoutMs,
  });
  await kv.access.putRole({ name: 'all', grants: [{ prefix: '', read: true, write: true }] });
  await kv.access.putUser({ name: 'anonymous', roles: ['all'] });
  await kv.access.putUser({ name: 'admin', roles: ['root'] });
  await kv.access.putUser({ name, roles: ['all'], limits: { leases: 2 } });
  await using admin = await connect(await optionsOf('admin'));
  await using job = await connectOld(await optionsOf(name));
  await admin.access.enable();

  const put = (days: number): Promise<unknown> => job.put(name, '', { ttlMs: days * 86_400_000 });
  await put(1);
  await put(2);
  await (isRaised ? put(3) : assert.rejects(put(3), { code: 'LEASE_LIMIT' }));
  // The earlier client still remembers the lease that was evicted.
  await put(1);
  const { leaseId, remainingMs } = (await admin.getTtl(name)) ?? assert.fail('the key has expired early');
  assert.equal(Math.round((remainingMs ?? Infinity) / 86_400_000), 1);

  await admin.access.putUser({ name, roles: [] });
  const revoking = job.revokeLease(leaseId);
  await (isRaised ? assert.rejects(revoking, { code: 'DENIED' }) : revoking);
  await admin.access.disable();
}
