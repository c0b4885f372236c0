// The checks of `kvorum doctor`, on constructed observations.

import { expect, test, vi } from 'vitest';
import { estimateClockOffset } from '../../src/cli/doctor/clock-offset.js';
import { diagnose, diagnosisLines } from '../../src/cli/doctor/diagnosis.js';
import {
  isBootstrapping,
  observeCluster,
  type NodeObservation,
  type ClusterObservation,
} from '../../src/cli/doctor/observation.js';
import { MetricSamples } from '../../src/cli/doctor/samples.js';
import { KvorumError, type ClusterStatus } from '../../src/client/index.js';
import { formatLimitWarning } from '../../src/server/usage/limit-monitor.js';
import type { NodeWarningKind } from '../../src/wire/clients/warnings.js';

type Values = Record<string, number>;

const day = 86_400;
const sync = 'kvorum_log_sync_duration_seconds';
const syncs = (count: number, seconds: number, slow = 0): Values => ({
  [`${sync}_count`]: count,
  [`${sync}_sum`]: seconds,
  [`${sync}_bucket{le="0.1"}`]: count - slow,
});
const samplesOf = (values: Values): MetricSamples =>
  new MetricSamples(
    Object.entries(values)
      .map(([name, value]) => `${name} ${value}\n`)
      .join(''),
  );
const left = (certificate: string, days: number): Values => ({
  [`kvorum_certificate_left_seconds{certificate="${certificate}"}`]: days * day,
});

interface Changes {
  /** These two apply to n1, the leader. */
  readonly metrics?: Values;
  readonly node?: Partial<NodeObservation>;
  readonly all?: Partial<NodeObservation>;
  /** This applies to n3. */
  readonly last?: Partial<NodeObservation>;
  readonly status?: Partial<ClusterStatus>;
  readonly rest?: Partial<ClusterObservation>;
}

/** A healthy cluster whose nodes have synced a million times, and 20 times during the measurement. */
function observationWith({ metrics, node, all, last, status, rest }: Changes): ClusterObservation {
  const voters = ['n1', 'n2', 'n3'];
  const nodes = voters.map((id): NodeObservation => ({
    id,
    address: `${id}:7401`,
    reachable: true,
    state: 'running',
    version: '0.2.0',

    formatLevel: 9,
    formatLevelMax: 9,
    diskFreeBytes: 5e9,
    dbBytes: 1e9,
    clockOffset: { minMs: -50, maxMs: 50 },
    initialMetrics: samplesOf(syncs(1e6, 1_000)),
    metrics: samplesOf({
      ...syncs(1e6 + 20, 1_000.02),
      process_open_fds: 50,
      process_max_fds: 65_536,
      ...left('node', 14),
      ...(id === 'n3' && { kvorum_backup_interval_seconds: 3_600 }),
      ...(id === 'n1' ? metrics : {}),
    }),
    ...all,
    ...(id === 'n1' ? node : {}),
    ...(id === 'n3' ? last : {}),
  }));
  const health = { voters, unavailable: [], hasQuorum: true, failuresTolerated: 1 };
  const whole = { clusterId: 'c', leader: 'n1', term: 1, nodes, ...health, ...status };
  return { status: whole, nodes, voters, writeProbe: { writeCount: 20 }, ...rest };
}

const down = { reachable: false, reason: 'refused', metrics: undefined as never, clockOffset: undefined };
const roundTrip = { 'kvorum_raft_follower_round_trip_seconds{peer="n2"}': 0.4 };
const quotaWith = (dataBytes: number) => ({ quota: { dataBytes, quotaBytes: 100, warningBytes: 80 } });
const delay = (seconds: number): Values => ({ nodejs_eventloop_lag_p99_seconds: seconds });
const hourly = { kvorum_backup_interval_seconds: 3_600 };
const minuteAhead = { clockOffset: { minMs: 59_950, maxMs: 60_050 } };

