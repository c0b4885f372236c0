// Parses a JSON file into a tree that keeps numbers as written. Comments and trailing commas are allowed, as in many
// configuration files.

import { printParseErrorCode, visit } from 'jsonc-parser';
import { FileError, quote } from './entries.js';
import { checkDepth, checkUniqueNames, type Field, type DocumentTree } from './tree.js';

/** An object or list whose end has not been reached. */
type OpenContainer =
  | { readonly kind: 'object'; readonly lineNumber: number; readonly fields: Field[] }
  | { readonly kind: 'list'; readonly lineNumber: number; readonly items: DocumentTree[] };

/** Returns `undefined` for a file without data. */
export function parseJsonTree(text: string, linesBefore = 0): DocumentTree | undefined {
  const firstLine = linesBefore + 1;
  const open: OpenContainer[] = [];
  let root: DocumentTree | undefined;
  let property = { name: '', lineNumber: 0 };
  const add = (value: DocumentTree): void => {
    const parent = open.at(-1);
    if (parent === undefined) root = value;
    else if (parent.kind === 'list') parent.items.push(value);
    else parent.fields.push({ ...property, value });
  };
  const begin = (tree: OpenContainer): void => {
    add(tree);
    checkDepth(open.push(tree), tree.lineNumber);
  };
  const end = (): void => {
    const tree = open.pop();
    if (tree?.kind === 'object') checkUniqueNames(tree.fields);
  };
  visit(
    text,
    {
      onObjectBegin: (_offset, _length, line) => begin({ kind: 'object', lineNumber: line + firstLine, fields: [] }),
      onArrayBegin: (_offset, _length, line) => begin({ kind: 'list', lineNumber: line + firstLine, items: [] }),
      onObjectEnd: end,
      onArrayEnd: end,
      onObjectProperty: (name, _offset, _length, line) => void (property = { name, lineNumber: line + firstLine }),
      onLiteralValue: (value: unknown, offset, length, line) => {
        const source = text.slice(offset, offset + length);
        const json = typeof value === 'string' ? JSON.stringify(value) : source;
        add({ kind: 'scalar', lineNumber: line + firstLine, value: typeof value === 'string' ? value : source, json });
      },
      onError: (code, offset, length, line, column) => {
        const problem = printParseErrorCode(code).replace(/(?<!^)[A-Z]/g, ' $&');
        const near = length === 0 ? 'the end' : quote(text.slice(offset, offset + length));
        throw new FileError(
          line + firstLine,
          `invalid JSON at column ${column + 1}, near ${near}: ${problem.toLowerCase()}`,
        );
      },
    },
    { allowTrailingComma: true, allowEmptyContent: true },
  );
  return root;
}
