// Parses a YAML file that a user wrote, and reports its syntax errors with their line and column.

import { isNode, LineCounter, parseAllDocuments, parseDocument, type Document, type ErrorCode } from 'yaml';
import { decodeFileText } from '../../base/file-text.js';
import { UsageError } from './exit-codes.js';
import { checkSyntax, isOmitted, quotingAdvice, type RejectFunction, type ReportFunction } from './transaction-yaml.js';

export type YamlPath = readonly (string | number)[];

export interface YamlFile {
  readonly document: Document;
  readonly lineCounter: LineCounter;
  /** Throws a `UsageError` that names the file, line and column. */
  readonly reject: RejectFunction;
}

export interface YamlFileOptions {
  /** Whether the parser rejects duplicate keys. Default true. */
  readonly uniqueKeys?: boolean;
  /** Picks one of the documents that have data, or returns `undefined` for the default, which is to allow only one. */
  readonly chooseDocument?: (startLineNumbers: readonly number[]) => number | undefined;
  /** If given, an unused anchor before a value is reported here instead of being rejected. */
  readonly warn?: (message: string) => void;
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
export function parseYamlFile(bytes: Uint8Array, name: string, options: YamlFileOptions = {}): YamlFile {
  const { uniqueKeys = true, chooseDocument, warn } = options;
  const lineCounter = new LineCounter();
  const parserOptions = { lineCounter, customTags: ['binary' as const], prettyErrors: false, uniqueKeys };
  const text = decodeYamlText(bytes, name);
  const describePosition = (offset: number): string => {
    const { line, col } = lineCounter.linePos(offset);
    return `line ${line}, column ${col}`;
  };
  const reject: RejectFunction = (offset, message) => {
    throw new UsageError(`${name}, ${describePosition(offset)}: ${message}`);
  };
  const all = parseAllDocuments(text, parserOptions);
  // A closing `---` starts an empty document, and so does a template that has rendered to nothing.
  const documents = all.filter(hasData);
  const chosen = chooseDocument?.(documents.map(({ range }) => lineCounter.linePos(range[0]).line));
  if (chosen === undefined && documents[1] !== undefined) {
    reject(documents[1].range[0], 'the file must hold one YAML document, not several');
  }
  const document = documents[chosen ?? 0] ?? all[0] ?? parseDocument(text, parserOptions);
  // Treat warnings as errors: for an unknown tag, the parser only warns and then drops the tag from the
  // value.
  const [problem] = [...document.errors, ...document.warnings.filter(({ code }) => code !== 'BAD_DIRECTIVE')];
  if (problem !== undefined) {
    if (/^[^\n]*:\u00a0/.test(text.slice(problem.pos[0]))) {
      reject(problem.pos[0], 'a colon is followed by a no-break space (U+00A0); replace it with a space');
    }
    const advice = unquotedTextErrorCodes.includes(problem.code) ? `; ${quotingAdvice}` : '';
    return reject(problem.pos[0], `${problem.message}${advice}`);
  }
  const report: ReportFunction | undefined =
    warn && ((offset, message) => warn(`${describePosition(offset)}: ${message}`));
  checkSyntax(document, reject, report);
  return { document, lineCounter, reject };
}

/** A document with a syntax error, or with only an anchor or a tag, may have been meant to have data. */
function hasData({ contents, errors }: Document): boolean {
  return errors.length > 0 || !isOmitted(contents) || (contents?.anchor ?? contents?.tag) !== undefined;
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

export function decodeYamlText(bytes: Uint8Array, name: string): string {
  try {
    // YAML defines a lone carriage return as a line break, but the parser does not treat it as one.
    return decodeFileText(bytes).replace(/\r(?!\n)/g, '\n');
  } catch (error) {
    throw new UsageError(`${name} ${(error as Error).message}`);
  }
}
