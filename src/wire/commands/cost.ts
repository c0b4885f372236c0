// What a write costs the cluster, and how the write schedulers treat it. The unit of cost is one replicated
// byte. Costs affect only the order of writes, so nodes and clients need not agree on them.

import type { ClientOperation, TransactionStep } from '../../kv/commands.js';

/** The CPU time of one operation, apart from its bytes. */
export const operationCost = 512;
/** The number of keys in a range is unknown until the write is applied. */
export const rangeCost = 32 * operationCost;
const renewedLeaseCost = 16;

export function isLeaseOperation(kind: ClientOperation['kind'] | undefined): boolean {
  return kind === 'grantLease' || kind === 'keepLeases';
}

/**
 * Whether a write may be refused because it would finish after its deadline. These are useful even then: a session's
 * first write opens the session for all later ones, and the others keep or free what the cluster holds for a client.
 * `sequence` is 0 until the client sends the write.
 */
export function mayShed(kind: ClientOperation['kind'] | undefined, sequence: number): boolean {
  // While a refused grant waited for its retry, the puts on its lease would overtake it.
  if (kind === 'grantLease') return sequence === 0;
  return sequence !== 1 && kind !== 'keepLeases' && kind !== 'revokeLease' && kind !== 'closeSession';
}

export function writeCost(operation: ClientOperation, sizeBytes: number): number {
  if (operation.kind === 'keepLeases') return sizeBytes + operationCost + renewedLeaseCost * operation.leaseIds.length;
  return sizeBytes + executionCost(operation);
}

function executionCost(step: ClientOperation | TransactionStep): number {
  if (step.kind === 'deleteRange') return rangeCost;
  if (step.kind !== 'transaction') return operationCost;
  return operationCost * (1 + step.compare.length) + Math.max(branchCost(step.success), branchCost(step.failure));
}

function branchCost(steps: readonly TransactionStep[]): number {
  return steps.reduce((cost, step) => cost + executionCost(step), 0);
}
