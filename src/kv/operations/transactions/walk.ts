// Traverses the tree of a transaction: either all branches, or only those taken.

import { assertNever } from '../../../base/assert.js';
import type { ByteString } from '../../../base/bytes.js';
import type { KeySpan, TransactionOperation, TransactionStep } from '../../commands.js';
import type { TouchedKeyVisitor } from '../rule.js';
import { prefixSpan } from './sequential-keys.js';

/** A step that is not a nested transaction. */
export type LeafStep = Exclude<TransactionStep, TransactionOperation>;

export function isSpan(of: ByteString | KeySpan): of is KeySpan {
  return typeof of !== 'string';
}

export function isInSpan(key: ByteString, { start, end }: KeySpan): boolean {
  return key >= start && (end === undefined || key < end);
}

/** Yields the plain steps of both branches, including those of nested transactions. */
export function* allSteps({ success, failure }: TransactionOperation): Generator<LeafStep> {
  for (const step of [...success, ...failure]) {
    if (step.kind === 'transaction') yield* allSteps(step);
    else yield step;
  }
}

/** The steps that were executed, in order. `path` comes from the transaction's result. */
export function executedSteps(operation: TransactionOperation, path: ByteString): LeafStep[] {
  const steps: LeafStep[] = [];
  let reached = 0;
  const follow = ({ success, failure }: TransactionOperation): void => {
    for (const step of path.charCodeAt(reached++) === 1 ? success : failure) {
      if (step.kind === 'transaction') follow(step);
      else steps.push(step);
    }
  };
  follow(operation);
  return steps;
}

/** Visits every key and range that the transaction may read or write. */
export function visitTransaction(
  { compare, success, failure }: TransactionOperation,
  visitor: TouchedKeyVisitor,
): void {
  for (const { of } of compare) {
    if (isSpan(of)) visitor.visitRange('read', of.start, of.end);
    else visitor.visitKey('read', of);
  }
  for (const step of [...success, ...failure]) visitStep(step, visitor);
}

/** Visits the single keys whose current value the transaction may read while it is planned. */
export function visitValueReads(
  { compare, success, failure }: TransactionOperation,
  visit: (key: ByteString) => void,
): void {
  for (const { kind, of } of compare) if (kind === 'value' && !isSpan(of)) visit(of);
  for (const step of [...success, ...failure]) {
    switch (step.kind) {
      case 'transaction':
        visitValueReads(step, visit);
        break;
      case 'mutate':
        visit(step.key);
        break;
      case 'put':
        if (step.keepValue === true) visit(step.key);
        break;
      case 'putStamped':
      case 'delete':
      case 'deleteRange':
      case 'get':
      case 'range':
      case 'readable':
        break;
      default:
        assertNever(step);
    }
  }
}

function visitStep(step: TransactionStep, visitor: TouchedKeyVisitor): void {
  switch (step.kind) {
    case 'put':
    case 'delete':
    case 'mutate':
      visitor.visitKey('write', step.key);
      return;
    case 'putStamped': {
      const { start, end } = prefixSpan(step.prefix);
      visitor.visitRange('write', start, end);
      return;
    }
    case 'deleteRange':
      visitor.visitRange('write', step.start, step.end);
      return;
    case 'get':
      visitor.visitKey('read', step.key);
      return;
    case 'range':
      visitor.visitRange('read', step.start, step.end);
      return;
    case 'readable':
      return;
    case 'transaction':
      visitTransaction(step, visitor);
      return;
    default:
      assertNever(step);
  }
}