test.each<[string, Changes, RegExp[]]>([
  ['a healthy cluster', {}, []],
  ['one election per voter, as in a rolling restart', { metrics: { kvorum_raft_recent_elections: 3 } }, []],
  ['repeated elections', { metrics: { kvorum_raft_recent_elections: 4 } }, [/^warning elections .* 4 elections/]],
  [
    'transfers that a learner counts',
    { metrics: { kvorum_raft_recent_elections: 9 }, rest: { voters: ['n2', 'n3', 'n4'] } },
    [],
  ],
  [
    'a disk that just became slow',
    { metrics: syncs(1e6 + 10, 1_002, 10) },
    [/^warning fsync n1 .* 200 ms, and 10 of 10/],
  ],
  ['a very slow disk', { metrics: syncs(1e6 + 2, 1_002, 2) }, [/^critical fsync n1/]],
  [
    'slow fsyncs on a starved CPU',
    { metrics: { ...syncs(1e6 + 10, 1_002, 10), ...delay(0.18) } },
    [/^warning fsync n1 the mean fsync takes 200 ms.*CPU starvation is the likely cause.* 180 ms Check CPU/],
  ],
  [
    'fsyncs that the event-loop delay does not explain',
    { metrics: { ...syncs(1e6 + 2, 1_002, 2), ...delay(0.18) } },
    [/^critical fsync n1 the disk is slow/],
  ],
  [
    'a few slow fsyncs with a normal event-loop delay',
    { metrics: { ...syncs(1e6 + 20, 1_000.4, 2), ...delay(0.012) } },
    [/^warning fsync n1 the disk is slow/],
  ],
  [
    'no fsync on a starved CPU',
    { metrics: { ...syncs(1e6, 1_000), ...delay(1.5) } },
    [/^critical fsync n1 completed no fsync.*CPU starvation.* 1\.5 s Check CPU/],
  ],
  [
    'slow fsyncs since the start, and a recent event-loop delay',
    {
      metrics: { ...syncs(10, 2, 10), ...delay(0.18) },
      node: { initialMetrics: samplesOf(syncs(10, 2, 10)) },
      rest: { writeProbe: { writeCount: 0 } },
    },
    [/^warning fsync n1 the disk is slow: .* since its start/],
  ],
  ['an event-loop delay with fast fsyncs', { metrics: delay(0.18) }, []],
  ['one slow fsync', { metrics: syncs(1e6 + 20, 1_000.2, 1) }, []],
  ['repeated slow fsyncs', { metrics: syncs(1e6 + 20, 1_000.4, 2) }, [/^warning fsync n1/]],
  [
    'the idle disk of a node that is cut off',
    { metrics: { ...syncs(1e6, 1_000), kvorum_storage_call_pending_seconds: 0 } },
    [/^critical fsync n1 .* its disk is idle, .* leader Check the network/],
  ],
  ['a stalled disk', { metrics: syncs(1e6, 1_000) }, [/^critical fsync n1 completed no fsync/]],
  [
    'a hung disk that lets no test write commit',
    {
      metrics: { ...syncs(1e6, 1_000), kvorum_storage_call_pending_seconds: 12 },
      rest: { writeProbe: { writeCount: 0 } },
    },
    [/^critical fsync n1 a storage call has not finished for 12.* Restart no other voter/],
  ],
  ['a storage call in progress', { metrics: { kvorum_storage_call_pending_seconds: 0.8 } }, []],
  ['an idle cluster without a probe', { metrics: syncs(1e6, 1_000), rest: { writeProbe: { writeCount: 0 } } }, []],
  ['a store below its warning', { node: quotaWith(79) }, []],
  ['one sync without a probe', { metrics: syncs(1e6 + 1, 1_000.2, 1), rest: { writeProbe: { writeCount: 0 } } }, []],
  ['a log that was replaced', { metrics: syncs(5, 1, 5) }, [/^warning fsync n1 .* 200 ms/]],
  ['no space for a snapshot', { node: { diskFreeBytes: 2e9 } }, [/^warning disk-space n1 the disk is too small/]],
  ['a disk that meets the sizing rule', { metrics: { kvorum_disk_required_bytes: 6e9 } }, []],
  ['a disk below the sizing rule', { metrics: { kvorum_disk_required_bytes: 6e9 + 1 } }, [/^warning disk-space n1 /]],
  ['a full disk', { node: { diskFreeBytes: 1e8, spaceShortage: 'full' } }, [/^critical disk-space n1 .*Free space/]],
  ['a log at its quota', { node: { spaceShortage: 'full' } }, [/^critical disk-space n1 .*wal\.quotaBytes/]],
  ['a store near its quota', { node: quotaWith(80) }, [/^warning quota n1/]],
  ['a store at its quota', { node: { ...quotaWith(100), spaceShortage: 'quota' } }, [/^critical quota n1/]],
  ['a recent backup', { metrics: { ...hourly, kvorum_backup_age_seconds: 7_200 } }, []],
  [
    'failing backups',
    { metrics: { ...hourly, kvorum_backup_age_seconds: 9_000, kvorum_backup_failing: 1 } },
    [/^critical backups n1/, /^warning backups n1/],
  ],
  [
    'a debt that keeps growing',
    { metrics: { kvorum_gc_debt_bytes: 2 ** 30, 'kvorum_gc_debt_growing{cause="backup"}': 1 } },
    [/^warning backlogs n1 compacted history keeps growing, to 1.* because backups block/],
  ],
  [
    'writers that are slowed down',
    { metrics: { kvorum_gc_debt_bytes: 2 ** 30, 'kvorum_writes_held_seconds_total{cause="gc"}': 50 } },
    [],
  ],
  [
    'a node that applies too slowly',
    { metrics: { kvorum_gc_debt_bytes: 0, kvorum_apply_lag_seconds: 20, kvorum_apply_lag_bytes: 2 ** 28 } },
    [/^warning backlogs n1 256 MiB of its log wait to be applied/],
  ],
  ['a low file limit', { metrics: { process_max_fds: 1_024 } }, [/^warning file-limits n1 .*LimitNOFILE=65536/]],
  ['many open files', { metrics: { process_open_fds: 60_000 } }, [/^warning file-limits n1 60000 of 65536/]],
  ['descriptor shortages', { metrics: { kvorum_descriptor_shortages_total: 1 } }, [/^warning file-limits n1/]],
  ['one wrong clock', { node: minuteAhead }, [/^warning clocks n1 its clock is 1 min ahead/]],
  ['a wrong local clock', { all: minuteAhead }, [/^warning clocks null the clock of this machine is 1 min behind/]],
  [
    'a logged time that is ahead',
    { metrics: { kvorum_logged_time_ahead_seconds: day } },
    [/^warning clocks n1 the time in its log is 24 h ahead/],
  ],
  ['an imprecise clock', { node: { clockOffset: { minMs: 0, maxMs: 5_000 } } }, []],
  ['a long round trip', { metrics: roundTrip }, [/^warning round-trips n2 .*electionTimeoutMsMin to 4000/]],
  ['a round trip that the timeout allows', { metrics: { ...roundTrip, kvorum_raft_election_timeout_seconds: 4 } }, []],
  [
    'a long round trip between two followers',
    { last: { roundTrips: [{ to: 'n2', durationMs: 500 }] } },
    [/^warning round-trips n3 a round trip from n2 takes 500 ms.*electionTimeoutMsMin to 5000/],
  ],
  [
    'a long round trip that prevents an election',
    { node: { roundTrips: [{ to: 'n2', durationMs: 900 }] }, status: { leader: undefined, hasQuorum: false } },
    [/^critical failure-tolerance/, /^warning round-trips n2 a round trip from n1 takes 900 ms/],
  ],
  [
    'a round trip that only the timeout of the leader allows',
    {
      metrics: { 'kvorum_raft_follower_round_trip_seconds{peer="n3"}': 0.4, kvorum_raft_election_timeout_seconds: 4 },
      last: {
        metrics: samplesOf({ ...syncs(1e6 + 20, 1_000.02), ...hourly, kvorum_raft_election_timeout_seconds: 1 }),
      },
    },
    [/^warning round-trips n3 .*election timeout \(1000 ms\)/],
  ],
  ['mixed versions', { node: { formatLevelMax: 6 } }, [/^warning versions null the nodes run different/]],
  ['an unfinished upgrade', { all: { formatLevel: 6 } }, [/^warning versions null .*kvorum upgrade/]],
  ['an expiring certificate', { metrics: left('node', 10) }, [/^warning certificates n1 .* 10 days.*cert renew/]],
  [
    'an expired CA',
    { metrics: left('ab12', -3) },
    [/^critical certificates n1 the CA certificate ab12 expired 3 days ago.*remove it.*cert init <cluster>/],
  ],
  [
    'an expiring client certificate',
    {
      metrics: {
        'kvorum_client_certificate_left_seconds{user="orders"}': 2 * day,
        'kvorum_client_certificate_left_seconds{user="billing"}': 20 * day,
      },
    },
    [/^warning certificates n1 .* user orders expires in 2 days/],
  ],
  ['an expiring CA', { metrics: left('ab12', 10) }, [/^warning certificates n1 the CA .*kvorum cert rotate/]],
  ['an open listener', { metrics: { kvorum_open_to_anyone: 1 } }, [/^warning certificates n1/]],
  [
    'a dead member',
    { node: down, status: { leader: 'n2', unavailable: ['n1'], failuresTolerated: 0 } },
    [/^critical failure-tolerance null one more failure.* n1/, /^warning members n1 .*down/],
  ],
  ['a member that only this machine cannot reach', { node: down }, [/^warning members n1 .*from this machine/]],
  [
    'a lost quorum',
    { status: { leader: undefined, hasQuorum: false, unavailable: ['n2', 'n3'] } },
    [/^critical failure-tolerance null there is no quorum/, /n2/, /n3/],
  ],
  [
    'no leader',
    { status: { leader: undefined, hasQuorum: false } },
    [/^critical failure-tolerance null there is no leader/],
  ],
  [
    'a bootstrap that waits for members',
    { all: down, node: { isBootstrapping: true } },
    [
      /^critical members null .*bootstrap waits for members .*: n2:7401, n3:7401 For a new cluster, start every member.*lost their data/,
    ],
  ],
  [
    'a bootstrap that waits although all endpoints respond',
    { all: { ...down, isBootstrapping: true } },
    [/^critical members null .*bootstrap waits for members that are not among the endpoints/],
  ],
  ['a single voter', { rest: { voters: ['n1'] } }, [/^warning failure-tolerance/]],
  ['a repair', { node: { state: 'catchingUp' } }, [/^warning members n1 it is repairing/]],
  [
    'unreadable metrics',
    { node: { metrics: undefined as never, metricsError: 'HTTP 403' } },
    [/^warning members n1 .*HTTP 403/],
  ],
  [
    'a failed probe',
    { rest: { writeProbe: { writeCount: 0, error: new KvorumError('TIMEOUT', 'late') } } },
    [/^critical .*TIMEOUT/],
  ],
  [
    'diverged members',
    { node: { difference: 'hashes', warnings: [{ kind: 'backupFailed', message: 'odd' }] } },
    [/^critical node-warnings n1/, /^warning .*odd/],
  ],
])('the findings for %s', (_name, changes, expected) => {
  const { findings, status } = diagnose(observationWith(changes));
  const lines = findings.map(
    ({ severity, check, node, message, advice }) => `${severity} ${check} ${node} ${message} ${advice}`,
  );
  expect(lines).toEqual(expected.map((pattern) => expect.stringMatching(pattern) as string));
  expect(status).toBe(findings[0]?.severity ?? 'ok');
});

