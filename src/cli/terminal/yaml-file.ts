// Parses a YAML file that a user wrote, and reports its syntax errors with their line and column.

import { isNode, LineCounter, parseDocument, type Document, type ErrorCode } from 'yaml';
import { decodeFileText } from '../../base/text.js';
import { UsageError } from './exit-codes.js';
import { checkSyntax, quotingAdvice, type RejectFunction } from './transaction-yaml.js';

export type YamlPath = readonly (string | number)[];

export interface YamlFile {
  readonly document: Document;
  readonly lineCounter: LineCounter;
  /** Throws a `UsageError` that names the file, line and column. */
  readonly reject: RejectFunction;
}

/** The errors that unquoted text causes when it starts with, or contains, YAML punctuation. */
const unquotedTextErrorCodes: readonly ErrorCode[] = [
  'TAG_RESOLVE_FAILED',
  'BAD_ALIAS',
  'BAD_SCALAR_START',
  'BLOCK_AS_IMPLICIT_KEY',
  'UNEXPECTED_TOKEN',
];

/** `name` is the file name for error messages. Binary data is written as `!!binary` with base64. */
export function parseYamlFile(bytes: Uint8Array, name: string, { uniqueKeys = true } = {}): YamlFile {
  const lineCounter = new LineCounter();
  const options = { lineCounter, customTags: ['binary' as const], prettyErrors: false, uniqueKeys };
  const text = decodeYamlText(bytes, name);
  const document = parseDocument(text, options);
  const reject: RejectFunction = (offset, message) => {
    const { line, col } = lineCounter.linePos(offset);
    throw new UsageError(`${name}, line ${line}, column ${col}: ${message}`);
  };
  // Treat warnings as errors: for an unknown tag, the parser only warns and then drops the tag from the
  // value.
  const [problem] = [...document.errors, ...document.warnings.filter(({ code }) => code !== 'BAD_DIRECTIVE')];
  if (problem !== undefined) {
    if (/^[^\n]*:\u00a0/.test(text.slice(problem.pos[0]))) {
      reject(problem.pos[0], 'a colon is followed by a no-break space (U+00A0); replace it with a space');
    }
    const advice = unquotedTextErrorCodes.includes(problem.code) ? `; ${quotingAdvice}` : '';
    const message =
      problem.code === 'MULTIPLE_DOCS' ? 'the file must hold one YAML document, not several' : problem.message;
    return reject(problem.pos[0], `${message}${advice}`);
  }
  checkSyntax(document, reject);
  return { document, lineCounter, reject };
}

/** The document as plain values. */
export function toPlainValue({ document, reject }: YamlFile): unknown {
  try {
    return document.toJS();
  } catch (error) {
    // This happens when aliases expand beyond the parser's limit.
    return reject(0, (error as Error).message);
  }
}

export function findOffset(document: Document, path: YamlPath): number {
  const node = path.length === 0 ? document.contents : document.getIn(path, true);
  return isNode(node) ? (node.range?.[0] ?? 0) : 0;
}

function decodeYamlText(bytes: Uint8Array, name: string): string {
  try {
    // YAML defines a lone carriage return as a line break, but the parser does not treat it as one.
    return decodeFileText(bytes).replace(/\r(?!\n)/g, '\n');
  } catch (error) {
    throw new UsageError(`${name} ${(error as Error).message}`);
  }
}
