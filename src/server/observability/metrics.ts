// Declares and serves a node's Prometheus metrics. Values are read from the node at scrape time, so the hot
// path counts nothing twice. `docs/reference/metrics.md` is generated from these declarations.

import { collectDefaultMetrics, Counter, Gauge, type Histogram, Registry } from 'prom-client';
import { listPairs } from '../../base/failure-tolerance.js';
import { requiredDiskBytes, estimateDataBytes } from '../resources/disk-sizing.js';
import { durationBoundsMs, type DurationHistogram } from '../../base/histogram.js';
import type { Clock, Millis, TimerHandle, Timers } from '../../base/env.js';
import type { NodeHealth } from '../../wire/clients/status.js';
import type { BackupScheduler } from '../backup/scheduler.js';
import type { ServerNode } from '../node.js';
import { usageRatio } from '../resources/table-usage.js';
import { quotaLevel } from '../resources/store-quota.js';
import type { Scrubber } from '../scrub/scrubber.js';
import { FollowerLag, sampleIntervalMs } from '../replica/follower-lag.js';
import type { CertificateReloader } from '../tls/cert-reloader.js';
import { reportedUsersMax, type ClientExpiries } from '../tls/client-expiries.js';
import { pacingMetrics } from './pacing-metrics.js';
import { usageMetrics, type UsageMetricSource } from './usage-metrics.js';

/** The objects that metrics are read from. */
export interface MetricSource extends UsageMetricSource {
  readonly listeners: {
    readonly isExposed: boolean;
    readonly certificates: Pick<CertificateReloader, 'remainingValidityMs' | 'caExpiries'> | undefined;
    readonly clientExpiries?: Pick<ClientExpiries, 'listExpiring'> | undefined;
  };
  readonly clock: Clock;
  readonly followerLag: FollowerLag;
  /** Absent if the node does not run on real files. */
  readonly scrubber?: Pick<Scrubber, 'stats' | 'intervalMs'>;
  readonly pendingRepair?: { readonly isPending: boolean };
  readonly otherClusters?: { readonly otherClusterCount: number };
  /** Absent if scheduled backups are off. */
  readonly backups?: Pick<BackupScheduler, 'stats'> | undefined;
  /** The responses of the HTTP API, by status. */
  readonly httpResponseCounts?: ReadonlyMap<number, number>;
  /** Absent if the node writes no audit log. */
  readonly audit?: { readonly lostRecordCount: number } | undefined;
  readonly electionTimeoutMs?: Millis;
  readonly historyKeepMs?: Millis;
  readonly version: string;
  /** The number of log lines that this process has dropped. */
  lostLogLineCount(): number;
}

/** One series of a labelled metric. */
interface LabelledValue {
  readonly label: string;
  readonly value: number;
}

interface MetricDeclaration {
  readonly help: string;
  /** `1` means a dimensionless number or a count. */
  readonly unit: '1' | 'bytes' | 'seconds';
  /** The module that supplies the value. */
  readonly sourceModule: string;
}

type SingleSeries = { read(source: MetricSource): number };
type LabelledSeries = { readonly labelName: string; read(source: MetricSource): readonly LabelledValue[] };
export type Metric = MetricDeclaration &
  (
    | ({ readonly type: 'gauge' } & (SingleSeries | LabelledSeries))
    /**
     * Monotonic. When the replica is replaced, a counter either carries over or resets as after a restart.
     */
    | ({ readonly type: 'counter' } & (SingleSeries | LabelledSeries))
    | { readonly type: 'histogram'; read(source: MetricSource): DurationHistogram | undefined }
  );

type MetricName = `kvorum_${string}`;