test('a quota that the disk cannot hold is pointed out, and does not fail the diagnosis', () => {
  const quota = { dataBytes: 1, warningBytes: 8e8, quotaBytes: 1e9 };
  const { findings, status } = diagnose(observationWith({ node: { quota } }));
  expect(findings).toMatchObject([{ check: 'disk-space', node: 'n1', advisory: true }]);
  expect(status).toBe('ok');
});

test.each([
  ['waits for the bootstrap', 0, 4_358, true],
  ['is opening its store', 0, 0, false],
  ['belongs to a cluster', 9, 4_358, false],
])('the metrics of a node that %s', (_name, level, dbBytes, expected) => {
  expect(isBootstrapping(samplesOf({ kvorum_format_level: level, kvorum_db_bytes: dbBytes }))).toBe(expected);
});

test('all advice on an unreachable member begins with the network', () => {
  const { findings } = diagnose(observationWith({ last: down, status: { unavailable: ['n3'], failuresTolerated: 0 } }));
  const advice = findings.filter(({ check }) => check !== 'backups').map((finding) => finding.advice);
  expect(advice).toEqual([expect.stringMatching(/^Check the network/), expect.stringMatching(/^Check the network/)]);
});

test('a check without data is skipped, not passed', () => {
  const { checks } = diagnose(observationWith({ all: { diskFreeBytes: undefined as never } }));
  expect(checks.find(({ name }) => name === 'disk-space')?.status).toBe('skipped');
});

