// The leader's pacing when more leases are due than one entry can expire, in virtual time.

import { expect, onTestFinished, test, vi } from 'vitest';
import { kvLimits } from '../../../src/kv/commands.js';
import { currentFormatSupport } from '../../../src/kv/format-level.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import { ExpiryProposer } from '../../../src/server/replica/expiry.js';
import type { LoopInput } from '../../../src/server/replica/loop.js';
import { testCluster } from '../../../src/testing/cluster/test-cluster.js';
import { VirtualTime } from '../../fake-time.js';

const { heartbeatIntervalMs } = defaultNodeConfig.raft;

/** A leader at cluster time 1,000 that has proposed entry 1 for a lease that was due at 900. */
function expiringLeader() {
  const time = new VirtualTime();
  const state = { lastIndex: 0, leaseDeadlineMs: 900 };
  const stateMachine = { appliedIndex: 0, revision: 0, compactedRevision: 0, supersededBytes: 0 };
  const clock = {
    timeMs: 1_000,
    msSinceLoggedTimestamp: 0,
    nextEntryTimes: () => ({ clusterTimeMs: clock.timeMs, wallTimeMs: 0 }),
  };
  const step = ({ kind }: LoopInput): unknown => {
    expect(kind).toBe('propose');
    return { proposalResult: { accepted: true, term: 1, firstIndex: ++state.lastIndex } };
  };
  const context = {
    env: time,
    config: defaultNodeConfig,
    formatSupport: currentFormatSupport,
    formatLevel: currentFormatSupport.formatLevelMax,
    stateMachine: Object.assign(stateMachine, {
      nextDeadlineMs: undefined,
      latestRevisionTime: () => undefined,
      nextLeaseDeadlineMs: () => state.leaseDeadlineMs,
    }),
    status: () => ({ dbBytes: 0 }),
    raft: { role: 'leader' as const, isTransferring: false },
    loop: { step: step as never },
  };
  const proposer = new ExpiryProposer(context as never, clock);
  proposer.proposeIfDue();
  const apply = (index: number): void => {
    proposer.onIndexApplied((stateMachine.appliedIndex = index));
    time.run(0);
  };
  return { time, state, clock, proposer, apply };
}

test('the next entry follows as soon as the previous one is applied, and never earlier', () => {
  const { time, state, proposer, apply } = expiringLeader();
  apply(0);
  expect(state.lastIndex).toBe(1);
  apply(1);
  expect(state.lastIndex).toBe(2);
  // The timer of the first entry must not end the wait for the second.
  time.run(heartbeatIntervalMs);
  proposer.proposeIfDue();
  expect(state.lastIndex).toBe(2);
  apply(2);
  expect(state.lastIndex).toBe(3);
});

test('the next entry leaves the log idle until the end of the tick, when queued writes are proposed', () => {
  const { time, state, proposer } = expiringLeader();
  proposer.onIndexApplied(1);
  expect(state.lastIndex).toBe(1);
  time.run(0);
  expect(state.lastIndex).toBe(2);
});

test('a lease that became due after the entry waits for a heartbeat', () => {
  const { time, state, clock, proposer, apply } = expiringLeader();
  state.leaseDeadlineMs = ++clock.timeMs;
  apply(1);
  expect(state.lastIndex).toBe(1);
  time.run(heartbeatIntervalMs);
  proposer.proposeIfDue();
  expect(state.lastIndex).toBe(2);
});

test.each(['halt', 'onLeadershipEnded'] as const)('no entry follows after %s', (end) => {
  const { state, proposer, apply } = expiringLeader();
  proposer[end]();
  apply(1);
  expect(state.lastIndex).toBe(1);
});

test('an entry takes one round trip, a renewal between entries holds, and a new leader continues', async () => {
  const [roundTripMs, ttlMs, keysPerLease] = [80, 5_000, 10];
  // Two leases exceed one command. The real limit would take thousands of keys and several seconds.
  const limit = vi.spyOn(kvLimits, 'commandKeysMax', 'get').mockReturnValue((2 * keysPerLease) as never);
  onTestFinished(() => limit.mockRestore());
  await using cluster = await testCluster({ seed: 1, roundTripMs });
  const kv = cluster.client();
  await kv.put('opens the session', '');
  // One entry grants them, so they have one deadline and expire in the order of their ids.
  const leases = await Promise.all(Array.from({ length: 4 }, () => kv.grantLease({ ttlMs })));
  for (const lease of leases) {
    await kv.batch(Array.from({ length: keysPerLease }, (_, at) => ({ put: `${lease}/${at}`, value: '', lease })));
  }
  const { leader } = cluster;
  const { revision = NaN } = cluster.status(leader);
  const untilExpired = (count: number): Promise<unknown> =>
    cluster.waitFor(() => cluster.status(leader).revision === revision + count, { timeoutMs: 2 * ttlMs });

  await untilExpired(1);
  const firstMs = cluster.now;
  const renewed = Math.max(...leases);
  const renewal = kv.keepLeaseAlive(renewed);
  await untilExpired(2);
  expect(cluster.now - firstMs).toBeLessThan(1.5 * roundTripMs);
  cluster.crash(leader);
  await renewal;

  await cluster.waitFor(async () => (await kv.leases()).length === 1, { timeoutMs: ttlMs });
  await cluster.advance(1_000);
  expect(await kv.leases()).toMatchObject([{ id: renewed, keys: keysPerLease }]);
  cluster.check();
});
