// Which calls of the etcd API are timed for etcd's alert on slow requests.

import { expect, test, vi } from 'vitest';
import { withCallMetrics } from '../../../src/gateway/etcd/call-metrics.js';
import { EtcdCall, type EtcdServer } from '../../../src/gateway/etcd/service.js';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';
import type { EtcdMetrics } from '../../../src/server/observability/etcd-metrics.js';

test.for([
  ['Lock.Lock', undefined],
  ['Election.Campaign', undefined],
  ['Lock.Unlock', 5_000],
] as const)('%s is counted with the duration %s', async ([name, durationMs]) => {
  let nowMs = 0;
  const recordCall = vi.fn();
  const server = withCallMetrics(
    { serveUnary: () => Promise.resolve((nowMs = 5_000)) } as unknown as EtcdServer,
    { recordCall } as unknown as EtcdMetrics,
    { nowMs: () => nowMs, wallMs: () => 0 },
  );
  await server.serveUnary(name, {} as never, new EtcdCall({ principal: anonymousPrincipal }));
  expect(recordCall).toHaveBeenCalledExactlyOnceWith(expect.anything(), 'OK', durationMs);
});