/** By Prometheus convention, the names of counters, and only those, end in `_total`. */
export const metrics: Readonly<Record<MetricName, Metric>> = {
  kvorum_raft_term: {
    type: 'gauge',
    help: 'Current term.',
    unit: '1',
    sourceModule: 'raft',
    read: ({ node }) => node.raft?.currentTerm ?? 0,
  },
  kvorum_raft_is_leader: {
    type: 'gauge',
    help: '1 while this node is the leader.',
    unit: '1',
    sourceModule: 'raft',
    read: ({ node }) => Number(node.raft?.role === 'leader'),
  },
  kvorum_raft_has_leader: {
    type: 'gauge',
    help: '1 while this node knows a leader.',
    unit: '1',
    sourceModule: 'raft',
    read: ({ node }) => Number(node.raft?.leaderId !== undefined),
  },
  kvorum_raft_elections_total: {
    type: 'counter',
    help: 'Elections started by this node.',
    unit: '1',
    sourceModule: 'raft',
    read: ({ node }) => node.eventCounts.countFor('electionBegun'),
  },
  kvorum_raft_leader_changes_total: {
    type: 'counter',
    help: 'Times this node has learned of a new leader, including the first.',
    unit: '1',
    sourceModule: 'raft',
    read: ({ node }) => node.eventCounts.leaderChangeCount,
  },
  kvorum_raft_recent_elections: {
    type: 'gauge',
    help: 'Elections that this node has seen replace a leader in the last 15 minutes. A voter does not count leadership transfers.',
    unit: '1',
    sourceModule: 'raft',
    read: ({ node }) => node.recentElections.count,
  },
  kvorum_raft_election_timeout_seconds: {
    type: 'gauge',
    help: 'The setting `raft.electionTimeoutMsMin`.',
    unit: 'seconds',
    sourceModule: 'server/config',
    read: ({ electionTimeoutMs = NaN }) => electionTimeoutMs / 1_000,
  },
  kvorum_raft_follower_lag_entries: {
    type: 'gauge',
    help: 'Leader only: log entries that the follower has not yet stored durably.',
    unit: '1',
    sourceModule: 'raft',
    labelName: 'peer',
    read: ({ node: { raft } }) => followerSeries(raft, ({ matchIndex }, { lastIndex }) => lastIndex - matchIndex),
  },
  kvorum_raft_follower_lag_seconds: {
    type: 'gauge',
    help: 'Leader only: age of the oldest entry that the follower lacks, accurate to a second and capped at 600.',
    unit: 'seconds',
    sourceModule: 'raft',
    labelName: 'peer',
    read: ({ node: { raft }, followerLag, clock }) =>
      followerSeries(raft, ({ matchIndex }) => followerLag.lagMsForIndex(matchIndex, clock.nowMs()) / 1_000),
  },
  kvorum_raft_follower_silence_seconds: {
    type: 'gauge',
    help: 'Leader only: time since the last response from the follower.',
    unit: 'seconds',
    sourceModule: 'raft',
    labelName: 'peer',
    read: ({ node: { raft }, clock }) =>
      followerSeries(raft, ({ lastContactMs }) => Math.max(0, clock.nowMs() - lastContactMs) / 1_000),
  },
  kvorum_raft_follower_round_trip_seconds: {
    type: 'gauge',
    help: 'Leader only: smoothed heartbeat round-trip time to the follower. Absent until its first response.',
    unit: 'seconds',
    sourceModule: 'raft',
    labelName: 'peer',
    read: ({ node: { raft } }) =>
      followerSeries(raft, ({ roundTripMs = NaN }) => roundTripMs / 1_000).filter(({ value }) => !Number.isNaN(value)),
  },
  kvorum_raft_commit_index: {
    type: 'gauge',
    help: 'Highest committed index.',
    unit: '1',
    sourceModule: 'raft',
    read: ({ node }) => node.raft?.commitIndex ?? 0,
  },
  kvorum_raft_last_index: {
    type: 'gauge',
    help: 'Highest index in the log.',
    unit: '1',
    sourceModule: 'raft',
    read: ({ node }) => node.raft?.lastIndex ?? 0,
  },
  kvorum_cluster_voters: {
    type: 'gauge',
    help: 'Voting members.',
    unit: '1',
    sourceModule: 'server/observability',
    read: ({ node }) => selectMembers(node, true).length,
  },
  kvorum_cluster_voters_available: {
    type: 'gauge',
    help: 'Voters that respond, and store and apply entries. A follower knows only its connections and what members report.',
    unit: '1',
    sourceModule: 'server/observability',
    read: ({ node }) => selectMembers(node, true).filter(({ isAvailable }) => isAvailable).length,
  },
  kvorum_cluster_member_available: {
    type: 'gauge',
    help: '1 while this node counts the member as available: it responds, and stores and applies entries.',
    unit: '1',
    sourceModule: 'server/replica',
    labelName: 'member',
    read: ({ node: { health } }) =>
      (health?.members ?? []).map(({ nodeId, isAvailable }) => ({ label: nodeId, value: Number(isAvailable) })),
  },
  kvorum_cluster_link_down: {
    type: 'gauge',
    help: 'For each pair of members: 1 while both are voters that this node reaches, but they are not connected to each other.',
    unit: '1',
    sourceModule: 'server/replica',
    labelName: 'members',
    read: ({ node: { health } }) => {
      const down = new Set(health?.missingLinks.map((link) => link.join()));
      const labels = listPairs(health?.members.map(({ nodeId }) => nodeId) ?? []).map((pair) => pair.join());
      return labels.map((label) => ({ label, value: Number(down.has(label)) }));
    },
  },
  kvorum_apply_lag_seconds: {
    type: 'gauge',
    help: 'Age of the oldest committed entry that this node has not applied, accurate to half a second. It stops rising after about five minutes.',
    unit: 'seconds',
    sourceModule: 'server/replica',
    read: ({ node }) => node.applyLagMs / 1_000,
  },
  kvorum_storage_call_pending_seconds: {
    type: 'gauge',
    help: 'Duration so far of the oldest unfinished call to the log, a store or the data directory; 0 if there is none.',
    unit: 'seconds',
    sourceModule: 'server/resources',
    read: ({ node }) => (node.storageCalls.oldest()?.forMs ?? 0) / 1_000,
  },
  kvorum_storage_calls_hung_total: {
    type: 'counter',
    help: 'Storage calls that took longer than `raft.diskHungMs`.',
    unit: '1',
    sourceModule: 'server/resources',
    read: ({ node }) => node.storageCalls.hungCallCount,
  },
  kvorum_cluster_learners: {
    type: 'gauge',
    help: 'Non-voting members: permanent learners and new members awaiting promotion.',
    unit: '1',
    sourceModule: 'server/observability',
    read: ({ node }) => selectMembers(node, false).length,
  },
  kvorum_cluster_not_joined: {
    type: 'gauge',
    help: 'Nodes in the cluster file of a restore that have not joined. Only the restoring node counts them.',
    unit: '1',
    sourceModule: 'server/observability',
    read: ({ node }) => node.health?.notJoined.length ?? 0,
  },
  kvorum_cluster_info: {
    type: 'gauge',
    help: 'Always 1. The label holds the first 8 digits of the cluster id. Absent until the node belongs to a cluster.',
    unit: '1',
    sourceModule: 'server/cluster',
    labelName: 'cluster_id',
    read: ({ node: { bootstrap } }) => (bootstrap ? [{ label: bootstrap.clusterId.slice(0, 8), value: 1 }] : []),
  },
  kvorum_cluster_foreign_nodes: {
    type: 'gauge',
    help: 'Member addresses at which a node of another cluster responds.',
    unit: '1',
    sourceModule: 'server/cluster',
    read: ({ otherClusters }) => otherClusters?.otherClusterCount ?? 0,
  },
  kvorum_cluster_failures_tolerated: {
    type: 'gauge',
    help: 'Number of additional voters, the leader included, that can fail without losing the quorum. Voters that are short of space do not count. Alert on the minimum.',
    unit: '1',
    sourceModule: 'server/observability',
    read: ({ node }) => node.health?.failuresTolerated ?? 0,
  },
  kvorum_disk_free_bytes: {
    type: 'gauge',
    help: 'Free space on the disk of the data directory, plus the preallocated log segments that the node can reuse; NaN while unknown.',
    unit: 'bytes',
    sourceModule: 'server/observability',
    read: ({ node }) => node.health?.diskFreeBytes ?? NaN,
  },
  kvorum_disk_required_bytes: {
    type: 'gauge',
    help: 'Disk space that the sizing rule asks for, given the live keys and values of this node.',
    unit: 'bytes',
    sourceModule: 'server/resources',
    read: ({ node }) => requiredDiskBytes(node.stateMachine?.dataBytes ?? estimateDataBytes(node.status().dbBytes)),
  },
  kvorum_history_keep_seconds: {
    type: 'gauge',
    help: 'The setting `history.keepMs`.',
    unit: 'seconds',
    sourceModule: 'server/config',
    read: ({ historyKeepMs = NaN }) => historyKeepMs / 1_000,
  },
  kvorum_history_drops_total: {
    type: 'counter',
    help: 'Times that this node, as the leader, dropped history because a voter was short of disk space.',
    unit: '1',
    sourceModule: 'server/resources',
    read: ({ node }) => node.eventCounts.countFor('historyDropped'),
  },
  kvorum_refuses_writes: {
    type: 'gauge',
    help: '1 while the disk is nearly full or the store or the log is at its quota. A leader then rejects puts.',
    unit: '1',
    sourceModule: 'server/observability',
    read: ({ node }) => Number(node.health?.spaceShortage !== undefined),
  },
  kvorum_store_quota_bytes: {
    type: 'gauge',
    help: 'The store quota; 0 if there is none, or until the data is measured after a start.',
    unit: 'bytes',
    sourceModule: 'server/resources',
    read: ({ node }) => node.health?.quota?.quotaBytes ?? 0,
  },
  kvorum_store_data_bytes: {
    type: 'gauge',
    help: 'Size of the live keys and values, which the store quota limits; 0 without a quota.',
    unit: 'bytes',
    sourceModule: 'server/resources',
    read: ({ node }) => node.health?.quota?.dataBytes ?? 0,
  },
  kvorum_store_quota_warning: {
    type: 'gauge',
    help: '1 while the data is at or above `store.quotaWarningPercent` of the store quota.',
    unit: '1',
    sourceModule: 'server/resources',
    read: ({ node }) => Number(quotaLevel(node.health?.quota) !== 'normal'),
  },
  kvorum_store_quota_exceeded: {
    type: 'gauge',
    help: '1 while the data is at or above the store quota. A leader then rejects puts.',
    unit: '1',
    sourceModule: 'server/resources',
    read: ({ node }) => Number(quotaLevel(node.health?.quota) === 'exceeded'),
  },
  kvorum_writes_refused_total: {
    type: 'counter',
    help: 'Writes rejected with `NO_SPACE` or `OVERLOADED`. Resets when a snapshot is installed.',
    unit: '1',
    sourceModule: 'server/observability',
    labelName: 'code',
    read: ({ node: { health } }) =>
      toLabelledValues({ NO_SPACE: health?.refusedNoSpace ?? 0, OVERLOADED: health?.refusedOverloaded ?? 0 }),
  },
  kvorum_writes_failed_total: {
    type: 'counter',
    help: 'Attempts of writes that this node could not serve: rejected (`no_space`, `overloaded`, `unavailable`), pending when it lost leadership (`leader_lost`), or pending for 5 s (`stalled`). Resets when a snapshot is installed.',
    unit: '1',
    sourceModule: 'server/api',
    labelName: 'reason',
    read: ({ node }) => toLabelledValues(node.requestStats?.failedWriteCounts ?? {}),
  },
  kvorum_write_duration_seconds: {
    type: 'histogram',
    help: 'Time from the arrival of a write at the leader until it is applied. Resets when a snapshot is installed.',
    unit: 'seconds',
    sourceModule: 'server/api',
    read: ({ node }) => node.requestStats?.writeDurations,
  },
  kvorum_write_wait_seconds: {
    type: 'histogram',
    help: 'Time that a write waits for its turn at the leader, before it enters the log. Resets when a snapshot is installed.',
    unit: 'seconds',
    sourceModule: 'server/api',
    read: ({ node }) => node.requestStats?.writeWaits,
  },
  kvorum_gateway_write_wait_seconds: {
    type: 'histogram',
    help: 'Time that a write of the HTTP or etcd API waits for its turn at this node, before it is sent to the leader.',
    unit: 'seconds',
    sourceModule: 'server/api',
    read: ({ node }) => node.gatewayWriteWaits.durations,
  },
  kvorum_read_duration_seconds: {
    type: 'histogram',
    help: 'Time from the arrival of a read at this node until its response. Small gets are sampled. Resets when a snapshot is installed.',
    unit: 'seconds',
    sourceModule: 'server/api',
    read: ({ node }) => node.requestStats?.readDurations,
  },
  kvorum_applied_index: {
    type: 'gauge',
    help: 'Highest applied index.',
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => node.stateMachine?.appliedIndex ?? 0,
  },
  kvorum_apply_lag_entries: {
    type: 'gauge',
    help: 'Entries that are committed and not applied yet.',
    unit: '1',
    sourceModule: 'raft, kv',
    read: ({ node: { raft, stateMachine } }) =>
      Math.max(0, (raft?.commitIndex ?? 0) - (stateMachine?.appliedIndex ?? 0)),
  },
  kvorum_store_applied_index: {
    type: 'gauge',
    help: 'Highest applied index that is durable in the store.',
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => node.stateMachine?.durableAppliedIndex ?? 0,
  },
  kvorum_revision: {
    type: 'gauge',
    help: 'Newest revision.',
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => node.stateMachine?.revision ?? 0,
  },
  kvorum_format_level: {
    type: 'gauge',
    help: "Format level of this node's state; 0 before it is part of a cluster.",
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => node.status().formatLevel,
  },
  kvorum_format_level_max: {
    type: 'gauge',
    help: 'Highest format level that the software of this node supports.',
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => node.status().formatLevelMax,
  },
  kvorum_sessions: {
    type: 'gauge',
    help: 'Open client sessions.',
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => node.stateMachine?.tableSize('sessions') ?? 0,
  },
  kvorum_session_usage_ratio: {
    type: 'gauge',
    help: "The largest share in use of a limit on sessions: their number, their bytes, or a user's number. At 1, the writes of new clients fail.",
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => usageRatio(node.stateMachine?.sessionUsage),
  },
  kvorum_token_usage_ratio: {
    type: 'gauge',
    help: "The largest share in use of the limit on tokens, or on a user's logins. At 1, a login fails or ends the oldest one.",
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => usageRatio(node.stateMachine?.tokenUsage(Date.now())),
  },
  kvorum_leases: {
    type: 'gauge',
    help: 'Active leases.',
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => node.stateMachine?.tableSize('leases') ?? 0,
  },
  kvorum_lease_usage_ratio: {
    type: 'gauge',
    help: "The largest share in use of a limit on leases: their number, their bytes with their keys, or a user's number. At 1, writes with a TTL fail.",
    unit: '1',
    sourceModule: 'kv',
    read: ({ node }) => usageRatio(node.stateMachine?.leaseUsage),
  },
  ...usageMetrics,
  ...pacingMetrics,
  kvorum_clients: {
    type: 'gauge',
    help: 'Open client connections.',
    unit: '1',
    sourceModule: 'server/api',
    read: ({ node }) => node.gauges.connections.client,
  },
  kvorum_connections: {
    type: 'gauge',
    help: 'Open connections by kind: clients, outbound to peers, and inbound from peers.',
    unit: '1',
    sourceModule: 'server/api, server/peers',
    labelName: 'kind',
    read: ({ node }) => toLabelledValues(node.gauges.connections),
  },
  kvorum_queued_bytes: {
    type: 'gauge',
    help: 'Queued bytes by queue: pending writes, responses not yet read by clients, and messages to peers.',
    unit: 'bytes',
    sourceModule: 'server/api, transport',
    labelName: 'queue',
    read: ({ node }) => toLabelledValues(node.gauges.queuedBytes),
  },
  kvorum_memory_budget_bytes: {
    type: 'gauge',
    help: 'Memory budget for data: the configured value, or else the sum of its parts.',
    unit: 'bytes',
    sourceModule: 'server/config',
    read: ({ node }) => node.memoryStats.budgetBytes,
  },
  kvorum_memory_part_max_bytes: {
    type: 'gauge',
    help: 'Limit of each part of the memory budget: key cache (`keys`), memtables (`groups`) and log entry cache (`entries`).',
    unit: 'bytes',
    sourceModule: 'server/config',
    labelName: 'part',
    read: ({ node }) => toLabelledValues(node.memoryStats.bytesMax),
  },
  kvorum_memory_part_used_bytes: {
    type: 'gauge',
    help: 'Usage of each part of the memory budget. Log entries that are not yet durable count too, and may exceed the limit.',
    unit: 'bytes',
    sourceModule: 'kv, raft',
    labelName: 'part',
    read: ({ node }) => toLabelledValues(node.memoryStats.usedBytes),
  },
  kvorum_http_responses_total: {
    type: 'counter',
    help: 'Responses of the HTTP API, by status.',
    unit: '1',
    sourceModule: 'gateway/http',
    labelName: 'status',
    read: ({ httpResponseCounts = [] }) =>
      [...httpResponseCounts].map(([status, value]) => ({ label: String(status), value })),
  },
  kvorum_open_to_anyone: {
    type: 'gauge',
    help: '1 while this node listens on a non-loopback address without client authentication.',
    unit: '1',
    sourceModule: 'server',
    read: ({ listeners }) => Number(listeners.isExposed),
  },
  kvorum_certificate_left_seconds: {
    type: 'gauge',
    help: 'Time until a certificate expires; negative once it has. The label is `node` for the certificate of this node, or the SHA-256 fingerprint of a trusted or intermediate CA. Absent without TLS.',
    unit: 'seconds',
    sourceModule: 'server/observability',
    labelName: 'certificate',
    read: ({ listeners: { certificates } }) =>
      certificates === undefined
        ? []
        : [{ label: 'node', leftMs: certificates.remainingValidityMs }, ...certificates.caExpiries].map(
            ({ label, leftMs }) => ({
              label,
              value: leftMs / 1_000,
            }),
          ),
  },
  kvorum_client_certificate_left_seconds: {
    type: 'gauge',
    help: `Time until the certificate that a client of this user has connected with expires; negative once it has. Present only for certificates near their end, and for the ${reportedUsersMax} most urgent users.`,
    unit: 'seconds',
    sourceModule: 'server/observability',
    labelName: 'user',
    read: ({ listeners: { clientExpiries } }) =>
      clientExpiries?.listExpiring().map(({ user, leftMs }) => ({ label: user, value: leftMs / 1_000 })) ?? [],
  },
  kvorum_certificates_refused_total: {
    type: 'counter',
    help: 'Connections rejected because of a missing or unacceptable certificate.',
    unit: '1',
    sourceModule: 'transport',
    read: ({ node }) => node.eventCounts.countFor('certificateRefused'),
  },
  kvorum_descriptor_shortages_total: {
    type: 'counter',
    help: 'Times that opening a file had to wait for a free file descriptor.',
    unit: '1',
    sourceModule: 'storage/disk',
    read: ({ node }) => node.eventCounts.countFor('descriptorsShort'),
  },
  kvorum_backup_interval_seconds: {
    type: 'gauge',
    help: 'Time between scheduled backups; 0 if they are off.',
    unit: 'seconds',
    sourceModule: 'server/backup',
    read: ({ backups }) => (backups?.stats.intervalMs ?? 0) / 1_000,
  },
  kvorum_backup_age_seconds: {
    type: 'gauge',
    help: 'Age of the last verified scheduled backup, also across restarts; without one, of the process. 0 if they are off.',
    unit: 'seconds',
    sourceModule: 'server/backup',
    read: ({ backups }) => (backups?.stats.ageMs ?? 0) / 1_000,
  },
  kvorum_backup_last_success_timestamp_seconds: {
    type: 'gauge',
    help: 'Unix time of the last verified scheduled backup; 0 if there is none.',
    unit: 'seconds',
    sourceModule: 'server/backup',
    read: ({ backups }) => (backups?.stats.savedMs ?? 0) / 1_000,
  },
  kvorum_backup_gap_seconds: {
    type: 'gauge',
    help: 'Time that cannot be restored between the scheduled backups that this process has saved and still keeps.',
    unit: 'seconds',
    sourceModule: 'server/backup',
    read: ({ backups }) => (backups?.stats.gapMs ?? 0) / 1_000,
  },
  kvorum_backup_failing: {
    type: 'gauge',
    help: '1 if the last attempt of a scheduled backup failed.',
    unit: '1',
    sourceModule: 'server/backup',
    read: ({ backups }) => Number(backups?.stats.failure !== undefined),
  },
  kvorum_backup_failures_total: {
    type: 'counter',
    help: 'Failed attempts of scheduled backups.',
    unit: '1',
    sourceModule: 'server/backup',
    read: ({ node }) => node.eventCounts.countFor('backupFailed'),
  },
  kvorum_scrub_running: {
    type: 'gauge',
    help: '1 while a scrub verifies the stored data.',
    unit: '1',
    sourceModule: 'server/scrub',
    read: ({ scrubber }) => Number(scrubber?.stats.isRunning ?? false),
  },
  kvorum_scrub_interval_seconds: {
    type: 'gauge',
    help: 'Time between background scrubs; 0 if they are off.',
    unit: 'seconds',
    sourceModule: 'server/scrub',
    read: ({ scrubber }) => (scrubber?.intervalMs ?? 0) / 1_000,
  },
  kvorum_scrub_age_seconds: {
    type: 'gauge',
    help: 'Time since a scrub last found the data intact, or else since the process started.',
    unit: 'seconds',
    sourceModule: 'server/scrub',
    read: ({ scrubber }) => (scrubber?.stats.ageMs ?? 0) / 1_000,
  },
  kvorum_scrub_repair_pending: {
    type: 'gauge',
    help: '1 while the node runs with corruption that a scrub has found, because the cluster cannot spare it.',
    unit: '1',
    sourceModule: 'server/scrub',
    read: ({ pendingRepair }) => Number(pendingRepair?.isPending === true),
  },
  kvorum_scrub_verified_bytes_total: {
    type: 'counter',
    help: 'Bytes of the store and the log that scrubs have verified.',
    unit: 'bytes',
    sourceModule: 'server/scrub',
    read: ({ scrubber }) => scrubber?.stats.verifiedBytes ?? 0,
  },
  kvorum_scrubs_completed_total: {
    type: 'counter',
    help: 'Scrubs that found the data intact. One that finds corruption stops the node.',
    unit: '1',
    sourceModule: 'server/scrub',
    read: ({ node }) => node.eventCounts.countFor('scrubCompleted'),
  },
  kvorum_scrubs_interrupted_total: {
    type: 'counter',
    help: 'Scrubs that ended without a result.',
    unit: '1',
    sourceModule: 'server/scrub',
    read: ({ node }) => node.eventCounts.countFor('scrubInterrupted'),
  },
  kvorum_pending_writes: {
    type: 'gauge',
    help: 'Writes awaiting a response.',
    unit: '1',
    sourceModule: 'server/api',
    read: ({ node }) => node.gauges.pendingWrites,
  },
  kvorum_pending_reads: {
    type: 'gauge',
    help: 'Reads awaiting a response.',
    unit: '1',
    sourceModule: 'server/api',
    read: ({ node }) => node.gauges.pendingReads,
  },
  kvorum_write_backlog_reports_total: {
    type: 'counter',
    help: 'Reports of the busiest callers, logged or not. A queue makes one for every 5 s in which writes arrive faster than the cluster applies them.',
    unit: '1',
    sourceModule: 'server/api',
    read: ({ node }) => node.eventCounts.countFor('writeBacklog'),
  },
  kvorum_slow_requests_total: {
    type: 'counter',
    help: 'Reports of a `write` or `read` that exceeded `limits.slowRequestMs`, logged or not. Requests served together may count once.',
    unit: '1',
    sourceModule: 'server/api',
    labelName: 'kind',
    read: ({ node: { eventCounts } }) =>
      toLabelledValues({ write: eventCounts.countFor('slowWrite'), read: eventCounts.countFor('slowRead') }),
  },
  kvorum_lease_reads_total: {
    type: 'counter',
    help: 'Reads served under the leader lease, without contacting a quorum.',
    unit: '1',
    sourceModule: 'server/api',
    read: ({ node }) => node.gauges.leaseReads,
  },
  kvorum_watches: {
    type: 'gauge',
    help: 'Open watches by state: synced (`live`) or catching up from history (`behind`).',
    unit: '1',
    sourceModule: 'server/watch',
    labelName: 'state',
    read: ({ node }) => toLabelledValues(node.gauges.watches),
  },
  kvorum_is_catching_up: {
    type: 'gauge',
    help: '1 while this node is recovering from disk corruption and does not vote.',
    unit: '1',
    sourceModule: 'server/lifecycle',
    read: ({ node }) => Number(['recovering', 'catchingUp'].includes(node.status().state)),
  },
  kvorum_log_sync_duration_seconds: {
    type: 'histogram',
    help: 'Duration of a write to the Raft log, including its sync. Resets when the log is replaced.',
    unit: 'seconds',
    sourceModule: 'storage/wal',
    read: ({ node }) => node.walSyncDurations,
  },
  kvorum_log_bytes: {
    type: 'gauge',
    help: 'Size of the Raft log on disk.',
    unit: 'bytes',
    sourceModule: 'storage/wal',
    read: ({ node }) => node.status().logBytes,
  },
  kvorum_db_bytes: {
    type: 'gauge',
    help: 'Size of the store on disk.',
    unit: 'bytes',
    sourceModule: 'storage/leveldb',
    read: ({ node }) => node.status().dbBytes,
  },
  kvorum_members_differ: {
    type: 'gauge',
    help: '1 while this node knows of members whose state hashes differ after the same entry.',
    unit: '1',
    sourceModule: 'server/replica',
    read: ({ node }) => Number(node.status().difference !== undefined),
  },
  kvorum_histories_differ_total: {
    type: 'counter',
    help: 'Detected log divergences: a member had a committed entry that the leader lacks.',
    unit: '1',
    sourceModule: 'raft',
    read: ({ node }) => node.eventCounts.countFor('historiesDiffer'),
  },
  kvorum_snapshots_sent_total: {
    type: 'counter',
    help: 'Snapshots sent and durably stored by the receiver.',
    unit: '1',
    sourceModule: 'server/snapshots',
    read: ({ node }) => node.eventCounts.countFor('snapshotDelivered'),
  },
  kvorum_snapshots_installed_total: {
    type: 'counter',
    help: 'Snapshots installed, each replacing the log and the store.',
    unit: '1',
    sourceModule: 'server/snapshots',
    read: ({ node }) => node.eventCounts.countFor('snapshotInstalled'),
  },
  kvorum_snapshots_bytes_total: {
    type: 'counter',
    help: 'Bytes of keys and values transferred in snapshots, by direction.',
    unit: 'bytes',
    sourceModule: 'server/snapshots',
    labelName: 'direction',
    read: ({ node: { snapshotStats } }) => [
      { label: 'sent', value: snapshotStats.bytesSent },
      { label: 'received', value: snapshotStats.bytesReceived },
    ],
  },
  kvorum_log_lines_lost_total: {
    type: 'counter',
    help: 'Log lines dropped because standard error could not keep up.',
    unit: '1',
    sourceModule: 'server/observability',
    read: (source) => source.lostLogLineCount(),
  },
  kvorum_audit_records_lost_total: {
    type: 'counter',
    help: 'Audit records dropped because their destination could not keep up or failed.',
    unit: '1',
    sourceModule: 'server/observability',
    read: ({ audit }) => audit?.lostRecordCount ?? 0,
  },
  kvorum_wall_clock_seconds: {
    type: 'gauge',
    help: "Unix time on this node's clock when the metrics were collected.",
    unit: 'seconds',
    sourceModule: 'server',
    read: ({ clock }) => clock.wallMs() / 1_000,
  },
  kvorum_logged_time_ahead_seconds: {
    type: 'gauge',
    help: "How far the time of the newest applied entry is ahead of this node's clock.",
    unit: 'seconds',
    sourceModule: 'server',
    read: ({ node, clock }) => Math.max(0, (node.stateMachine?.wallTimeMs ?? 0) - clock.wallMs()) / 1_000,
  },
  kvorum_build_info: {
    type: 'gauge',
    help: 'Always 1; the label is the version of the software.',
    unit: '1',
    sourceModule: 'server',
    labelName: 'version',
    read: ({ version }) => [{ label: version, value: 1 }],
  },
};

