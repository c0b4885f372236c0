// A node's Prometheus metrics, and the log event of a member that is catching up.

import { readFileSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { VirtualTime } from '../../fake-time.js';
import { lintMetrics } from './metrics-lint.js';
import { Credentials } from '../../../src/certificates/credentials.js';
import { certificateFingerprint } from '../../../src/certificates/verify.js';
import { tlsFilesVersion } from '../../../src/server/config/tls.js';
import { Listeners } from '../../../src/server/listeners.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { EventLog } from '../../../src/server/observability/event-log.js';
import { EventCounts } from '../../../src/server/observability/event-counts.js';
import { FollowerLag } from '../../../src/server/replica/follower-lag.js';
import { metrics, Metrics } from '../../../src/server/observability/metrics.js';
import { UsageMeter } from '../../../src/server/usage/meter.js';
import { StorageCalls } from '../../../src/server/resources/storage-calls.js';
import { DurationHistogram } from '../../../src/base/histogram.js';
import type { ServerNode } from '../../../src/server/node.js';
import { reportCatchingUp } from '../../../src/server/snapshots/stats.js';
import { caOf, issued, validity } from '../../certificates/helpers.js';

/** The metrics of a node built from the given parts. */
function metricsOf(parts: object, time = new VirtualTime(), lost = 0, listeners?: Listeners): Metrics {
  const gauges = {
    connections: { client: 3, peerDialed: 2, peerAccepted: 1 },
    pendingWrites: 0,
    watches: { live: 0, behind: 0 },
    pendingReads: 0,
    queuedBytes: { proposals: 10, answers: 20, peers: 30 },
  };
  const status = (): object => ({
    state: 'running',
    logBytes: 0,
    dbBytes: 0,
    formatLevel: 1,
    formatLevelMax: 1,
  });
  const snapshotStats = { bytesSent: 0, bytesReceived: 0 };
  const memoryStats = {
    budgetBytes: 9,
    bytesMax: { keys: 5, groups: 4 },
    usedBytes: { keys: 2, groups: 1 },
  };
  const { clock, timers } = time;
  const storageCalls = new StorageCalls({
    clock,
    timers,
    blockingCallClock: undefined,
    report: () => undefined,
    hungAfterMs: 5_000,
  });
  const stats = {
    recentElections: { count: 0 },
    eventCounts: new EventCounts(),
    snapshotStats,
    memoryStats,
    storageCalls,
    applyLagMs: 0,
    usageMeter: new UsageMeter(clock),
  };
  const node = { ...stats, gatewayWriteWaits: { durations: new DurationHistogram() }, gauges, status, ...parts };
  return new Metrics({
    node: node as unknown as ServerNode,
    listeners: listeners ?? { isExposed: false, certificates: undefined },
    clock,
    timers,
    version: '1.2.3',
    lostLogLineCount: () => lost,
  });
}

const linesOf = (text: string): string[] => text.split('\n').filter((line) => /^kvorum_(snapshots|is_)/.test(line));

describe('the metrics', () => {
  it('include garbage collection before the first one has run', async () => {
    expect(await metricsOf({}).scrape()).toContain('nodejs_gc_duration_seconds_count{kind="minor"}');
  });

  it('show the memory budget, and the limit and usage of each part', async () => {
    const lines = (await metricsOf({}).scrape()).split('\n');
    expect(lines.filter((line) => line.startsWith('kvorum_memory_'))).toEqual([
      'kvorum_memory_budget_bytes 9',
      'kvorum_memory_part_max_bytes{part="keys"} 5',
      'kvorum_memory_part_max_bytes{part="groups"} 4',
      'kvorum_memory_part_used_bytes{part="keys"} 2',
      'kvorum_memory_part_used_bytes{part="groups"} 1',
    ]);
  });

  it('show snapshot bytes sent and received, and whether the node is catching up', async () => {
    let state = 'running';
    const snapshotStats = { bytesSent: 300, bytesReceived: 40 };
    const events = new EventCounts();
    const staged = { store: 'db1', index: 9, term: 2 };
    for (const index of [8, 9]) {
      events.record({ kind: 'snapshotDelivered', peer: 'n2', sendingId: index, index, bytesSent: 150 });
    }
    events.record({ kind: 'snapshotArrived', ...staged });
    events.record({ kind: 'snapshotInstalled', ...staged });
    const status = (): object => ({ state, logBytes: 0, dbBytes: 0, formatLevel: 1, formatLevelMax: 1 });
    const time = new VirtualTime();
    const stats = metricsOf({ eventCounts: events, snapshotStats, status }, time);
    const expected = [
      'kvorum_is_catching_up 0',
      'kvorum_snapshots_sent_total 2',
      'kvorum_snapshots_installed_total 1',
      'kvorum_snapshots_bytes_total{direction="sent"} 300',
      'kvorum_snapshots_bytes_total{direction="received"} 40',
    ];
    expect(linesOf(await stats.scrape())).toEqual(expected);
    // The values are sampled, not accumulated, so a scrape a second later gives the same.
    state = 'catchingUp';
    snapshotStats.bytesSent = 900;
    expect(linesOf(await stats.scrape())).toEqual(expected);
    time.run(1_000);
    const later = ['kvorum_is_catching_up 1', 'kvorum_snapshots_bytes_total{direction="sent"} 900'];
    expect(linesOf(await stats.scrape())).toEqual(expect.arrayContaining(later));
  });
});

describe('the version metrics', () => {
  it('show the current format level and the highest supported one', async () => {
    const status = (): object => ({
      state: 'running',
      logBytes: 0,
      dbBytes: 0,
      formatLevel: 2,
      formatLevelMax: 3,
    });
    const text = await metricsOf({ status }).scrape();
    const levels = text.split('\n').filter((line) => line.startsWith('kvorum_format_'));
    expect(levels).toEqual(['kvorum_format_level 2', 'kvorum_format_level_max 3']);
  });
});

/** The sample lines of a metric. */
function samplesOf(text: string, name: string): string[] {
  return text.split('\n').filter((line) => line.startsWith(name) && /[{ ]/.test(line.charAt(name.length)));
}

describe('the metrics for alerts', () => {
  it('show follower lag on the leader, in entries and in seconds', async () => {
    const time = new VirtualTime();
    const raft = {
      lastIndex: 0,
      currentTerm: 2,
      commitIndex: 0,
      role: 'leader',
      progress: () => [
        { peer: 'n2', matchIndex: raft.lastIndex, lastContactMs: time.nowMs, roundTripMs: 12 },
        { peer: 'n3', matchIndex: 40, lastContactMs: time.nowMs - 250 },
      ],
    };
    const stats = metricsOf(
      { raft, stateMachine: { appliedIndex: 97, tableSize: () => 5, tokenUsage: () => undefined } },
      time,
    );
    for (let second = 1; second <= 10; second++) {
      raft.lastIndex = second * 10;
      raft.commitIndex = second * 10;
      time.run(1_000);
    }
    const text = await stats.scrape();
    const of = (name: string): string[] => samplesOf(text, `kvorum_${name}`).map((line) => line.slice(7));
    expect(of('raft_follower_lag_entries')).toEqual([
      'raft_follower_lag_entries{peer="n2"} 0',
      'raft_follower_lag_entries{peer="n3"} 60',
    ]);
    // The leader has had an entry above 40 since the fifth second.
    expect(of('raft_follower_lag_seconds')).toEqual([
      'raft_follower_lag_seconds{peer="n2"} 0',
      'raft_follower_lag_seconds{peer="n3"} 5',
    ]);
    expect(of('raft_follower_silence_seconds')[1]).toBe('raft_follower_silence_seconds{peer="n3"} 0.25');
    expect(of('apply_lag_entries')).toEqual(['apply_lag_entries 3']);
    // The other follower has no measurement yet.
    expect(of('raft_follower_round_trip_seconds')).toEqual(['raft_follower_round_trip_seconds{peer="n2"} 0.012']);
    raft.progress = () => [];
    time.run(1_000);
    expect(samplesOf(await stats.scrape(), 'kvorum_raft_follower_lag_entries')).toEqual([]);
  });

  it('count elections, leaders, lost lines and syncs, and name the version', async () => {
    const events = new EventCounts();
    events.record({ kind: 'electionBegun', term: 2 });
    for (const leaderId of ['n1', undefined, 'n2']) {
      events.record({ kind: 'leaderChanged', leaderId, term: 2, isLeader: false });
    }
    const syncTimes = new DurationHistogram();
    for (const ms of [0.2, 1, 1.1, 99, 7_000]) syncTimes.add(ms);
    const text = await metricsOf({ eventCounts: events, walSyncDurations: syncTimes }, new VirtualTime(), 17).scrape();
    for (const line of [
      'kvorum_raft_elections_total 1',
      'kvorum_raft_leader_changes_total 2',
      'kvorum_log_lines_lost_total 17',
      'kvorum_build_info{version="1.2.3"} 1',
      'kvorum_connections{kind="client"} 3',
      'kvorum_clients 3',
      'kvorum_queued_bytes{queue="answers"} 20',
      'kvorum_log_sync_duration_seconds_bucket{le="0.00025"} 1',
      'kvorum_log_sync_duration_seconds_bucket{le="0.001"} 2',
      'kvorum_log_sync_duration_seconds_bucket{le="5"} 4',
      'kvorum_log_sync_duration_seconds_bucket{le="+Inf"} 5',
      'kvorum_log_sync_duration_seconds_count 5',
    ]) {
      expect(text.split('\n')).toContain(line);
    }
    expect(Number(samplesOf(text, 'kvorum_log_sync_duration_seconds_sum')[0]?.split(' ')[1])).toBeCloseTo(7.1013);
    expect(text).toContain('# TYPE kvorum_log_sync_duration_seconds histogram');
  });

  it('are computed at most once a second, however often they are scraped', async () => {
    let requested = 0;
    const time = new VirtualTime();
    const status = (): object => {
      requested++;
      return { state: 'running', logBytes: 0, dbBytes: 0, formatLevel: 1, formatLevelMax: 1 };
    };
    const stats = metricsOf({ status }, time);
    await stats.scrape();
    const once = requested;
    for (let i = 0; i < 100; i++) await stats.scrape();
    expect(requested).toBe(once);
    time.run(1_000);
    await stats.scrape();
    expect(requested).toBeGreaterThan(once);
  });

  it('keep a bounded history of log samples, without truncated entries', () => {
    const ages = new FollowerLag();
    for (let second = 1; second <= 2_000; second++) ages.sample(second * 1_000, second);
    expect(ages.lagMsForIndex(2_000, 2_000_000)).toBe(0);
    expect(ages.lagMsForIndex(1_990, 2_000_000)).toBe(9_000);
    expect(ages.lagMsForIndex(0, 2_000_000)).toBe(599_000);
    ages.sample(2_001_000, 1_995);
    expect(ages.lagMsForIndex(1_995, 2_001_000)).toBe(0);
    expect(ages.lagMsForIndex(1_994, 2_001_000)).toBe(6_000);
  });
});

describe('the Prometheus output', () => {
  it('passes the linter', async () => {
    const raft = { lastIndex: 1, progress: () => [{ peer: 'n2', matchIndex: 1, lastContactMs: 0 }] };
    const text = await metricsOf({
      raft,
      stateMachine: { tableSize: () => 1, tokenUsage: () => undefined },
      walSyncDurations: new DurationHistogram(),
    }).scrape();
    // prom-client names these three, and dashboards for Node rely on the names.
    const misnamed = ['resources', 'handles', 'requests'];
    expect(lintMetrics(text)).toEqual(misnamed.map((name) => `nodejs_active_${name}_total: _total of a gauge`));
    for (const name of Object.keys(metrics)) expect(text).toContain(`# TYPE ${name} `);
  });

  it.each([
    ['# TYPE a gauge\na 1', /no help/],
    ['# HELP a Words.\n# TYPE a counter\na 1', /counter without _total/],
    ['# HELP a_total Words.\n# TYPE a_total gauge\na_total 1', /_total of a gauge/],
    ['# HELP a_milliseconds Words.\n# TYPE a_milliseconds gauge\na_milliseconds 1', /base unit seconds/],
    ['# HELP a_ms Words.\n# TYPE a_ms gauge\na_ms 1', /abbreviated unit ms/],
    ['# HELP a_count Words.\n# TYPE a_count gauge\na_count 1', /_count of a gauge/],
    ['# HELP a Words.\n# TYPE a gauge\na{le="1"} 1', /label le/],
    ['# HELP a_gauge Words.\n# TYPE a_gauge gauge\na_gauge 1', /its type in its name/],
    ['# HELP aB Words.\n# TYPE aB gauge\naB 1', /characters/],
    ['# HELP a Words.\n# TYPE a gauge\na 1\n# HELP a Words.\n# TYPE a gauge', /declared twice/],
  ])('the linter rejects %j', (text, problem) => {
    expect(lintMetrics(text).join()).toMatch(problem);
  });
});

describe('the metrics page', () => {
  const page = readFileSync(new URL('../../../docs/reference/metrics.md', import.meta.url), 'utf8');

  it('names only process metrics that exist', async () => {
    const text = await metricsOf({}).scrape();
    const named = [...page.matchAll(/`((?:process|nodejs)_\w+)`/g)].map(([, name]) => name ?? '');
    expect(named.length).toBeGreaterThan(3);
    expect(named.filter((name) => !text.includes(`# TYPE ${name} `))).toEqual([]);
  });
});

describe('a member that catches up', () => {
  it('logs its progress every ten seconds until it votes again', () => {
    const time = new VirtualTime();
    const lines: string[] = [];
    const nothing = (): void => undefined;
    const info = (_fields: unknown, message: string): void => void lines.push(message);
    const raft = {
      isCatchingUp: true,
      leaderId: undefined as string | undefined,
      appliedIndex: 7,
      lastIndex: 9,
    };
    const logger = { debug: nothing, info, warn: nothing, error: nothing };
    const log = new EventLog({ logger, clock: time.clock, timers: time.timers });
    const report = (event: NodeEvent): void => log.write(event);
    reportCatchingUp({ timers: time.timers, report }, { raft, isHalted: false });
    time.run(10_500);
    raft.leaderId = 'n2';
    time.run(10_000);
    raft.isCatchingUp = false;
    time.run(60_000);
    expect(lines).toEqual([
      'still catching up and not voting: no leader is known, applied through 7',
      'still catching up and not voting: node n2 is the leader, applied through 7',
    ]);
  });
});

describe('the authentication metrics', () => {
  const dayMs = 86_400_000;
  const ca = caOf();
  const own = issued(ca, 'node/n1', { during: { ...validity, toMs: Date.now() + 10 * dayMs } });

  /** Never listens. `clients` is `undefined` without TLS. */
  function listenersAt(listenAddress: string, clients: 'required' | 'none' | undefined): Listeners {
    const named = (text: string): { source: string; text: string } => ({ source: 'test', text });
    const texts = { ca: named(own.ca), certificate: named(own.cert), key: named(own.key) };
    const credentials = new Credentials(texts, Date.now());
    const names = new Map<string, string>();
    const rules = { cluster: 'shop', identityByDnsName: names, denyList: new Set<string>() };
    const tls = clients && { cluster: rules.cluster, names, folder: '/nowhere', clients };
    const listeners = new Listeners(
      { nodeId: 'n1', listenAddress, healthAddress: undefined, tls, passphrase: undefined, isInsecure: true },
      tls && { policy: { credentials, rules, clients: tls.clients }, filesVersion: tlsFilesVersion(tls, 'n1') },
      { limits: {}, report: () => undefined, routes: () => ({}) },
    );
    onTestFinished(() => listeners.close());
    return listeners;
  }

  const textOf = (listeners: Listeners): Promise<string> => metricsOf({}, undefined, 0, listeners).scrape();

  it.each([
    ['0.0.0.0:7401', undefined, 1],
    ['0.0.0.0:7401', 'none', 1],
    ['0.0.0.0:7401', 'required', 0],
    ['127.0.0.1:7401', undefined, 0],
  ] as const)(
    'show, like the status, whether access is unauthenticated: at %s, clients %s',
    async (at, clients, open) => {
      const listeners = listenersAt(at, clients);
      expect(await textOf(listeners)).toContain(`\nkvorum_open_to_anyone ${open}\n`);
      const message: unknown = expect.stringContaining(`anyone who can reach ${at} has full access`);
      expect(listeners.warnings).toEqual(open === 1 ? [{ kind: 'noAuthentication', message }] : []);
    },
  );

  it('agree with the status while that also warns of a certificate', () => {
    const listeners = listenersAt('0.0.0.0:7401', 'none');
    vi.spyOn(listeners.certificates ?? expect.unreachable(), 'warnings', 'get').mockReturnValue('it expires soon');
    expect(listeners.warnings.map(({ kind }) => kind)).toEqual(['certificate', 'noAuthentication']);
  });

  it('show when the node certificate and each CA expire', async () => {
    const daysOf = async (listeners: Listeners): Promise<unknown[]> => {
      const found = (await textOf(listeners)).matchAll(/^kvorum_certificate_left_seconds.*"(\w+)"} (.*)$/gm);
      return [...found].map(([, label, seconds]) => [label, Math.round((Number(seconds) * 1_000) / dayMs)]);
    };
    const days = [
      ['node', 10],
      [certificateFingerprint(ca.certificate), 30],
    ];
    expect(await daysOf(listenersAt('127.0.0.1:7401', 'required'))).toEqual(days);
    expect(await daysOf(listenersAt('127.0.0.1:7401', undefined))).toEqual([]);
  });
});
