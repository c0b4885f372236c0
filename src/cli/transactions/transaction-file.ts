// Parses a transaction file in JSON or YAML. Syntax errors and invalid transactions are reported with their line, before
// anything is sent.

import { KvorumError, type Transaction } from '../../client/index.js';
import { toTransactionOperation } from '../../client/transactions/operations.js';
import { FileError } from '../import/entries.js';
import { parseJsonTree } from '../import/json.js';
import type { DocumentTree } from '../import/tree.js';
import { UsageError } from '../terminal/exit-codes.js';
import { findLineNumber, toTransactionValue } from './transaction-json.js';
import { preserveScalarText } from '../terminal/transaction-yaml.js';
import { decodeYamlText, findOffset, parseYamlFile, toPlainValue, type YamlPath } from '../terminal/yaml-file.js';

const branchNames = ['compare', 'success', 'failure'];

/** `name` is the file name for error messages. In YAML, binary data is written as `!!binary` with base64. */
export function parseTransaction(bytes: Uint8Array, name: string): Transaction {
  const text = decodeYamlText(bytes, name);
  try {
    if (/^\s*```/.test(text)) throw new FileError(1, 'remove the Markdown code fence (```) around the transaction');
    const tree = tryParseJson(text, name);
    if (tree === undefined) return parseYamlTransaction(bytes, name);
    const given = toTransactionValue(tree);
    const error = findTransactionError(given);
    if (error === undefined) return given as Transaction;
    throw new FileError(findLineNumber(tree, findInvalidPath(given, [])), error.message);
  } catch (error) {
    throw error instanceof FileError ? new UsageError(`${name}, line ${error.lineNumber}: ${error.message}`) : error;
  }
}

/** Returns `undefined` for YAML. YAML also accepts most JSON, but would read a comment as part of the value before it. */
function tryParseJson(text: string, name: string): DocumentTree | undefined {
  try {
    return parseJsonTree(text);
  } catch (error) {
    if (!(error instanceof FileError) || /\.jsonc?$/i.test(name) || /^\s*\/[/*]/.test(text)) throw error;
    return undefined;
  }
}

function parseYamlTransaction(bytes: Uint8Array, name: string): Transaction {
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
