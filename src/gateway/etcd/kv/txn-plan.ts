// Validates an etcd transaction and derives what goes into the Raft log: its compares, its writes and, for
// each range at a past revision, a `readable` step that checks that the revision can be read. The ranges
// themselves are read from history afterwards.

import { assertNever } from '../../../base/assert.js';
import { findTransactionLimitError } from '../../../client/internal.js';
import type { KeySpan, PutOperation, TransactionOperation, TransactionStep } from '../../../kv/commands.js';
import { findDuplicateWrite } from '../../../kv/operations/transactions/duplicate-writes.js';
import type { EtcdContext } from '../context.js';
import { etcdErrors } from '../errors.js';
import type { Message } from '../proto/schema.js';
import { parseCompare, type KeyCompare } from './compare.js';
import { parseSpan } from './keys.js';
import { checkRange, type RangeRequest } from './range.js';
import { toDeleteOperation, toPutOperation } from './writes.js';

export interface TxnPlan {
  readonly kind: 'txn';
  readonly compare: readonly KeyCompare[];
  readonly success: readonly PlannedStep[];
  readonly failure: readonly PlannedStep[];
}

export type LeafStep =
  | { readonly kind: 'range'; readonly request: RangeRequest }
  | { readonly kind: 'put'; readonly operation: PutOperation; readonly wantsPrevious: boolean }
  | { readonly kind: 'delete'; readonly span: KeySpan | undefined; readonly wantsPrevious: boolean };

export type PlannedStep = LeafStep | TxnPlan;

/**
 * Enforces the operation limit as etcd does: the longest of the three lists counts, and a nested transaction
 * may use only what its parent has left of the limit.
 */
export function planTxn(
  context: EtcdContext,
  request: Message<'TxnRequest'>,
  operationsMax = context.settings.txnOpsMax,
): TxnPlan {
  const operations = Math.max(request.compare.length, request.success.length, request.failure.length);
  if (operations > operationsMax) throw etcdErrors.tooManyOperations;
  const plan = (op: Message<'RequestOp'>): PlannedStep => planStep(context, op, operationsMax - operations);
  const compare = request.compare.flatMap((one) => parseCompare(one) ?? []);
  return { kind: 'txn', compare, success: request.success.map(plan), failure: request.failure.map(plan) };
}

function planStep(context: EtcdContext, op: Message<'RequestOp'>, operationsMax: number): PlannedStep {
  const { request_range: range, request_put: put, request_delete_range: deletion, request_txn: txn } = op;
  if (range !== undefined) {
    checkRange(range);
    return { kind: 'range', request: range };
  }
  if (put !== undefined) return { kind: 'put', operation: toPutOperation(context, put), wantsPrevious: put.prev_kv };
  if (txn !== undefined) return planTxn(context, txn, operationsMax);
  if (deletion === undefined) throw etcdErrors.keyNotFound;
  if (deletion.key === '') throw etcdErrors.emptyKey;
  return { kind: 'delete', span: parseSpan(deletion.key, deletion.range_end), wantsPrevious: deletion.prev_kv };
}

/** The steps of all branches. */
export function allLeaves({ success, failure }: TxnPlan): LeafStep[] {
  return [...success, ...failure].flatMap((step) => (step.kind === 'txn' ? allLeaves(step) : step));
}

/** Throws if the transaction exceeds kvorum's limits, or writes a key twice on any path. */
export function toValidationOperation(plan: TxnPlan): TransactionOperation {
  const operation = toTransaction(plan);
  const overLimit = findTransactionLimitError(operation);
  if (overLimit !== undefined)
    throw 'bytes' in overLimit.details ? etcdErrors.requestTooLarge : etcdErrors.tooManyOperations;
  if (findDuplicateWrite(operation) !== undefined) throw etcdErrors.duplicateKey;
  return operation;
}

function toTransaction({ compare, success, failure }: TxnPlan): TransactionOperation {
  return {
    kind: 'transaction',
    compare,
    success: success.flatMap(toTransactionSteps),
    failure: failure.flatMap(toTransactionSteps),
  };
}

function toTransactionSteps(step: PlannedStep): TransactionStep[] {
  switch (step.kind) {
    case 'range': {
      // Every replica must reject the whole transaction if this revision cannot be read (etcd#18667).
      const revision = Math.min(step.request.revision, Number.MAX_SAFE_INTEGER);
      return revision > 0 ? [{ kind: 'readable', revision }] : [];
    }
    case 'put':
      return [step.operation];
    case 'delete':
      return step.span === undefined ? [] : [toDeleteOperation(step.span)];
    case 'txn':
      return [toTransaction(step)];
    default:
      return assertNever(step);
  }
}
