// Read-only inspection of a test cluster: node status, replica comparison and the error for violations.

import { KvorumError } from '../../base/errors.js';
import type { Violation } from '../../sim/checkers/violations.js';
import type { Machine } from '../../sim/world/machine/machine.js';
import type { World } from '../../sim/run/world.js';
import type { NodeView } from './types.js';

const traceLinesShown = 30;

export function toNodeView({ name: id, process, node, incarnation: starts }: Machine): NodeView {
  const raft = node?.raft;
  if (process === undefined || node === undefined) return { id, state: 'down', starts };
  const state = process.state === 'paused' ? 'paused' : 'running';
  const { stateMachine } = node;
  if (raft === undefined || stateMachine === undefined) return { id, state, starts };
  const { leaderId } = raft;
  return {
    id,
    state,
    starts,
    role: raft.role,
    term: raft.currentTerm,
    lastIndex: raft.lastIndex,
    commitIndex: raft.commitIndex,
    appliedIndex: stateMachine.appliedIndex,
    revision: stateMachine.revision,
    stateHash: stateMachine.stateHash,
    ...(leaderId === undefined ? {} : { leader: leaderId }),
  };
}

/**
 * Compares every pair of running nodes at the highest index that both have applied, and reports the first
 * pair that differs. "If a server has applied a log entry at a given index to its state machine, no other
 * server will ever apply a different log entry for the same index" (§5.4.3).
 */
export function compareReplicas({ machines, violations }: World): void {
  const replicas = machines.flatMap(({ name, node }) =>
    node?.raft === undefined || node.stateMachine === undefined ? [] : [{ name, state: node.stateMachine }],
  );
  for (const [i, { name, state }] of replicas.entries()) {
    for (const other of replicas.slice(i + 1)) {
      const index = Math.min(state.appliedIndex, other.state.appliedIndex);
      const [hash, otherHash] = [state.stateHashAt(index), other.state.stateHashAt(index)];
      const isComparable = hash !== undefined && otherHash !== undefined;
      const isSameContent =
        state.appliedIndex !== other.state.appliedIndex || state.contentHash === other.state.contentHash;
      if ((!isComparable || hash === otherHash) && isSameContent) continue;
      const message = `${name} and ${other.name} have different states at index ${index}`;
      violations.add('stateMachineSafety', 'cluster', message);
      return;
    }
  }
}

/** Builds the error that reports `violations`, which must not be empty. */
export function violationError(
  violations: readonly Violation[],
  repeatOptions: string,
  trace: readonly string[],
): KvorumError {
  const [first] = violations;
  const others = violations.length > 1 ? ` (and ${violations.length - 1} more)` : '';
  const message = `kvorum violated ${first?.id} on ${first?.where}, with ${repeatOptions}: ${first?.message}${others}. This is a bug in kvorum; please report it with the test and this trace:\n${trace.slice(-traceLinesShown).join('\n')}`;
  return new KvorumError('INTERNAL', message, { details: { violations } });
}
