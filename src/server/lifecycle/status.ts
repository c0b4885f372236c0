// Builds a node's local status from its lifecycle state, for `kvorum status` and tests. It needs no quorum.

import { assertNever } from '../../base/assert.js';
import type { NodeId } from '../../base/env.js';
import type { FormatSupport } from '../../kv/format-level.js';
import type { LocalStatus, NodeStatus } from '../../wire/clients/status.js';
import { warningsMax, type NodeWarning } from '../../wire/clients/warnings.js';
import { fieldLimits } from '../../wire/limits.js';
import { localVersions } from '../../wire/versions.js';
import { tableUsageWarnings } from '../resources/table-usage.js';
import { toWarnings } from '../warnings.js';
import { findFormatLevel, findBootstrapRecord, findOpenStore, type LifecycleState } from './state.js';

/** The state hash of a node that has no state yet. */
const emptyStateHash = '0'.repeat(fieldLimits.hashDigits);

/** The status fields that come from the process rather than from the lifecycle state. */
export interface ProcessInfo {
  readonly nodeId: NodeId;
  /** The formats that this build supports. */
  readonly formatSupport: FormatSupport;
  readonly version: string;
  readonly pid: number;
  /** Warnings from outside the node, such as an expiring certificate. */
  readonly warnings: () => readonly NodeWarning[];
  /** Describes another cluster at a member's address, if there is one. */
  readonly otherClusterWarning?: (() => string | undefined) | undefined;
}

export function buildStatus(info: ProcessInfo, state: LifecycleState, wallMs: number): LocalStatus {
  const { nodeId, formatSupport, version, pid } = info;
  const opened = findOpenStore(state);
  const stateMachine = opened?.stateMachine;
  const appliedIndex = stateMachine?.appliedIndex ?? 0;
  const warnings = collectWarnings(
    info,
    state,
    stateMachine === undefined ? [] : tableUsageWarnings(stateMachine, wallMs),
  );
  return {
    clusterId: findBootstrapRecord(state)?.clusterId ?? '',
    nodeId,
    ...raftStatusFields(state),
    appliedIndex,
    revision: stateMachine?.revision ?? 0,
    stateHash: stateMachine?.stateHash ?? emptyStateHash,
    stateHashIndex: appliedIndex,
    stateHashes: stateMachine?.stateHashes(fieldLimits.stateHashesMax) ?? [],
    version,
    pid,
    dbBytes: opened?.store.bytesOnDisk() ?? 0,
    formatLevel: statusFormatLevel(state),
    formatLevelMax: formatSupport.formatLevelMax,
    protocolMax: localVersions.protocolMax,
    difference: describeHashDifference(state) ?? info.otherClusterWarning?.()?.slice(0, fieldLimits.messageLengthMax),
    trouble: truncate(warnings.map(({ message }) => message).join('; ')),
    warnings: warnings.slice(0, warningsMax).map(({ kind, message }) => ({ kind, message: truncate(message) })),
    logBytes: state.kind === 'running' ? state.wal.logBytes : 0,
  };
}

function collectWarnings(info: ProcessInfo, state: LifecycleState, tableWarnings: readonly string[]): NodeWarning[] {
  const replica = state.kind === 'running' ? state.replica : undefined;
  return [
    ...(replica?.healthMonitor.warnings ?? []),
    ...(replica?.availability.warnings ?? []),
    ...toWarnings('historyBacklog', ...(replica?.space.backlogWarnings ?? [])),
    ...info.warnings(),
    ...toWarnings('historyOnLowDisk', ...(replica?.space.historyWarnings ?? [])),
    ...toWarnings('tableLimit', ...tableWarnings),
  ];
}

function truncate(text: string): string {
  return text.slice(0, fieldLimits.messageLengthMax);
}

function describeHashDifference(state: LifecycleState): string | undefined {
  const difference = state.kind === 'running' ? state.replica.hashDifference : undefined;
  if (difference === undefined) return undefined;
  const list = difference.hashes.map(([node, hash]) => `${node} ${hash}`).join(', ');
  return truncate(`state hashes differ after entry ${difference.index}: ${list}`);
}

function statusFormatLevel(state: LifecycleState): number {
  return state.kind === 'recovering' || state.kind === 'running' ? findFormatLevel(state) : 0;
}

function raftStatusFields(
  state: LifecycleState,
): Pick<NodeStatus, 'role' | 'state' | 'leaderId' | 'term' | 'commitIndex'> {
  const none = { leaderId: undefined, term: 0, commitIndex: 0 };
  switch (state.kind) {
    case 'opening':
    case 'forming':
      return { role: 'forming', state: 'forming', ...none };
    case 'recovering':
      return { role: 'recovering', state: 'recovering', ...none };
    case 'running': {
      const { role, isCatchingUp, leaderId, currentTerm: term, commitIndex } = state.replica.raft;
      return { role, state: isCatchingUp ? 'catchingUp' : 'running', leaderId, term, commitIndex };
    }
    default:
      return assertNever(state);
  }
}
