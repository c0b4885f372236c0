// Builds a node's local status from its lifecycle state, for `kvorum status` and tests. It needs no quorum.

import { assertNever } from '../../base/assert.js';
import type { NodeId } from '../../base/env.js';
import type { Software } from '../../kv/format-level.js';
import type { NodeStatus } from '../../wire/clients/status.js';
import { fieldLimits } from '../../wire/limits.js';
import { ownVersions } from '../../wire/versions.js';
import { formatLevelOf, formationOf, storeOf, type Standing } from './standing.js';

/** The state hash of a node that has no state yet. */
const noHash = '0'.repeat(fieldLimits.hashDigits);

/** What does not change while a process runs. */
export interface ProcessFacts {
  readonly nodeId: NodeId;
  readonly software: Software;
  readonly version: string;
  readonly pid: number;
  /** Warnings from outside the node, such as an expiring certificate; empty if there are none. */
  readonly trouble: () => string;
}

export function statusOf(facts: ProcessFacts, standing: Standing): NodeStatus {
  const { nodeId, software, version, pid } = facts;
  const opened = storeOf(standing);
  const stateMachine = opened?.stateMachine;
  const appliedIndex = stateMachine?.appliedIndex ?? 0;
  return {
    clusterId: formationOf(standing)?.clusterId ?? '',
    nodeId,
    ...consensusOf(standing),
    appliedIndex,
    revision: stateMachine?.revision ?? 0,
    stateHash: stateMachine?.stateHash ?? noHash,
    stateHashIndex: appliedIndex,
    stateHashes: stateMachine?.stateHashes(fieldLimits.stateHashesMax) ?? [],
    version,
    pid,
    dbBytes: opened?.store.bytesOnDisk() ?? 0,
    formatLevel: levelIn(standing),
    formatLevelMax: software.formatLevelMax,
    protocolMax: ownVersions.protocolMax,
    difference: differenceIn(standing),
    trouble: troubleIn(facts, standing),
    logBytes: standing.kind === 'running' ? standing.wal.logBytes : 0,
  };
}

function troubleIn({ trouble }: ProcessFacts, standing: Standing): string {
  const own = standing.kind === 'running' ? standing.replica.vigil.trouble : '';
  const all = [own, trouble()].filter((words) => words !== '');
  return all.join('; ').slice(0, fieldLimits.messageLengthMax);
}

function differenceIn(standing: Standing): string | undefined {
  const difference = standing.kind === 'running' ? standing.replica.hashDifference : undefined;
  if (difference === undefined) return undefined;
  const list = difference.hashes.map(([node, hash]) => `${node} ${hash}`).join(', ');
  return `state hashes differ after entry ${difference.index}: ${list}`.slice(
    0,
    fieldLimits.messageLengthMax,
  );
}

function levelIn(standing: Standing): number {
  return standing.kind === 'recovering' || standing.kind === 'running' ? formatLevelOf(standing) : 0;
}

function consensusOf(
  standing: Standing,
): Pick<NodeStatus, 'role' | 'state' | 'leaderId' | 'term' | 'commitIndex'> {
  const none = { leaderId: undefined, term: 0, commitIndex: 0 };
  switch (standing.kind) {
    case 'opening':
    case 'forming':
      return { role: 'forming', state: 'forming', ...none };
    case 'recovering':
      return { role: 'recovering', state: 'recovering', ...none };
    case 'running': {
      const { role, isCatchingUp, leaderId, currentTerm: term, commitIndex } = standing.replica.raft;
      return { role, state: isCatchingUp ? 'catchingUp' : 'running', leaderId, term, commitIndex };
    }
    default:
      return assertNever(standing);
  }
}
