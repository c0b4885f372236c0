// A black-box linearizability checker. It looks for an order of all operations, each between its call and its
// return, that explains every response.
//
// The model is a register per key with get, put, delete and compare-and-set, initially absent. Keys are
// checked separately, because linearizability is compositional (M. Herlihy, J. Wing, 1990); keys deleted
// together are also checked together. Revisions and versions are ignored, so any store can be checked. Pure
// and deterministic.

import { appendTo } from '../../../base/collections.js';
import { KvorumError } from '../../../base/errors.js';
import { compareTimes, type HistoryOperation } from '../../history/file.js';
import { explainViolation } from '../search/explanation.js';
import { searchLinearization } from '../search/linearization-search.js';
import { type KeyWithPinnedDelete, keysPerCandidateDeleteTime, isMultiKeyDelete } from './multi-key-deletes.js';
import { absentValueId, noValueId, pruneRegister, type Register, buildRegister } from './register-model.js';
import { SearchBudget, type SearchLimits } from '../search/search-budget.js';
import { findSmallestViolation } from '../search/smallest-violation.js';

export type { SearchLimits } from '../search/search-budget.js';

/** The result of `checkLinearizability`: linearizable, a violation, or undecided. */
export type LinearizabilityResult =
  | { readonly result: 'linearizable' }
  | {
      readonly result: 'violation';
      readonly key: string;
      /** A small non-linearizable subset, sorted by call time. No omitted operation can explain it. */
      readonly smallest: readonly HistoryOperation[];
      /** A human-readable description of the violation. */
      readonly explanation: string;
    }
  /** The search reached a limit, or a transaction touches the key. */
  | { readonly result: 'undecided'; readonly key: string; readonly reason: string };

/**
 * Checks whether a history is linearizable. The limits apply to all keys together. An `unknown` operation may
 * take effect at any time after its call, even after its return, or never. A violation on any key takes
 * precedence over an undecided key. Throws INVALID_ARGUMENT for limits below 1, or for `budgetMs` without
 * `nowMs`.
 *
 * @example
 * ```ts
 * import { readFileSync } from 'node:fs';
 * import { checkLinearizability, parseHistory } from 'kvorum/testing';
 *
 * const history = parseHistory(readFileSync('history.jsonl', 'utf8'));
 * const check = checkLinearizability(history);
 * if (check.result === 'violation') console.log(check.explanation);
 * ```
 */
export function checkLinearizability(
  operations: readonly HistoryOperation[],
  limits: SearchLimits = {},
): LinearizabilityResult {
  checkLimits(limits);
  const budget = new SearchBudget(limits);
  const ofKeys = groupByKey(operations);
  let undecided: LinearizabilityResult | undefined;
  for (const [key, ofKey] of ofKeys) {
    const result = checkKey(key, ofKey, budget, limits);
    if (result.result === 'violation') return result;
    if (result.result === 'undecided') undecided ??= result;
  }
  if (undecided !== undefined) return undecided;
  for (const operation of operations.filter(isMultiKeyDelete)) {
    const result = checkMultiKeyDelete(operation, ofKeys, budget, limits);
    if (result.result !== 'linearizable') return result;
  }
  return { result: 'linearizable' };
}

/** Checks that a multi-key delete can have been atomic. Each key is already linearizable alone. */
function checkMultiKeyDelete(
  deletion: HistoryOperation,
  ofKeys: ReadonlyMap<string, readonly HistoryOperation[]>,
  budget: SearchBudget,
  limits: SearchLimits,
): LinearizabilityResult {
  const key = deletion.k;
  const refuted: KeyWithPinnedDelete[] = [];
  for (const keys of keysPerCandidateDeleteTime(deletion, ofKeys)) {
    const wrong = keys.find(({ operations }) => {
      budget.refundAllConfigurations();
      return checkRegister(buildRegister(operations), budget).kind !== 'linearizable';
    });
    if (wrong === undefined) return { result: 'linearizable' };
    if (budget.exhaustionReason !== undefined) return { result: 'undecided', key, reason: budget.exhaustionReason };
    refuted.push(wrong);
  }
  // For each candidate instant of the delete, some key has a counterexample. Together these counterexamples
  // show that no instant fits.
  const proofs = refuted.map((one) => checkKey(one.key, one.operations, new SearchBudget(limits), limits));
  const proof = new Set(proofs.flatMap((one) => (one.result === 'violation' ? one.smallest : [])));
  const smallest = [...new Set([...ofKeys.values()].flat())]
    .filter((one) => one === deletion || proof.has(one))
    .sort(compareTimes);
  const explanation = 'each key is linearizable alone, but the delete cannot have removed all of them at one instant';
  return { result: 'violation', key, smallest, explanation };
}