test('the kind of a warning decides whether it is advisory, whatever its text', () => {
  const limitText = formatLimitWarning('watches', { used: 1, limit: 1, scope: 'a user', setting: 'its limits' });
  const diagnoseWith = (kind: NodeWarningKind, message: string) =>
    diagnose(observationWith({ node: { trouble: message, warnings: [{ kind, message }] } }));
  expect(diagnoseWith('clientLimit', 'reworded')).toMatchObject({
    status: 'ok',
    findings: [{ message: 'it reports: reworded', advisory: true }],
  });
  expect(diagnoseWith('backupFailed', limitText).status).toBe('warning');
  expect(diagnoseWith('ofALaterRelease' as NodeWarningKind, 'new').status).toBe('warning');
});

test('a limit that is nearly reached is advisory, unlike the warnings around it', () => {
  const usage = { used: 1, limit: 1, scope: 'a user', setting: 'its limits' };
  const near = (['watches', 'connections'] as const).map((kind) => formatLimitWarning(kind, usage));
  const toWarning = (message: string) =>
    ({ kind: near.includes(message) ? 'clientLimit' : 'backupFailed', message }) as const;
  const diagnoseWith = (...texts: string[]) => diagnose(observationWith({ node: { warnings: texts.map(toWarning) } }));
  const advisories = near.map((text) => ({ message: `it reports: ${text}`, advisory: true }));
  expect(diagnoseWith(...near)).toMatchObject({ status: 'ok', findings: advisories });
  expect(diagnoseWith('first', ...near, 'last')).toMatchObject({
    status: 'warning',
    findings: [{ message: 'it reports: first; last' }, ...advisories],
  });
});

