// Lets time pass for the TTL leases of a test cluster, while ordinary leases and sessions keep their time left.

import type { World } from '../../sim/run/world.js';
import type { Machine } from '../../sim/world/machine/machine.js';
import type { WaitUntil } from './members.js';

export interface TtlAgingContext {
  readonly world: World;
  readonly waitUntil: WaitUntil;
  findLeader(): Machine | undefined;
  /** Called when the entry is in the leader's log. Leases that are granted after that do not age. */
  onProposed(): void;
}

interface ProposedEntry {
  readonly index: number;
  readonly term: number;
}

/** Resolves once a node has applied the entry. It is proposed again only if a leader change has certainly dropped it. */
export async function ageTtlLeases(context: TtlAgingContext, byMs: number): Promise<void> {
  let entry: ProposedEntry | undefined;
  await context.waitUntil(() => {
    const outcome = entry === undefined ? 'absent' : findOutcome(context.world, entry);
    if (outcome === 'absent') entry = propose(context, byMs);
    return outcome === 'applied';
  });
}

/** One entry expires a limited number of keys, so more may be due after `ageTtlLeases`. */
export function hasExpiredDueLeases(leader: Machine | undefined): boolean {
  const state = leader?.node?.stateMachine;
  return state !== undefined && (state.nextLeaseDeadlineMs(state.clusterTimeMs) ?? Infinity) > state.clusterTimeMs;
}

export function hasTtlLeases(leader: Machine | undefined): boolean {
  return (leader?.node?.stateMachine?.leaseCount('ttl') ?? 0) > 0;
}

function propose(context: TtlAgingContext, byMs: number): ProposedEntry | undefined {
  const node = context.findLeader()?.node;
  const term = node?.raft?.currentTerm;
  const index = node?.proposeTtlAging(byMs);
  if (term === undefined || index === undefined) return undefined;
  context.onProposed();
  return { index, term };
}

function findOutcome({ machines }: World, { index, term }: ProposedEntry): 'applied' | 'absent' | 'pending' {
  for (const { node } of machines) {
    const state = node?.stateMachine;
    if (state === undefined || (state.appliedIndex < index && state.appliedTerm <= term)) continue;
    return node?.raft?.termAt(index) === term ? 'applied' : 'absent';
  }
  return 'pending';
}