type Raft = NonNullable<ServerNode['raft']>;
type FollowerProgress = ReturnType<Raft['progress']>[number];

/** Empty unless this node is the leader. */
function followerSeries(
  raft: Raft | undefined,
  valueOf: (follower: FollowerProgress, raft: Raft) => number,
): LabelledValue[] {
  if (raft === undefined) return [];
  return raft.progress().map((follower) => ({ label: follower.peer, value: valueOf(follower, raft) }));
}

/** The members that vote, or those that do not; none before the node is a running member. */
function selectMembers({ health }: ServerNode, areVoters: boolean): NodeHealth['members'] {
  return (health?.members ?? []).filter(({ role }) => areVoters === (role !== 'learner' && role !== 'newcomer'));
}

function toLabelledValues(values: Readonly<Record<string, number>>): LabelledValue[] {
  return Object.entries(values).map(([label, value]) => ({ label, value }));
}

/** Scrapes within this interval get a cached response, which bounds their cost. */
const scrapeCacheMs: Millis = 1_000;

export interface MetricsOptions extends Omit<MetricSource, 'followerLag'> {
  readonly timers: Timers;
}

/** The metrics of one node and its process. */
export class Metrics {
  readonly contentType: string;
  /** The HTTP API counts its responses here, by status. */
  readonly httpResponseCounts = new Map<number, number>();
  /** For optional metrics that are registered elsewhere. */
  readonly registry = new Registry();
  readonly source: MetricSource;
  private readonly options: MetricsOptions;
  private readonly followerLag = new FollowerLag();
  private timer: TimerHandle;
  private cachedScrape: { readonly atMs: Millis; readonly text: Promise<string> } | undefined;

