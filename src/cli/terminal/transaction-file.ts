// Parses a transaction file in YAML, which includes JSON. Syntax errors and invalid transactions are reported
// with their line and column, before anything is sent.

import { KvorumError, type Transaction } from '../../client/index.js';
import { toTransactionOperation } from '../../client/transactions/operations.js';
import { preserveScalarText } from './transaction-yaml.js';
import { findOffset, parseYamlFile, toPlainValue, type YamlPath } from './yaml-file.js';

const branchNames = ['compare', 'success', 'failure'];

/** `name` is the file name for error messages. Binary data is written as `!!binary` with base64. */
export function parseTransaction(bytes: Uint8Array, name: string): Transaction {
  const file = parseYamlFile(bytes, name);
  const { document, reject } = file;
  preserveScalarText(document, reject);
  const given = toPlainValue(file) as Transaction;
  const error = findTransactionError(given);
  if (error === undefined) return given;
  const path = findInvalidPath(given, []);
  return reject(findOffset(document, path), error.message);
}

function findTransactionError(given: unknown): KvorumError | undefined {
  try {
    toTransactionOperation(given as Transaction);
    return undefined;
  } catch (error) {
    if (KvorumError.is(error)) return error;
    throw error;
  }
}

/** The path of the smallest part of a transaction that is invalid on its own. */
function findInvalidPath(given: unknown, path: YamlPath): YamlPath {
  if (typeof given !== 'object' || given === null) return path;
  const unknownField = Object.keys(given).find((name) => !branchNames.includes(name));
  if (unknownField !== undefined) return [...path, unknownField];
  for (const branch of branchNames) {
    const steps = (given as Record<string, unknown>)[branch];
    if (!Array.isArray(steps)) continue;
    for (const [at, step] of steps.entries()) {
      if (findTransactionError({ [branch]: [step] }) === undefined) continue;
      const inner = (step as { readonly transaction?: unknown } | null)?.transaction;
      const here = [...path, branch, at];
      return inner === undefined ? here : findInvalidPath(inner, [...here, 'transaction']);
    }
  }
  return path;
}
