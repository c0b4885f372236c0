import { describe, expect, test } from 'vitest';
import { RttEstimator } from '../../../src/raft/round-trip.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { HealthMonitor, type HealthMonitorContext } from '../../../src/server/replica/health-monitor.js';

/** A member of three whose environment the test controls. */
function world() {
  const state = {
    now: 1_000,
    role: 'follower',
    leaderId: 'n2' as string | undefined,
    isCatchingUp: false,
    diskBusySinceMs: undefined as number | undefined,
    slowestSyncMs: 0,
    responses: new Map<string, string>(),
    roundTripMs: 1,
    pingMs: 1,
    down: new Set<string>(),
    from: new Map<string, string>(),
    addresses: new Map<string, string>(),
    lastVoteResponse: (peer: string) => state.responses.get(peer),
    progress: () => [{ peer: 'n2', roundTripMs: state.roundTripMs }],
  };
  const events: NodeEvent[] = [];
  const reported: string[] = [];
  const raft = { electionTimeoutMsMin: 1_000, electionTimeoutMsMax: 2_000, diskHungMs: 5_000 };
  const context = {
    env: { clock: { nowMs: () => state.now }, report: (event: NodeEvent) => events.push(event) },
    nodeId: 'n1',
    config: { raft },
    peers: {
      isUp: (peer: string) => !state.down.has(peer),
      roundTripMs: () => state.pingMs,
      peerRemoteHost: (peer: string) => state.from.get(peer),
    },
    view: {
      members: ['n1', 'n2', 'n3'].map((nodeId) => ({ nodeId })),
      addressOf: (peer: string) => state.addresses.get(peer) ?? `${peer}:1`,
    },
    raft: state,
  } as unknown as HealthMonitorContext;
  const monitor = new HealthMonitor(context, (message) => reported.push(message));
  const kinds = (): string[] => events.splice(0).map(({ kind }) => kind);
  return { state, events, reported, monitor, kinds };
}

