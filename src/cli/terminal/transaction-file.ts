// Parses a transaction file in YAML, which includes JSON. Syntax errors and invalid transactions are reported
// with their line and column, before anything is sent.

import { isNode, LineCounter, parseDocument, type Document, type ErrorCode } from 'yaml';
import { decodeFileText } from '../../base/text.js';
import { KvorumError, type Transaction } from '../../client/index.js';
import { transactionOf } from '../../client/transactions/operations.js';
import { UsageError } from './exit-codes.js';
import { checkSyntax, keepTextAsWritten, quotingAdvice, type Reject } from './transaction-yaml.js';

type Path = readonly (string | number)[];

const branches = ['compare', 'success', 'failure'];

/** The errors that unquoted text causes when it starts with, or contains, YAML punctuation. */
const misreadTextCodes: readonly ErrorCode[] = [
  'TAG_RESOLVE_FAILED',
  'BAD_ALIAS',
  'BAD_SCALAR_START',
  'BLOCK_AS_IMPLICIT_KEY',
  'UNEXPECTED_TOKEN',
];

/** `name` is the file name for error messages. Binary data is written as `!!binary` with base64. */
export function parseTransaction(bytes: Uint8Array, name: string): Transaction {
  const lines = new LineCounter();
  const options = { lineCounter: lines, customTags: ['binary' as const], prettyErrors: false };
  const document = parseDocument(textOf(bytes, name), options);
  const reject: Reject = (offset, message) => {
    const { line, col } = lines.linePos(offset);
    throw new UsageError(`${name}, line ${line}, column ${col}: ${message}`);
  };
  // Treat warnings as errors: for an unknown tag, the parser only warns and then drops the tag from the
  // value.
  const [problem] = [...document.errors, ...document.warnings.filter(({ code }) => code !== 'BAD_DIRECTIVE')];
  if (problem !== undefined) {
    const advice = misreadTextCodes.includes(problem.code) ? `; ${quotingAdvice}` : '';
    const message =
      problem.code === 'MULTIPLE_DOCS'
        ? 'the file must hold one YAML document, not several'
        : problem.message;
    return reject(problem.pos[0], `${message}${advice}`);
  }
  checkSyntax(document, reject);
  keepTextAsWritten(document, reject);
  let given: Transaction;
  try {
    given = document.toJS() as Transaction;
  } catch (error) {
    // This happens when aliases expand beyond the parser's limit.
    return reject(0, (error as Error).message);
  }
  const error = errorOf(given);
  if (error === undefined) return given;
  const path = invalidPathOf(given, []);
  return reject(offsetOf(document, path), error.message);
}

function textOf(bytes: Uint8Array, name: string): string {
  try {
    // YAML defines a lone carriage return as a line break, but the parser does not treat it as one.
    return decodeFileText(bytes).replace(/\r(?!\n)/g, '\n');
  } catch (error) {
    throw new UsageError(`${name} ${(error as Error).message}`);
  }
}

function errorOf(given: unknown): KvorumError | undefined {
  try {
    transactionOf(given as Transaction);
    return undefined;
  } catch (error) {
    if (KvorumError.is(error)) return error;
    throw error;
  }
}

/** The path of the smallest part of a transaction that is invalid on its own. */
function invalidPathOf(given: unknown, path: Path): Path {
  if (typeof given !== 'object' || given === null) return path;
  const unknownField = Object.keys(given).find((name) => !branches.includes(name));
  if (unknownField !== undefined) return [...path, unknownField];
  for (const branch of branches) {
    const steps = (given as Record<string, unknown>)[branch];
    if (!Array.isArray(steps)) continue;
    for (const [at, step] of steps.entries()) {
      if (errorOf({ [branch]: [step] }) === undefined) continue;
      const inner = (step as { readonly transaction?: unknown } | null)?.transaction;
      const here = [...path, branch, at];
      return inner === undefined ? here : invalidPathOf(inner, [...here, 'transaction']);
    }
  }
  return path;
}

function offsetOf(document: Document, path: Path): number {
  const node = path.length === 0 ? document.contents : document.getIn(path, true);
  return isNode(node) ? (node.range?.[0] ?? 0) : 0;
}
