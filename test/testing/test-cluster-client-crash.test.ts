// Tests `crash` and `kill` on a client of a test cluster.

import { setImmediate } from 'node:timers/promises';
import { expect, test, vi } from 'vitest';
import { withCluster } from './test-cluster-fixture.js';

test.each(['crash', 'kill'] as const)('after a %s, the lock of a client remains until it expires', (fault) =>
  withCluster(async (kv, cluster) => {
    const victim = cluster.client({ name: 'victim' });
    await victim.lock('lock', { ttlMs: 2_000 });
    const diedAtMs = cluster.now;
    cluster[fault]('victim');
    await victim.close();
    await kv.lock('lock');
    expect(cluster.now - diedAtMs).toBeGreaterThan(1_900);
    expect(cluster.now - diedAtMs).toBeLessThan(4_000);
  }),
);

test('the code of a dead client stops, writes nothing, and does not keep time running', () =>
  withCluster(async (kv, cluster) => {
    const victim = cluster.client({ name: 'victim', timeoutMs: 200 });
    await victim.put('before', '');
    const onSettled = vi.fn();
    void victim.clock.sleep(100).finally(onSettled);
    void victim.get('before').finally(onSettled);
    cluster.kill('victim');
    void victim.put('after', '').finally(onSettled);
    await cluster.advance(1_000);
    expect(await kv.get('after')).toBeUndefined();
    const { now } = cluster;
    for (let tick = 0; tick < 3; tick++) await setImmediate();
    expect(cluster.now).toBe(now);
    await cluster.close();
    expect(onSettled).not.toHaveBeenCalled();
  }));

test('a paused client can be killed, and no fault applies to it afterwards', () =>
  withCluster(async (_, cluster) => {
    await cluster.client({ name: 'victim' }).get('a');
    cluster.pause('victim');
    cluster.kill('victim');
    for (const fault of ['kill', 'crash', 'restart', 'pause', 'resume'] as const)
      expect(() => cluster[fault]('victim')).toThrow(`cannot ${fault} victim: it is a dead client; create another`);
  }));
