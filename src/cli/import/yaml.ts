// Parses a YAML file into a tree that keeps scalars as written, with aliases and merge keys resolved.

import { isAlias, isMap, isNode, isPair, isScalar, isSeq, type Node, type Pair, type Scalar } from 'yaml';
import { countOf } from '../../base/plural.js';
import { quotingAdvice, valueLikeCommentPattern } from '../terminal/transaction-yaml.js';
import { parseYamlFile, type YamlFile } from '../terminal/yaml-file.js';
import { FileError, type WarnFunction } from './entries.js';
import { checkDepth, checkUniqueNames, type Field, type DocumentTree } from './tree.js';

/** Limits on what a document expands to. A few nested aliases can stand for billions of values. */
const nodesMax = 2_000_000;
const charactersMax = 64 * 1_048_576;
const jsonNumberPattern = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
/** The booleans of YAML 1.2. `yes` and `no` stay text, also in a file that declares YAML 1.1. */
const booleanPattern = /^(?:true|True|TRUE|false|False|FALSE)$/;
/** The most warnings about anchors, and the most documents that an error lists. */
const listedMax = 10;

export interface YamlOptions {
  /** Which document to read, counting those with data from 1. Default: the file must have only one. */
  readonly documentNumber?: number | undefined;
}

/** Returns `undefined` for a file without data. */
export function parseYamlTree(
  text: string,
  name: string,
  { documentNumber }: YamlOptions,
  warn: WarnFunction,
): DocumentTree | undefined {
  let warningCount = 0;
  const file = parseYamlFile(Buffer.from(text), name, {
    // The parser compares keys by their resolved values, so it would take 007 and 7 for duplicates.
    uniqueKeys: false,
    chooseDocument: (startLineNumbers) => chooseDocument(startLineNumbers, documentNumber),
    warn: (message) => {
      if (++warningCount <= listedMax) warn(message);
    },
  });
  if (warningCount > listedMax) warn(`in all, ${warningCount} YAML anchors are unused and not part of their values`);
  const { contents } = file.document;
  if (contents === null || (isScalar(contents) && contents.source === '')) return undefined;
  return new TreeBuilder(file, text).build(contents, 1, 0);
}

/** Returns the index of the document to read. */
function chooseDocument(startLineNumbers: readonly number[], documentNumber: number | undefined): number | undefined {
  const { length } = startLineNumbers;
  if (documentNumber !== undefined) {
    if (documentNumber <= length) return documentNumber - 1;
    const found = `${countOf(length, 'YAML document')} with data`;
    throw new FileError(startLineNumbers.at(-1) ?? 1, `--document is ${documentNumber}, but the file holds ${found}`);
  }
  const [, secondLineNumber] = startLineNumbers;
  if (secondLineNumber === undefined) return undefined;
  const lines = startLineNumbers.slice(0, listedMax).join(', ') + (length > listedMax ? ', …' : '');
  throw new FileError(
    secondLineNumber,
    `an import reads one YAML document, but the file holds ${length}, which start on lines ${lines}; choose one with --document 1 to ${length}`,
  );
}

class TreeBuilder {
  private readonly file: YamlFile;
  private readonly text: string;
  /** The parser searches the whole document for each alias. */
  private readonly targetByAlias = new Map<Node, Node | undefined>();
  private nodeCount = 0;
  private characterCount = 0;

  constructor(file: YamlFile, text: string) {
    this.file = file;
    this.text = text;
  }

