// The cluster screen: health, warnings, nodes and rates.

import type { VNode } from 'preact';
import { formatBytes, formatDuration } from '../../base/units.js';
import { send } from '../data/api.js';
import { devClusterState, nodeLag, rateSamples, status, type NodeReport, type Status } from '../data/cluster.js';
import { useLoad } from '../data/load.js';
import { authRejection, config } from '../data/session.js';
import { formatCount, pluralize } from '../text/format.js';
import { Badge, PropertyList, Heading, Notice, type Tone } from '../ui/parts.js';
import { Chart } from './chart.js';
import { FaultButtons, Timeline } from './faults.js';

const isServing = ({ leader, hasQuorum }: Status): boolean => hasQuorum ?? leader !== null;

export function HealthBadge(): VNode | null {
  const { data, error } = status.value;
  if (authRejection.value !== undefined) return <Badge tone="bad">Signed out</Badge>;
  if (error !== undefined) return <Badge tone="bad">Not connected</Badge>;
  if (data === undefined) return null;
  if (!isServing(data)) return <Badge tone="bad">No quorum</Badge>;
  return collectWarnings(data).length > 0 ? <Badge tone="warn">Degraded</Badge> : <Badge tone="good">Healthy</Badge>;
}

function collectWarnings(cluster: Status): (readonly [Tone, string])[] {
  const warnings = new Map<string, Tone>();
  if (!isServing(cluster))
    warnings.set('No quorum: reads and writes wait until a majority of the voters has elected a leader.', 'bad');
  for (const { id, reachable, difference, spaceShortage, trouble } of cluster.nodes) {
    if (difference) warnings.set(`The members' states differ: ${difference}`, 'bad');
    if (spaceShortage) warnings.set(`${id} has no space for writes: ${spaceShortage}`, 'bad');
    if (trouble) warnings.set(`${id}: ${trouble}`, 'warn');
    if (!reachable) warnings.set(`${id} is not reachable.`, 'warn');
    else if (cluster.unavailable?.includes(id)) warnings.set(`The cluster counts ${id} as unavailable.`, 'warn');
  }
  return [...warnings].map(([text, tone]) => [tone, text]);
}

/** Members compare their hashes continuously and report a difference. Those at the same index are compared here too. */
function describeHashAgreement({ nodes }: Status): string {
  const differs = (a: NodeReport): boolean =>
    nodes.some((b) => a.stateHashIndex === b.stateHashIndex && a.stateHash !== b.stateHash);
  if (nodes.some((node) => node.difference || differs(node))) return 'Differ';
  return nodes.filter(({ reachable }) => reachable).length > 1 ? 'Agree' : '–';
}

/** The time until the first of the serving node's certificates and CAs expires; `null` without TLS. */
async function readCertificateTtlMs(signal: AbortSignal): Promise<number | null> {
  const metrics = await (await send({ path: '/metrics' }, { signal })).text();
  const found = [...metrics.matchAll(/^kvorum_certificate_left_seconds\{.*\} (\S+)$/gm)];
  return found.length === 0 ? null : 1_000 * Math.min(...found.map(([, seconds]) => Number(seconds)));
}

function CertificateExpiry(): VNode {
  const { data } = useLoad(readCertificateTtlMs, [], { pollIntervalMs: 60_000 });
  if (data === undefined || data === null) return <>{data === null ? 'No TLS' : '–'}</>;
  return <>{data < 0 ? 'Expired' : `in ${formatDuration(data)}`}</>;
}

export function ClusterScreen(): VNode {
  const { data: cluster } = status.value;
  const samples = rateSamples.value;
  const times = samples.map(({ atMs }) => atMs / 1_000);
  const about = cluster
    ? `${pluralize(cluster.nodes.length, 'node')} · ID ${cluster.clusterId ?? 'unknown'}`
    : 'Loading…';
  const hasControls = config.value.devOrigin !== undefined;
  return (
    <>
      <Heading title="Cluster" description={about} />
      {cluster && (
        <>
          <div class="card tiles" role="group" aria-label="Summary">
            <PropertyList
              properties={{
                Leader: cluster.leader ?? 'None',
                Term: formatCount(cluster.term),
                Revision: formatCount(samples.at(-1)?.revision),
                'Failures tolerated': formatCount(cluster.failuresTolerated ?? undefined),
                'State hashes': describeHashAgreement(cluster),
                'Certificate expiry': <CertificateExpiry />,
              }}
            />
          </div>
          <div class="nodes">
            {cluster.nodes.map((node) => (
              <NodeCard key={node.id} cluster={cluster} node={node} />
            ))}
          </div>
          {collectWarnings(cluster).map(([tone, text]) => (
            <Notice tone={tone}>{text}</Notice>
          ))}
        </>
      )}
      {hasControls && <Timeline hasNodeCards={cluster !== undefined} />}
      <div class="columns">
        <Chart title="Writes per second" unixSeconds={times} values={samples.map((one) => one.writesPerSecond)} />
        <Chart
          title="Largest lag, in entries"
          unixSeconds={times}
          values={samples.map((one) => one.largestLagEntries)}
        />
      </div>
    </>
  );
}

function NodeCard({ cluster, node }: { readonly cluster: Status; readonly node: NodeReport }): VNode {
  const fault = devClusterState.value.data?.nodes.find((one) => one.node === node.id);
  const isLeader = node.id === cluster.leader && fault?.role !== 'stopped';
  let [tone, role]: [Tone, string] = [isLeader ? 'accent' : 'plain', node.role ?? ''];
  if (cluster.learners?.includes(node.id)) role = 'learner';
  if (cluster.unavailable?.includes(node.id)) [tone, role] = ['warn', `${role}, unavailable`];
  if (node.state === 'catchingUp') [tone, role] = ['warn', 'catching up'];
  if (!node.reachable) [tone, role] = ['bad', 'unreachable'];
  if (fault?.isPartitioned) [tone, role] = ['warn', 'partitioned'];
  if (fault?.role === 'stopped') [tone, role] = ['bad', 'stopped'];
  return (
    <section class={`card node ${tone}`} aria-label={`Node ${node.id}`}>
      <header>
        <h2>{node.id}</h2>
        <span class="muted">{node.address}</span>
        <span title={node.reason}>
          <Badge tone={tone}>{role}</Badge>
        </span>
      </header>
      <PropertyList
        properties={{
          Lag: formatCount(nodeLag(cluster, node)),
          Applied: formatCount(node.appliedIndex),
          Version: node.version ?? '–',
          Data: formatSize(node.dbBytes),
          Log: formatSize(node.logBytes),
          'Disk free': formatSize(node.diskFreeBytes),
        }}
      />
      {fault && <FaultButtons sample={fault} />}
    </section>
  );
}

function formatSize(bytes: number | undefined): string {
  return bytes === undefined ? '–' : formatBytes(bytes);
}
