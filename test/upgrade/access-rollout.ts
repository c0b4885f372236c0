// The last step of a rolling upgrade: turns access control on and off again under the load of existing clients.

import assert from 'node:assert/strict';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { waitTimeoutMs } from '../waiting.js';

/** `oldClient` is of the earlier build. All clients are anonymous, and their load stays within `prefixes`. */
export async function rollOutAccess(
  kv: KvorumClient,
  oldClient: KvorumClient,
  { endpoints, prefixes }: { readonly endpoints: readonly string[]; readonly prefixes: readonly string[] },
  untilServing: () => Promise<void>,
): Promise<void> {
  await kv.access.putRole({
    name: 'load',
    grants: prefixes.map((prefix) => ({ prefix, read: true, write: true })),
  });
  await kv.access.putUser({ name: 'anonymous', roles: ['load'] });
  await kv.access.putUser({ name: 'admin', roles: ['root'] });
  const { token } = await kv.access.createToken('admin');
  await using admin = await connect({ endpoints, token, timeoutMs: waitTimeoutMs });
  await admin.access.enable();
  await untilServing();
  await assert.rejects(oldClient.get('elsewhere'), { code: 'DENIED' });
  await assert.rejects(oldClient.put('elsewhere', '1'), { code: 'DENIED' });
  await untilServing();
  await admin.access.disable();
}