function checkKey(
  key: string,
  operations: readonly HistoryOperation[],
  budget: SearchBudget,
  limits: SearchLimits,
): LinearizabilityResult {
  if (operations.some(({ op }) => op === 'txn')) {
    const reason = 'a transaction touches it, and transactions cannot be checked key by key';
    return { result: 'undecided', key, reason };
  }
  const divergence = operations.find(isSpuriousCasFailure);
  if (divergence !== undefined) {
    const explanation = `cas by ${divergence.c} failed although the key had the expected value`;
    return { result: 'violation', key, smallest: [divergence], explanation };
  }
  const register = buildRegister(operations);
  budget.refundAllConfigurations();
  const found = checkRegister(register, budget);
  if (found.kind === 'linearizable') return { result: 'linearizable' };
  if (found.kind === 'undecided') return { result: 'undecided', key, reason: found.reason };
  // Minimization gets its own budget. Running out only leaves the counterexample longer.
  const evidence = findSmallestViolation(found.register, found.untilNs, new SearchBudget(limits));
  const smallest = evidence.map(({ source }) => source);
  return { result: 'violation', key, smallest, explanation: explainViolation(evidence, register.operations) };
}

type KeyVerdict =
  | { readonly kind: 'linearizable' }
  | {
      readonly kind: 'violation';
      readonly register: Register;
      readonly untilNs: number;
    }
  | { readonly kind: 'undecided'; readonly reason: string };

/**
 * Runs the search, unless an operation read a value that was never written. The search would find that case
 * only after trying every earlier order.
 */
function checkRegister(register: Register, budget: SearchBudget): KeyVerdict {
  const written = new Set(register.operations.map(({ writtenValue }) => writtenValue))
    .add(absentValueId)
    .add(noValueId);
  const neverWritten = register.operations.find(
    ({ expectedValue, isOptional }) => !isOptional && !written.has(expectedValue),
  );
  if (neverWritten !== undefined) {
    const operation = { ...neverWritten, writtenValue: noValueId };
    return { kind: 'violation', register: { ...register, operations: [operation] }, untilNs: operation.returnNs };
  }
  const result = searchLinearization(pruneRegister(register), budget);
  return result.kind === 'violation' ? { ...result, register } : result;
}

/** Whether a cas failed although it found the expected value. */
function isSpuriousCasFailure({ op, exp, out }: HistoryOperation): boolean {
  return op === 'cas' && out.st === 'fail' && out.v !== undefined && out.v === exp;
}

/** Groups operations by key, in order of first use. */
function groupByKey(operations: readonly HistoryOperation[]): Map<string, HistoryOperation[]> {
  const keys = new Map<string, HistoryOperation[]>();
  for (const operation of operations) {
    // A failed transaction touches no key.
    if (operation.op === 'txn' && operation.out.st === 'fail') continue;
    for (const key of operation.keys ?? [operation.k]) appendTo(keys, key, operation);
  }
  return keys;
}

function checkLimits({ stepsMax, configurationsMax, budgetMs, nowMs }: SearchLimits): void {
  for (const [name, value] of Object.entries({ stepsMax, configurationsMax, budgetMs })) {
    if (value !== undefined && !(value >= 1)) {
      throw new KvorumError('INVALID_ARGUMENT', `${name} is ${value}; it must be at least 1`);
    }
  }
  if (budgetMs !== undefined && nowMs === undefined) {
    throw new KvorumError('INVALID_ARGUMENT', 'budgetMs needs a clock: pass nowMs, or stepsMax instead');
  }
}
