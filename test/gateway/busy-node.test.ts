// Leases on a node that is nearly always in the middle of an entry.

import { expect, onTestFinished, test, vi } from 'vitest';
import { anonymousPrincipal } from '../../src/server/api/caller.js';
import { testCluster } from '../../src/testing/cluster/test-cluster.js';
import { backendOf, followerOf } from './backends.js';
import { HttpCaller } from './http/caller.js';

test('a lease read is served between two long entries', async () => {
  const cluster = await testCluster({ seed: 1, nodes: 1 });
  onTestFinished(() => cluster.close());
  const backend = backendOf(cluster, cluster.leader);
  const call = { principal: anonymousPrincipal, timeoutMs: 60_000 };
  let appliedCount = 0;
  const writes = Array.from({ length: 8 }, async (_, job) => {
    const deletes = Array.from({ length: 50 }, (_, at) => ({ delete: { prefix: `job/${job}/${at}/` } }));
    // Two of these values do not fit in one entry.
    const steps = [{ put: 'report', value: Buffer.alloc(140_000) }, ...deletes];
    await backend.withClient(anonymousPrincipal, (client) => client.batch(steps));
    appliedCount++;
  });
  await writes[1];
  await backend.query({ kind: 'leases', after: 0, limit: 1, consistency: { kind: 'serializable' } }, call);
  expect(appliedCount).toBeLessThanOrEqual(4);
  await Promise.all(writes);
});

test('an HTTP renewal needs no read, and reports a TTL even if its node does not know the lease yet', async () => {
  const http = await HttpCaller.start();
  onTestFinished(() => http.close());
  const backend = backendOf(http.cluster, followerOf(http.cluster));
  const { id } = (await http.post('/leases', { ttlMs: 5_000 })).json;
  const query = vi.spyOn(backend, 'query');
  expect((await http.post(`/leases/${id}/keep`, {})).json).toEqual({ id, ttlMs: 5_000 });
  vi.spyOn(backend, 'findLeaseTtlMs').mockReturnValue(undefined);
  expect((await http.post(`/leases/${id}/keep`, {})).json['ttlMs']).toBeCloseTo(5_000, -3);
  expect(query).not.toHaveBeenCalled();
});
