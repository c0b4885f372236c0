// What the commands print about TTLs and their leases.

import { afterEach, expect, test } from 'vitest';
import { cleanUpAll, runCommand, startSingleNode } from '../../e2e/processes.js';

afterEach(cleanUpAll);

test('undo names leased keys, and lease list labels TTL leases for a user who may read no key', async () => {
  const { cluster, client } = await startSingleNode();
  const environment = { KVORUM_ENDPOINTS: cluster.endpoints.join(), KVORUM_TIMEOUT: '2m' };
  const run = (...args: string[]) => runCommand(args, { environment });
  const lease = await client.grantLease({ ttlMs: 3_600_000 });
  await client.put('claim', '', { lease });
  const revision = String((await client.delete('claim')).revision);
  expect(await run('undo', revision)).toMatchObject({
    code: 18,
    stderr: expect.stringMatching(/skipped 1 key .*: claim/),
  });

  expect((await run('put', 'short', '', '--ttl', '0.2ms')).code).toBe(0);
  await client.put('voucher', '', { ttlMs: 7 * 86_400_000 });
  expect((await run('ttl', 'voucher')).stdout).toMatch(/^expires in 6\d{5}s\n$/);

  await client.access.putUser({ name: 'anonymous', roles: [] });
  await client.access.putUser({ name: 'admin', roles: ['root'] });
  const { token } = await client.access.createToken('admin');
  const asAdmin = { environment: { ...environment, KVORUM_TOKEN: token } };
  expect(await runCommand(['access', 'enable'], asAdmin)).toMatchObject({ code: 0 });
  const { stdout } = await run('lease', 'list');
  expect(stdout).toMatch(/^\d+\t6\d{5}s\t\d+s\t1\tttl$/m);
  expect(stdout).toMatch(/^\d+\t3600s\t\d+s\t0$/m);
});
