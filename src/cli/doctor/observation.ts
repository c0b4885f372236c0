// Collects what the checks of `kvorum doctor` evaluate: the cluster status, and each node's metrics and
// clock. It uses only requests that all releases with metrics can serve. A failure is recorded for its node
// and does not end the collection.

import { setTimeout as sleep } from 'node:timers/promises';
import { KvorumError, type ClusterStatus, type KvorumClient, type NodeReport } from '../../client/index.js';
import type { OtherCluster } from '../other-clusters.js';
import type { Deadline } from '../deadline.js';
import { estimateClockOffset, type ClockOffset, type DateSample } from './clock-offset.js';
import { NodeHttpClient, type HttpOptions } from './node-http.js';
import { MetricSamples } from './samples.js';

export interface NodeObservation extends NodeReport {
  /** The metrics at the start and at the end of the measurement. */
  readonly initialMetrics?: MetricSamples;
  readonly metrics?: MetricSamples;
  readonly clockOffset?: ClockOffset | undefined;
  /** The shortest round trip from this machine. */
  readonly roundTripMs?: number;
  /** Why a node that reported its status has no metrics. */
  readonly metricsError?: string;
  /** The node runs, but refuses clients because it belongs to no cluster yet. */
  readonly isBootstrapping?: boolean;
}

export interface WriteProbeResult {
  /** How many probe writes were committed. */
  readonly writeCount: number;
  readonly error?: KvorumError;
}

export interface ClusterObservation {
  readonly status: ClusterStatus;
  readonly nodes: readonly NodeObservation[];
  readonly voters: readonly string[];
  readonly writeProbe: WriteProbeResult;
  /** The endpoints that belong to another cluster than `status`. */
  readonly otherClusters?: readonly OtherCluster[];
}

/** The duration of the measurement. It is longer than the one second for which a node caches its metrics. */
const measurementDurationMs = 2_000;
const sampleIntervalMs = 100;
/** Clients choose lease ids at random, so a lease with this id almost certainly does not exist. */
const nonexistentLeaseId = Number.MAX_SAFE_INTEGER;

export async function observeCluster(
  client: KvorumClient,
  httpOptions: HttpOptions,
  mayProbe: boolean,
  deadline: Deadline,
): Promise<ClusterObservation> {
  const status = await client.status({ timeoutMs: deadline.leftMs });
  const timeoutMs = deadline.leftMs;
  const options = { ...httpOptions, timeoutMs };
  // If no node responds, all members are assumed to vote.
  const voters = status.voters ?? status.nodes.map(({ id }) => id);
  if (status.nodes.every(({ reachable }) => !reachable)) {
    const nodes = await Promise.all(status.nodes.map((node) => observeUnreachable(node, options)));
    return { status, nodes, voters, writeProbe: { writeCount: 0 } };
  }
  const links = status.nodes.map((node) => ({ node, http: new NodeHttpClient(node.address, options) }));
  try {
    // Each node's metrics must be read once before the test writes (the probe) and once after them.
    const started = await Promise.all(
      links.map(async ({ node, http }) => ({ http, node: await beginObservation(node, http) })),
    );
    const probing =
      mayProbe && status.leader !== undefined ? sendProbeWrites(client, timeoutMs) : Promise.resolve({ writeCount: 0 });
    const [writeProbe, nodes] = await Promise.all([
      probing,
      Promise.all(started.map(({ node, http }) => measureNode(node, http, probing))),
    ]);
    return { status, nodes, voters, writeProbe };
  } finally {
    for (const { http } of links) http.close();
  }
}

/** A node that waits for the bootstrap does not report its status, but it serves its metrics. */
async function observeUnreachable(node: NodeReport, options: HttpOptions): Promise<NodeObservation> {
  const http = new NodeHttpClient(node.address, {
    ...options,
    timeoutMs: Math.min(options.timeoutMs, measurementDurationMs),
  });
  try {
    return { ...node, isBootstrapping: isBootstrapping(await scrapeMetrics(http)) };
  } catch {
    // The reason from the status request already describes the failure.
    return node;
  } finally {
    http.close();
  }
}

/** A member that is still opening its store reports format level 0 too, but no size of the store. */
export function isBootstrapping(metrics: MetricSamples): boolean {
  return metrics.value('kvorum_format_level') === 0 && (metrics.value('kvorum_db_bytes') ?? 0) > 0;
}

async function beginObservation(node: NodeReport, http: NodeHttpClient): Promise<NodeObservation> {
  if (!node.reachable) return node;
  try {
    return { ...node, initialMetrics: await scrapeMetrics(http) };
  } catch (error) {
    return { ...node, metricsError: (error as Error).message };
  }
}

async function measureNode(
  node: NodeObservation,
  http: NodeHttpClient,
  probing: Promise<unknown>,
): Promise<NodeObservation> {
  if (node.initialMetrics === undefined) return node;
  try {
    const samples: DateSample[] = [];
    let roundTripMs = Infinity;
    await repeatMeasurement(async () => {
      const [sentAtMs, startedMs] = [Date.now(), performance.now()];
      const { dateHeaderMs } = await http.get('/livez');
      samples.push({ sentAtMs, dateHeaderMs, receivedAtMs: Date.now() });
      roundTripMs = Math.min(roundTripMs, performance.now() - startedMs);
    });
    await probing;
    return { ...node, clockOffset: estimateClockOffset(samples), roundTripMs, metrics: await scrapeMetrics(http) };
  } catch (error) {
    return { ...node, metricsError: (error as Error).message };
  }
}

async function scrapeMetrics(http: NodeHttpClient): Promise<MetricSamples> {
  const samples = new MetricSamples((await http.get('/metrics')).body);
  if (samples.value('kvorum_raft_term') === undefined) throw new Error('the response has no kvorum metrics');
  return samples;
}

/**
 * Sends test writes, because an idle node does not sync and so has no recent fsync latency. Renewing a lease
 * that does not exist makes every node sync its log, but changes no key and no revision, and needs no
 * permission.
 */
async function sendProbeWrites(client: KvorumClient, timeoutMs: number): Promise<WriteProbeResult> {
  let writeCount = 0;
  try {
    await repeatMeasurement(async () => {
      await client.keepLeaseAlive(nonexistentLeaseId, { timeoutMs }).catch((error: unknown) => {
        if (!KvorumError.is(error, 'LEASE_NOT_FOUND')) throw error;
      });
      writeCount++;
    });
    return { writeCount };
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    return { writeCount, error };
  }
}

async function repeatMeasurement(action: () => Promise<void>): Promise<void> {
  const endMs = performance.now() + measurementDurationMs;
  do {
    await action();
    await sleep(sampleIntervalMs);
  } while (performance.now() < endMs);
}
