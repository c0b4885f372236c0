// Reads the rows of a table from JSON: a list of objects, or objects that follow each other, as in JSON lines. Each
// row becomes one key, and keeps the types of its fields.

import { createScanner } from 'jsonc-parser';
import { checkKeyCell } from './csv.js';
import { FileError, quote, type FileEntry } from './entries.js';
import { parseJsonTree } from './json.js';
import { toJson, type DocumentTree } from './tree.js';

export function* readJsonRows(text: string, keyColumn: string): Generator<FileEntry, void> {
  for (const { source, linesBefore } of splitValues(text)) {
    const root = parseJsonTree(source, linesBefore);
    if (root === undefined) continue;
    for (const row of root.kind === 'list' ? root.items : [root]) yield readRow(row, keyColumn);
  }
}

/** Splits the text after each outermost object or list. */
function* splitValues(text: string): Generator<{ source: string; linesBefore: number }, void> {
  const scanner = createScanner(text, true);
  let [start, linesBefore, depth] = [0, 0, 0];
  while (scanner.getPosition() < text.length) {
    scanner.scan();
    const first = text[scanner.getTokenOffset()];
    if (first === '{' || first === '[') depth++;
    else if ((first === '}' || first === ']') && --depth === 0) {
      yield { source: text.slice(start, scanner.getPosition()), linesBefore };
      [start, linesBefore] = [scanner.getPosition(), scanner.getTokenStartLine()];
    }
  }
  yield { source: text.slice(start), linesBefore };
}

function readRow(row: DocumentTree, keyColumn: string): FileEntry {
  const { lineNumber } = row;
  if (row.kind !== 'object') throw new FileError(lineNumber, `a row must be an object, not ${quote(toJson(row))}`);
  const cell = row.fields.find(({ name }) => name === keyColumn)?.value;
  if (cell === undefined) {
    const names = quote(row.fields.map(({ name }) => name).join(', '));
    throw new FileError(lineNumber, `the row has no field ${quote(keyColumn)}; its fields are ${names}`);
  }
  if (cell.kind !== 'scalar' || !/^["\d-]/.test(cell.json))
    throw new FileError(
      lineNumber,
      `the key column ${quote(keyColumn)} must be text or a number, not ${quote(toJson(cell))}`,
    );
  return { key: checkKeyCell(String(cell.value), keyColumn, lineNumber), value: toJson(row), lineNumber };
}
