// Builds the cluster status by querying all members in parallel. An unreachable node is reported rather than
// treated as an error, unless no node responds and this client is denied access. The responses are from
// slightly different times, so the result is not linearizable.

import { KvorumError } from '../../base/errors.js';
import type { NodeHealth, NodePlacement, NodeStatus } from '../../wire/clients/status.js';
import type { ClientEngine } from '../engine/engine.js';
import type { ClusterStatus, NodeReport } from '../options.js';
import { isFinalRejection } from '../engine/failures.js';
import { summarizeQuorum, type NodeHealthReport } from './quorum-summary.js';
import { StatusRound, type SendStatusRequest } from './status-round.js';

export async function readStatus(
  engine: ClientEngine,
  timeoutMs: number,
  send: SendStatusRequest,
): Promise<ClusterStatus> {
  let denial: KvorumError | undefined;
  const views: NodeHealthReport[] = [];
  const outcomes = await new StatusRound(engine, timeoutMs, send).run();
  const nodes = outcomes.map(({ nodeId, address, result }): NodeReport => {
    if (result instanceof KvorumError) {
      if (isFinalRejection(result)) denial = result;
      return { id: nodeId ?? address, address, reachable: false, reason: result.message };
    }
    const { status, health, placement, warnings, spaceShortageKind } = result;
    if (health !== undefined) views.push({ ...result, health });
    return {
      id: status.nodeId,
      address,
      reachable: true,
      ...toNodeReportFields(status),
      ...(warnings === undefined ? {} : { warnings }),
      ...capacityFields(health),
      ...(spaceShortageKind === undefined ? {} : { spaceShortageKind }),
      ...placementFields(placement),
    };
  });
  if (denial !== undefined && nodes.every(({ reachable }) => !reachable)) throw denial;
  let term = 0;
  let leader: string | undefined;
  for (const node of nodes) {
    if (node.term === undefined || node.term < term) continue;
    if (node.term > term) leader = undefined;
    term = node.term;
    if (node.role === 'leader') leader = node.id;
  }
  const { clusterId, principal } = engine;
  return {
    clusterId,
    leader,
    term,
    ...(principal === undefined ? {} : { principal }),
    nodes,
    ...summarizeQuorum(views),
  };
}

function capacityFields(health: NodeHealth | undefined): Partial<NodeReport> {
  if (health === undefined) return {};
  const { diskFreeBytes, spaceShortage, refusedNoSpace, refusedOverloaded } = health;
  return {
    ...(diskFreeBytes === undefined ? {} : { diskFreeBytes }),
    ...(spaceShortage === undefined ? {} : { spaceShortage }),
    ...(health.quota === undefined ? {} : { quota: health.quota }),
    refusedWrites: refusedNoSpace + refusedOverloaded,
  };
}

function placementFields(placement: NodePlacement | undefined): Partial<NodeReport> {
  if (placement === undefined) return {};
  const roundTrips = placement.roundTrips.map(({ nodeId, roundTripUs }) => ({
    to: nodeId,
    durationMs: roundTripUs / 1_000,
  }));
  return { priority: placement.priority, roundTrips };
}

/** The fields of a node's status that appear in its report. */
function toNodeReportFields(status: NodeStatus): Partial<NodeReport> {
  return {
    role: status.role,
    state: status.state,
    pid: status.pid,
    term: status.term,
    commitIndex: status.commitIndex,
    appliedIndex: status.appliedIndex,
    revision: status.revision,
    stateHash: status.stateHash,
    stateHashIndex: status.stateHashIndex,
    version: status.version,
    dbBytes: status.dbBytes,
    logBytes: status.logBytes,
    formatLevel: status.formatLevel,
    formatLevelMax: status.formatLevelMax,
    protocolMax: status.protocolMax,
    difference: status.difference,
    trouble: status.trouble,
  };
}

/** The leader's address. Throws UNAVAILABLE if no leader is known. */
export function requireLeaderAddress({ leader, nodes }: ClusterStatus): string {
  const endpoint = nodes.find((node) => node.id === leader)?.address;
  if (endpoint === undefined) throw new KvorumError('UNAVAILABLE', 'no leader is known; retry');
  return endpoint;
}
