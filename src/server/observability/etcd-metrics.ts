// The metrics that etcd's standard alerts read, under etcd's names and labels (the setting `etcd.metrics`). A metric
// without a true equivalent is left out, because a made-up value would make its alert fire falsely or never.

import { Counter, exponentialBuckets, Gauge, Histogram, type Registry } from 'prom-client';
import type { Millis, NodeId, TimerHandle, Timers } from '../../base/env.js';
import type { ServerNode } from '../node.js';
import { metrics, registerMetric, type Metric, type Metrics } from './metrics.js';

/** The labels of a gRPC method. */
export type GrpcMethodLabels = Readonly<Record<'grpc_type' | 'grpc_service' | 'grpc_method', string>>;

/** etcd's id of a member in hexadecimal; `undefined` while the node belongs to no cluster. */
export type MemberLabeler = (nodeId: NodeId) => string | undefined;

const roundTripSampleMs: Millis = 1_000;
const methodLabelNames = ['grpc_method', 'grpc_service', 'grpc_type'] as const;

export class EtcdMetrics {
  private readonly node: ServerNode;
  private readonly labelMember: MemberLabeler;
  private readonly handledCalls: Counter;
  private readonly callDurations: Histogram;
  private readonly roundTrips: Histogram;

  private readonly timers: Timers;
  private timer: TimerHandle;

  constructor({ registry, source }: Metrics, timers: Timers, labelMember: MemberLabeler) {
    this.timers = timers;
    this.node = source.node;
    this.labelMember = labelMember;
    const declared = { ...nodeMetrics, etcd_network_peer_sent_failures_total: this.declareSendFailures() };
    for (const [name, metric] of Object.entries(declared)) registerMetric(registry, source, name, metric);
    registerQuota(registry, source.node);
    const registers = [registry];
    this.handledCalls = new Counter({
      name: 'grpc_server_handled_total',
      help: 'Completed calls of the etcd API, by status.',
      labelNames: ['grpc_code', ...methodLabelNames],
      registers,
    });
    this.callDurations = new Histogram({
      name: 'grpc_server_handling_seconds',
      help: 'Duration of the calls of the etcd API, except Lock and Campaign, which wait by design.',
      labelNames: methodLabelNames,
      registers,
    });
    this.roundTrips = new Histogram({
      name: 'etcd_network_peer_round_trip_time_seconds',
      help: 'Round trip to each connected member, sampled every second.',
      labelNames: ['To'],
      buckets: exponentialBuckets(0.0001, 2, 16),
      registers,
    });
    this.timer = timers.set(roundTripSampleMs, () => this.sampleRoundTrips());
  }

  /** `code` is the name of the status in Go, such as `InvalidArgument`. A call without a duration is only counted. */
  recordCall(method: GrpcMethodLabels, code: string, durationMs: Millis | undefined): void {
    this.handledCalls.inc({ grpc_code: code, ...method });
    if (durationMs !== undefined) this.callDurations.observe(method, durationMs / 1_000);
  }

  stop(): void {
    this.timers.clear(this.timer);
  }

  private sampleRoundTrips(): void {
    this.timer = this.timers.set(roundTripSampleMs, () => this.sampleRoundTrips());
    for (const { nodeId, To } of this.listPeers()) {
      const roundTripMs = this.node.peerLinks.roundTripMs(nodeId);
      if (roundTripMs !== undefined) this.roundTrips.observe({ To }, roundTripMs / 1_000);
    }
  }

  private listPeers(): { readonly nodeId: NodeId; readonly To: string }[] {
    const ownId = this.node.stateIfServing?.localIdentity.nodeId;
    return (ownId === undefined ? [] : (this.node.health?.members ?? [])).flatMap(({ nodeId }) => {
      const To = nodeId === ownId ? undefined : this.labelMember(nodeId);
      return To === undefined ? [] : [{ nodeId, To }];
    });
  }

  private declareSendFailures(): Metric {
    return {
      type: 'counter',
      help: 'Messages to a member that were dropped because it was not connected.',
      unit: '1',
      sourceModule: 'server/peers',
      labelName: 'To',
      read: ({ node }) =>
        this.listPeers().map(({ nodeId, To }) => ({ label: To, value: node.peerLinks.droppedMessageCount(nodeId) })),
    };
  }
}

/**
 * etcd's alerts compare this size with the quota, so it is the size that the quota limits. They ask for a
 * defragmentation if much less is in use, which would do nothing here, so both metrics have this value.
 */
const storeSize: Metric = {
  type: 'gauge',
  help: 'Size of the store on disk. With a store quota, the size of the live keys and values, which the quota limits.',
  unit: 'bytes',
  sourceModule: 'server/resources',
  read: ({ node }) => node.health?.quota?.dataBytes ?? node.status().dbBytes,
};

const nodeMetrics: Readonly<Record<string, Metric>> = {
  etcd_server_has_leader: metrics.kvorum_raft_has_leader as Metric,
  etcd_server_leader_changes_seen_total: metrics.kvorum_raft_leader_changes_total as Metric,
  etcd_disk_wal_fsync_duration_seconds: metrics.kvorum_log_sync_duration_seconds as Metric,
  etcd_mvcc_db_total_size_in_bytes: storeSize,
  etcd_mvcc_db_total_size_in_use_in_bytes: storeSize,
  etcd_server_proposals_failed_total: {
    type: 'counter',
    help: 'Attempts of writes that failed because the node was unavailable, lost leadership or stalled.',
    unit: '1',
    sourceModule: 'server/api',
    read: ({ node }) => {
      const { unavailable = 0, leader_lost = 0, stalled = 0 } = node.requestStats?.failedWriteCounts ?? {};
      return unavailable + leader_lost + stalled;
    },
  },
};

/** The series is absent without a quota, because the alerts divide by it. */
function registerQuota(registry: Registry, node: ServerNode): void {
  const gauge: Gauge = new Gauge({
    name: 'etcd_server_quota_backend_bytes',
    help: 'The store quota. Absent if there is none.',
    registers: [registry],
    collect: () => {
      const quota = node.health?.quota;
      if (quota === undefined) gauge.remove();
      else gauge.set(quota.quotaBytes);
    },
  });
}