  constructor(options: MetricsOptions) {
    this.options = options;
    this.contentType = this.registry.contentType;
    collectDefaultMetrics({ register: this.registry });
    // Without this, the series is absent until the first garbage collection.
    const collections = this.registry.getSingleMetric('nodejs_gc_duration_seconds') as Histogram | undefined;
    collections?.zero({ kind: 'minor' });
    this.source = {
      ...options,
      lostLogLineCount: () => options.lostLogLineCount(),
      followerLag: this.followerLag,
      httpResponseCounts: this.httpResponseCounts,
    };
    for (const [name, metric] of Object.entries(metrics)) registerMetric(this.registry, this.source, name, metric);
    this.sampleLastIndex();
  }

  /** All metrics in the Prometheus text format. */
  scrape(): Promise<string> {
    const nowMs = this.options.clock.nowMs();
    if (this.cachedScrape === undefined || nowMs - this.cachedScrape.atMs >= scrapeCacheMs) {
      this.cachedScrape = { atMs: nowMs, text: this.registry.metrics() };
    }
    return this.cachedScrape.text;
  }

  /** Stops sampling the log index. */
  stop(): void {
    this.options.timers.clear(this.timer);
  }

  private sampleLastIndex(): void {
    const { node, clock, timers } = this.options;
    if (node.raft !== undefined) this.followerLag.sample(clock.nowMs(), node.raft.lastIndex);
    this.timer = timers.set(sampleIntervalMs, () => this.sampleLastIndex());
  }
}

