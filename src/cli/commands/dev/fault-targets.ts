// Chooses the nodes that a fault of `kvorum fault` applies to. No side effects.

import type { Fault } from '../../../gateway/console/local-server.js';
import { UsageError } from '../../terminal/exit-codes.js';
import type { DevState, NodeStateSample } from './dev-faults.js';

/**
 * Resolves a node's name or `leader`. Without a name, it returns the nodes whose fault `restart` or `heal` would
 * undo. Returns `undefined` while there is no leader to choose.
 */
export function chooseTargets(fault: Fault, name: string | undefined, state: DevState): string[] | undefined {
  const isAffected = ({ role, isPartitioned }: NodeStateSample): boolean =>
    fault === 'restart' ? role === 'stopped' : fault === 'heal' && isPartitioned;
  const affected = state.nodes.filter(isAffected).map(({ node }) => node);
  if (name === undefined) return affected;
  if (name !== 'leader') {
    const names = state.nodes.map(({ node }) => node);
    if (names.includes(name)) return [name];
    throw new UsageError(`there is no node ${JSON.stringify(name)}: give one of ${names.join(', ')} or leader`);
  }
  // `restart leader` undoes `kill leader`, and `heal leader` undoes `partition leader`, although another node
  // leads by then.
  const former = affected.filter(
    (node) => state.timeline.findLast((sample) => sample.node === node && !isAffected(sample))?.role === 'leader',
  );
  if (former.length > 0 || fault === 'heal') return former;
  // A leader that was just partitioned still calls itself the leader.
  const reachable = state.nodes.filter(({ role, isPartitioned }) => role !== 'stopped' && !isPartitioned);
  const term = Math.max(...reachable.map((sample) => sample.term));
  const leader = reachable.find((sample) => sample.role === 'leader' && sample.term === term);
  return leader && [leader.node];
}