  build(given: unknown, parentLineNumber: number, depth: number): DocumentTree {
    const lineNumber = this.findLineNumber(given) ?? parentLineNumber;
    const node = this.resolveAlias(given);
    checkDepth(depth, lineNumber);
    this.characterCount += isScalar(node) ? (node.source?.length ?? 0) : 0;
    if (++this.nodeCount > nodesMax || this.characterCount > charactersMax) {
      throw new FileError(lineNumber, `the document expands to more than ${nodesMax} values or 64 MiB`);
    }
    if (isMap(node)) return { kind: 'object', lineNumber, fields: this.buildFields(node.items, lineNumber, depth + 1) };
    // The items of an !!omap or !!pairs list.
    if (isPair(node)) return { kind: 'object', lineNumber, fields: this.buildFields([node], lineNumber, depth + 1) };
    if (!isSeq(node)) return buildScalar(isScalar(node) ? node : undefined, this.text, lineNumber);
    return { kind: 'list', lineNumber, items: node.items.map((item) => this.build(item, lineNumber, depth + 1)) };
  }

  private buildFields(pairs: readonly Pair[], parentLineNumber: number, depth: number): Field[] {
    const own: Field[] = [];
    const merged: DocumentTree[] = [];
    for (const pair of pairs) {
      const key = this.build(pair.key, parentLineNumber, depth);
      const { lineNumber } = key;
      if (key.kind !== 'scalar' || typeof key.value !== 'string') {
        throw new FileError(lineNumber, `a key must be text, not a mapping, a list or binary data; ${quotingAdvice}`);
      }
      const value = this.build(pair.value, lineNumber, depth);
      const isMerge = key.value === '<<' && isScalar(pair.key) && pair.key.type === 'PLAIN';
      if (isMerge) merged.push(...(value.kind === 'list' ? value.items : [value]));
      else own.push({ name: key.value, lineNumber, value });
    }
    checkUniqueNames(own);
    // A mapping's own keys override merged ones, and earlier merged ones override later ones.
    const fields = new Map(own.map((field) => [field.name, field]));
    for (const tree of merged) {
      if (tree.kind !== 'object') throw new FileError(tree.lineNumber, '<< can only merge mappings');
      for (const field of tree.fields) if (!fields.has(field.name)) fields.set(field.name, field);
    }
    return [...fields.values()];
  }

  private resolveAlias(node: unknown): unknown {
    if (!isAlias(node)) return node;
    if (!this.targetByAlias.has(node)) this.targetByAlias.set(node, node.resolve(this.file.document));
    return this.targetByAlias.get(node);
  }

  private findLineNumber(node: unknown): number | undefined {
    const offset = isNode(node) ? node.range?.[0] : undefined;
    return offset === undefined ? undefined : this.file.lineCounter.linePos(offset).line;
  }
}

/** A comment in place of the whole value, as in `color: #fff` or `channel: #ops`, may be the value. */
function isValueLostToComment({ source, range }: Scalar, fileText: string): boolean {
  // The node's own `comment` also has the comments on the following lines.
  const [, comment = ''] = /^[ \t]*#(.*)/.exec(fileText.slice(range?.[1])) ?? [];
  return valueLikeCommentPattern.test(comment) || (source === '' && /^[^\s#]/.test(comment));
}

function buildScalar(node: Scalar | undefined, fileText: string, lineNumber: number): DocumentTree {
  const text = node?.source ?? '';
  if (node?.value instanceof Uint8Array) {
    return { kind: 'scalar', lineNumber, value: node.value, json: JSON.stringify(text.replace(/\s/g, '')) };
  }
  if (node?.type === 'PLAIN' && isValueLostToComment(node, fileText)) {
    const advice = `${quotingAdvice}, and otherwise put a space after the #`;
    throw new FileError(lineNumber, `the value would end before a #, which YAML reads as a comment; ${advice}`);
  }
  return { kind: 'scalar', lineNumber, value: text, json: scalarToJson(text, node?.value ?? null) };
}

/** `resolved` is what the parser made of the text. It is a string if the text has quotes or the tag `!!str`. */
function scalarToJson(text: string, resolved: unknown): string {
  if (resolved === null) return 'null';
  if (typeof resolved === 'boolean' && booleanPattern.test(text)) return String(resolved);
  return typeof resolved !== 'string' && jsonNumberPattern.test(text) ? text : JSON.stringify(text);
}