export function registerMetric(registry: Registry, source: MetricSource, name: string, metric: Metric): void {
  const { help, type } = metric;
  if (type === 'histogram') {
    const get = (): unknown => ({
      name,
      help,
      type,
      aggregator: 'sum',
      values: histogramValues(name, metric.read(source)),
    });
    // The histogram is recorded elsewhere. This adapter only exposes it to the registry.
    registry.registerMetric({ name, get, reset: () => undefined } as unknown as Gauge);
    return;
  }
  const labelNames = 'labelName' in metric ? [metric.labelName] : [];
  const add = (labels: Record<string, string>, value: number): void => {
    if (collector instanceof Gauge) collector.set(labels, value);
    else collector.inc(labels, value);
  };
  const collect = (): void => {
    collector.reset();
    if (!('labelName' in metric)) add({}, metric.read(source));
    else for (const { label, value } of metric.read(source)) add({ [metric.labelName]: label }, value);
  };
  const options = { name, help, labelNames, registers: [registry], collect };
  const collector: Gauge | Counter = type === 'gauge' ? new Gauge(options) : new Counter(options);
}

interface HistogramValue {
  readonly metricName: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

function histogramValues(name: string, durations: DurationHistogram | undefined): HistogramValue[] {
  const values: HistogramValue[] = [];
  let upTo = 0;
  [...durationBoundsMs, Infinity].forEach((boundMs, i) => {
    upTo += durations?.counts[i] ?? 0;
    const le = boundMs === Infinity ? '+Inf' : boundMs / 1_000;
    values.push({ metricName: `${name}_bucket`, labels: { le }, value: upTo });
  });
  values.push({ metricName: `${name}_sum`, labels: {}, value: (durations?.sumMs ?? 0) / 1_000 });
  values.push({ metricName: `${name}_count`, labels: {}, value: upTo });
  return values;
}
