// Builds the cluster status by querying all members in parallel. An unreachable node is reported rather than
// treated as an error, unless no node responds and this client is denied access. The responses are from
// slightly different times, so the result is not linearizable.

import { KvorumError } from '../base/errors.js';
import type { NodeHealth, NodePlacement, NodeStatus } from '../wire/clients/status.js';
import type { StatusResponse } from '../wire/clients/responses.js';
import type { ClientEngine } from './engine/engine.js';
import type { ClusterStatus, NodeReport } from './options.js';
import type { EngineStatus } from './engine/requests.js';
import { isFinalRejection } from './engine/failures.js';
import { summarizeQuorum, type NodeHealthReport } from './quorum-summary.js';

/** The time limit per node, even if the call's timeout is longer. */
const nodeTimeoutMs = 2_000;

export async function readStatus(
  engine: ClientEngine,
  timeoutMs: number,
  send: (request: EngineStatus, timeoutMs: number) => Promise<StatusResponse>,
): Promise<ClusterStatus> {
  let denial: KvorumError | undefined;
  const views: NodeHealthReport[] = [];
  const nodes = await Promise.all(
    engine.nodes().map(async ({ nodeId, address }): Promise<NodeReport> => {
      try {
        const response = await fetchNodeStatus(engine, nodeId, address, (request) =>
          send(request, Math.min(timeoutMs, nodeTimeoutMs)),
        );
        const { status, health, placement } = response;
        if (health !== undefined) views.push({ status, health });
        return {
          id: status.nodeId,
          address,
          reachable: true,
          ...toNodeReportFields(status),
          ...capacityFields(health),
          ...placementFields(placement),
        };
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        // An aborted call or a closed client says nothing about the node.
        if (error.code === 'ABORTED' || error.code === 'CLOSED') throw error;
        if (isFinalRejection(error)) denial = error;
        return { id: nodeId ?? address, address, reachable: false, reason: error.message };
      }
    }),
  );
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
    ...summarizeQuorum(views, leader),
  };
}

/**
 * Requests a member's status. If the member's address may be unreachable from this client, a connected node
 * is also asked to fetch that status, and the first success is used.
 */
async function fetchNodeStatus(
  engine: ClientEngine,
  nodeId: string | undefined,
  address: string,
  send: (request: EngineStatus) => Promise<StatusResponse>,
): Promise<StatusResponse> {
  const direct = send({ kind: 'status', endpoint: address });
  const endpoint = nodeId === undefined ? undefined : engine.statusRelayFor(nodeId);
  if (nodeId === undefined || endpoint === undefined) return direct;
  const relayed = send({ kind: 'status', endpoint, nodeId });
  return Promise.any([direct, relayed]).catch(() =>
    // Both failed, so report the direct error. The exception is INVALID_ARGUMENT, which only means that this
    // client does not dial members; the relayed error then describes the member.
    direct.catch((error: unknown) => (KvorumError.is(error, 'INVALID_ARGUMENT') ? relayed : direct)),
  );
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
