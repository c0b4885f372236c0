// Limits the disk corruption in a simulated run to what the cluster can survive. One fixed minority of
// machines is corrupted per run. Every committed entry is on a majority, so it keeps at least one clean copy.
// A single-node cluster only crashes, since it has no peer to repair from. ../README.md lists the guarantees
// for each kind of run.

import { KvorumError } from '../../base/errors.js';
import type { Prng } from '../../base/prng.js';
import { findFaultRule, type DiskDamage } from './fault-rules.js';
import type { CorruptionKind, Fault } from './faults.js';

/** The corruption kinds that generated plans may use: those for which kvorum guarantees an outcome. */
export const enabledCorruptionKinds: readonly CorruptionKind[] = [
  'bitFlip',
  'misdirected',
  'storeOpen',
  'storeValue',
  'otherState',
  'wipe',
];

/** The maximum number of machines that one run may corrupt. */
export function corruptedNodesMax(nodes: number): number {
  return Math.floor((nodes - 1) / 2);
}

/** Picks the machines that may be corrupted: at most a minority, ascending. */
export function pickCorruptibleNodes(random: Prng, nodes: number): number[] {
  const count = random.integer(Math.min(1, corruptedNodesMax(nodes)), corruptedNodesMax(nodes));
  const victims = new Set<number>();
  while (victims.size < count) victims.add(random.integer(0, nodes - 1));
  return [...victims].sort((a, b) => a - b);
}

/** The machines that the faults corrupt, ascending. */
export function corruptedNodes(faults: readonly Fault[]): number[] {
  return affectedNodes(faults, (harm) => harm === 'recovers' || harm === 'stops');
}

/** The machines that lose their identity and stay down for the rest of the run. */
export function wipedNodes(faults: readonly Fault[]): number[] {
  return affectedNodes(faults, (harm) => harm === 'stops');
}

function affectedNodes(faults: readonly Fault[], matches: (harm: DiskDamage) => boolean): number[] {
  const nodes = faults.flatMap((fault) =>
    'node' in fault && matches(findFaultRule(fault).diskDamage(fault)) ? [fault.node] : [],
  );
  return [...new Set(nodes)].sort((a, b) => a - b);
}

/** Throws INVALID_ARGUMENT if the faults corrupt more than the cluster can survive. */
export function checkCorruptionLimits(nodes: number, faults: readonly Fault[]): void {
  const corrupted = corruptedNodes(faults);
  const max = corruptedNodesMax(nodes);
  if (corrupted.length > max) {
    const message = `the plan corrupts ${corrupted.length} of ${nodes} machines, but the cluster survives at most ${max}; corrupt fewer or add machines`;
    throw new KvorumError('INVALID_ARGUMENT', message);
  }
  // A repair needs a response from every other member, and a wiped member never responds.
  const wiped = wipedNodes(faults);
  if (wiped.length > 0 && wiped.length < corrupted.length) {
    const message =
      'the plan wipes one machine and corrupts another, which could then never be repaired; remove one of the two faults';
    throw new KvorumError('INVALID_ARGUMENT', message);
  }
}
