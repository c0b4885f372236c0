// The health probes, with the paths and parameters of etcd's.

import { expect, test } from 'vitest';
import { createProbeRoutes, type ProbedNode } from '../../../src/server/observability/probes.js';
import type { HttpRequest } from '../../../src/transport/http.js';

const ready = { checkReadiness: (done: (reason?: string) => void) => done(), stateMachine: {}, health: {} };
const leaderless = { ...ready, checkReadiness: (done: (reason?: string) => void) => done('no leader is known') };
const joining = { ...leaderless, stateMachine: undefined, health: undefined };
const full = { ...ready, health: { spaceShortage: 'the disk is full' } };

async function probe(node: object, target: string, hasEtcdApi = true) {
  const [path = '', query = ''] = target.split('?');
  return createProbeRoutes(node as ProbedNode, hasEtcdApi)[path]?.GET?.({ query } as HttpRequest);
}

test.each([
  ['/livez', [200, 200, 200, 200]],
  ['/livez/serializable_read', [200, 200, 200, 200]],
  ['/readyz', [200, 503, 503, 200]],
  ['/readyz/linearizable_read', [200, 503, 503, 200]],
  ['/readyz?exclude=linearizable_read', [200, 200, 503, 200]],
  ['/readyz/serializable_read', [200, 200, 503, 200]],
  ['/readyz/data_corruption', [200, 200, 503, 200]],
  ['/health', [200, 503, 503, 200]],
  ['/health?serializable=false&exclude=NOSPACE', [200, 503, 503, 200]],
  ['/health?serializable=true', [200, 200, 503, 200]],
  ['/health?exclude=CORRUPT&exclude=NOSPACE&serializable=true', [200, 200, 503, 200]],
])('%s on a ready, a leaderless, a joining and a full node', async (target, statuses) => {
  const responses = await Promise.all([ready, leaderless, joining, full].map((node) => probe(node, target)));
  expect(responses.map((response) => response?.status)).toEqual(statuses);
});

test('a response gives the reason, or on request the checks that passed', async () => {
  expect((await probe(leaderless, '/health'))?.body).toBe('{"health":"false","reason":"no leader is known"}');
  expect((await probe(leaderless, '/readyz'))?.body).toBe('no leader is known\n');
  expect((await probe(ready, '/readyz'))?.body).toBe('ok\n');
  expect((await probe(ready, '/livez?verbose'))?.body).toBe('[+]serializable_read ok\nok\n');
});

test('/health is off with the etcd API', async () => {
  expect(await probe(ready, '/health', false)).toBeUndefined();
});