test("a node's text cannot add lines or terminal codes", () => {
  const lines = diagnosisLines(
    diagnose(
      observationWith({ node: { version: 'a\nb', warnings: [{ kind: 'backupFailed', message: '\u001b[2J' }] } }),
    ),
  );
  expect(lines.filter((line) => line.includes('\n') || line.includes('\u001b[2J'))).toEqual([]);
});

test('Date headers bound the clock offset, even if one is stale', () => {
  const samples = Array.from({ length: 20 }, (_, index) => {
    const sentAtMs = 100 * index;
    const nodeMs = sentAtMs + 1 + 7_450 - (index === 9 ? 3_000 : 0);
    return { sentAtMs, dateHeaderMs: nodeMs - (nodeMs % 1_000), receivedAtMs: sentAtMs + 2 };
  });
  expect(estimateClockOffset(samples)).toEqual({ minMs: 7_398, maxMs: 7_500 });
  expect(estimateClockOffset([{ sentAtMs: 0, dateHeaderMs: NaN, receivedAtMs: 1 }])).toBeUndefined();
});

test('a cluster without scheduled backups gets a warning that leaves the status ok', () => {
  const diagnosis = diagnose(observationWith({ all: { metrics: samplesOf(syncs(1e6 + 20, 1_000.02)) } }));
  expect(diagnosis).toMatchObject({
    status: 'ok',
    findings: [{ check: 'backups', severity: 'warning', node: null, advisory: true }],
  });
  expect(diagnosisLines(diagnosis)).toContain('warning: backups: no backup is scheduled on any node');
});

test.each<[Values, RegExp[]]>([
  [{ kvorum_history_keep_seconds: 3_600 }, [/history is kept for 1 h.* at least 4500000/]],
  [{ kvorum_history_keep_seconds: 4_500, kvorum_backup_gap_seconds: 0 }, []],
  [{ kvorum_history_keep_seconds: 4_500, kvorum_backup_gap_seconds: 600 }, [/gaps of at least 10 min/]],
])('gaps between backups get a warning that leaves the status ok: %j', (metrics, expected) => {
  const { status, findings } = diagnose(observationWith({ metrics: { ...hourly, ...metrics } }));
  expect([status, findings.map(({ message, advice }) => `${message} ${advice}`)]).toEqual([
    'ok',
    expected.map((pattern) => expect.stringMatching(pattern) as string),
  ]);
});

test('the test writes get only the time that the status has left', async () => {
  const deadline = { leftMs: 30_000 };
  const timeOut = () => vi.fn().mockRejectedValue(new KvorumError('TIMEOUT', 'no response'));
  const client = {
    status: () => {
      deadline.leftMs = 7_000;
      // The invalid address makes the request for metrics fail without a connection.
      return Promise.resolve({ leader: 'n1', nodes: [{ id: 'n1', address: ':', reachable: true }] });
    },
    keepLeaseAlive: timeOut(),
  };
  const http = { credentials: undefined, token: undefined, timeoutMs: 30_000 };
  await observeCluster(client as never, http, true, deadline as never);
  expect(client.keepLeaseAlive).toHaveBeenCalledWith(expect.any(Number), { timeoutMs: 7_000 });
});