describe('the health monitor', () => {
  test('reports once each that a disk is slow, hung and fast again', () => {
    const { state, monitor, kinds } = world();
    monitor.check();
    expect([kinds(), monitor.warnings]).toEqual([[], []]);
    state.slowestSyncMs = 201;
    monitor.check();
    monitor.check();
    expect(kinds()).toEqual(['diskSlow']);
    expect(monitor.warnings).toEqual([
      { kind: 'slowDisk', message: 'a sync took 201 ms: the disk is slow, or the CPU is busy' },
    ]);
    state.diskBusySinceMs = state.now - 5_001;
    monitor.check();
    monitor.check();
    expect(kinds()).toEqual(['diskHung']);
    expect(monitor.warnings).toEqual([
      { kind: 'hungDisk', message: 'the disk is hung: a sync has taken 5001 ms so far' },
    ]);
    state.diskBusySinceMs = undefined;
    state.slowestSyncMs = 5;
    monitor.check();
    expect([kinds(), monitor.warnings]).toEqual([['diskQuick'], []]);
  });

  test('reports high latency to a follower, with the timeout setting', () => {
    const { state, monitor, events } = world();
    Object.assign(state, { role: 'leader', leaderId: 'n1', roundTripMs: 334, pingMs: 334 });
    monitor.check();
    monitor.check();
    expect(events).toEqual([{ kind: 'roundTripLong', peer: 'n2', roundTripMs: 334, electionTimeoutMsMin: 1_000 }]);
    expect(monitor.warnings).toEqual([
      { kind: 'highLatency', message: expect.stringContaining('high latency to node n2') },
    ]);
  });

  test('does not advise longer timeouts after one pause of a follower', () => {
    const { state, monitor, events } = world();
    Object.assign(state, { role: 'leader', leaderId: 'n1', roundTripMs: 800 });
    monitor.check();
    expect(events).toEqual([]);
  });

  test('reports both addresses of a member that connects but cannot be dialed', () => {
    const { state, monitor, events } = world();
    const pass = (ms: number): void => {
      state.now += ms;
      monitor.check();
    };
    state.from.set('n2', '10.0.0.7').set('n3', '10.0.0.8');
    state.down.add('n2');
    monitor.check();
    pass(9_999);
    expect([events, monitor.warnings]).toEqual([[], []]);
    pass(1);
    pass(60_000);
    const message = 'node n2 is unreachable at n2:1, but connects from 10.0.0.7';
    expect(events).toEqual([{ kind: 'memberElsewhere', peer: 'n2', dialed: 'n2:1', from: '10.0.0.7' }]);
    expect(monitor.warnings).toEqual([{ kind: 'unreachableAddress', message }]);
    // The cluster file was reloaded, so the member is dialed at a new address and soon reached.
    state.addresses.set('n2', 'n2:2');
    pass(1);
    expect(monitor.warnings).toEqual([]);
    state.down.clear();
    pass(60_000);
    expect(events).toHaveLength(1);
  });

  test('keeps reporting a member that repeats its handshake', () => {
    const { state, monitor, events } = world();
    const pass = (ms: number): void => {
      state.now += ms;
      monitor.check();
    };
    state.down.add('n2');
    for (let handshakes = 0; handshakes < 6; handshakes++) {
      state.from.set('n2', '10.0.0.7');
      for (let looks = 0; looks < 98; looks++) pass(100);
      state.from.delete('n2');
      pass(100);
      pass(100);
    }
    expect(events).toEqual([{ kind: 'memberElsewhere', peer: 'n2', dialed: 'n2:1', from: '10.0.0.7' }]);
    expect(monitor.warnings).toEqual([
      { kind: 'unreachableAddress', message: expect.stringContaining('n2 is unreachable') },
    ]);
    pass(6_000);
    expect(monitor.warnings).toEqual([]);
  });

  test('does not report a wrong address for a member that is simply down', () => {
    const { state, monitor, events } = world();
    state.down.add('n2');
    monitor.check();
    state.now += 60_000;
    monitor.check();
    expect([events, monitor.warnings]).toEqual([[], []]);
  });

  test('explains a missing leader after an election timeout, and again when the reasons change', () => {
    const { state, monitor, events, reported } = world();
    state.leaderId = undefined;
    state.responses.set('n2', 'logBehind');
    state.down.add('n3');
    monitor.check();
    state.now += 1_999;
    monitor.check();
    expect(events).toEqual([]);
    state.now += 1;
    monitor.check();
    const reasons = 'n2 rejects the vote (its log is more up to date), n3 is not connected';
    expect(events).toEqual([{ kind: 'noLeader', forMs: 2_000, reasons }]);
    expect(reported).toEqual([reasons]);
    expect(monitor.warnings).toEqual([{ kind: 'noLeader', message: `no leader: ${reasons}` }]);
    state.now += 60_000;
    monitor.check();
    expect(reported).toHaveLength(1);
    state.down.clear();
    state.diskBusySinceMs = state.now - 3_000;
    monitor.check();
    expect(reported[1]).toMatch(/^a sync of this node's disk has taken 3000 ms so far, n2 rejects the vote/);
  });
});

test('a round trip is the time from a heartbeat to its own response', () => {
  const roundTrip = new RttEstimator();
  roundTrip.onHeartbeatSent(1, 100);
  roundTrip.onHeartbeatSent(2, 200);
  roundTrip.onResponse(1, 600);
  expect(roundTrip.smoothedMs).toBe(500);
  roundTrip.onHeartbeatSent(3, 700);
  // The timed heartbeat was lost, so there is no measurement.
  roundTrip.onResponse(4, 9_000);
  expect(roundTrip.smoothedMs).toBe(500);
  roundTrip.onHeartbeatSent(5, 9_100);
  roundTrip.onResponse(5, 9_110);
  expect(roundTrip.smoothedMs).toBe(402);
});
