// Under a constant load, the backlog of each background job of a node is no larger after ten times as many writes.

import { expect, test } from 'vitest';
import type { ServerNode } from '../../src/server/node.js';
import { testCluster } from '../../src/testing/index.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';

watchUnhandled();

/** A period holds more than one cycle of the slowest job, the compaction of history. */
const periodSeconds = 180;
/** A cluster has at most 100 clients. */
const clientIntervalSeconds = 20;

const backlogByJob: Record<string, (node: ServerNode) => number | undefined> = {
  'unflushed entries': ({ stateMachine: state }) => state && state.appliedIndex - state.durableAppliedIndex,
  'log entries': ({ raft }) => raft && raft.lastIndex - raft.baseIndex,
  'retained revisions': ({ stateMachine: state }) => state && state.revision - state.compactedRevision,
  'revision timestamps': ({ stateMachine }) => stateMachine?.tableSize('revisionTimes'),
  'stored records': (node) => node.status().dbBytes,
  leases: ({ stateMachine }) => stateMachine?.tableSize('leases'),
  sessions: ({ stateMachine }) => stateMachine?.tableSize('sessions'),
};

test('no backlog of a node grows between the first period of a constant load and the tenth', async () => {
  await using c = await testCluster({ nodes: 1, seed: 1 });
  const machine = c.machines[0] ?? expect.fail();
  const config = machine['config'];
  Object.assign(config, {
    history: { keepMs: 60_000, revisionsMin: 0 },
    snapshot: { ...config.snapshot, logEntriesMax: 200 },
  });
  c.kill(machine.name);
  c.restart(machine.name);
  const kv = c.client();
  const peaksByPeriod = Array.from({ length: 10 }, (): Record<string, number> => ({}));
  for (const [period, peaks] of peaksByPeriod.entries()) {
    for (let second = period * periodSeconds; second < (period + 1) * periodSeconds; second++) {
      await kv.put(`counter/${second % 10}`, String(second));
      await kv.put(`code/${second}`, '', { ttlMs: 10_000 });
      if (second % clientIntervalSeconds === 0) {
        await c.client({ name: `crashing-${second}` }).put('last-client', '');
        c.kill(`crashing-${second}`);
      }
      await c.advance(1_000);
      for (const [job, measure] of Object.entries(backlogByJob))
        peaks[job] = Math.max(peaks[job] ?? 0, measure(machine.node ?? expect.fail()) ?? NaN);
    }
  }
  for (const job of Object.keys(backlogByJob)) {
    const [first = 0, last = 0] = [0, 9].map((period) => peaksByPeriod[period]?.[job]);
    expect(first, job).toBeGreaterThan(0);
    expect(last, job).toBeLessThanOrEqual(1.25 * first + 1);
  }
});
