// Reads a CSV file: each row becomes a JSON object of its cells as text, under the key in one column. The header is the
// first row that names that column, which also reveals the delimiter and any title above the table.

import { CsvError, parse } from 'csv-parse/sync';
import { FileError, quote, type FileEntry, type WarnFunction } from './entries.js';

export interface CsvOptions {
  readonly keyColumn?: string | undefined;
  /** Default: detected. */
  readonly delimiter?: string | undefined;
}

interface Row {
  readonly cells: readonly string[];
  readonly lineNumber: number;
}

/** A possible header. */
interface Header extends Row {
  readonly delimiter: string;
  /** Where it starts in the text. */
  readonly offset: number;
}

const knownDelimiters = [',', ';', '\t', '|'];
const totalsRowPattern = /^(?:grand |sub)?(?:totals?|sum):?$/i;
const linesBeforeHeaderMax = 50;
const headerCharactersMax = 65_536;
const quotingAdvice = 'put the whole cell in quotes, and double each quote inside it';

const isBlank = (cell: string): boolean => cell.trim() === '';
const countFilledCells = ({ cells }: Row): number => cells.filter((cell) => !isBlank(cell)).length;
const normalizeName = (name: string): string => name.trim().normalize().toLowerCase();

export function* readCsv(text: string, options: CsvOptions, warn: WarnFunction): Generator<FileEntry, void> {
  if (isBlank(text)) return;
  const { keyColumn = '' } = options;
  const header = findHeader(text, options);
  const names = header.cells.map((cell) => cell.trim());
  const twice = names.find((name, at) => name !== '' && names.indexOf(name) < at);
  if (twice !== undefined) throw new FileError(header.lineNumber, `two columns are named ${quote(twice)}`);
  const keyAt = names.includes(keyColumn) ? names.indexOf(keyColumn) : findColumn(header, keyColumn);
  if (/[^\s,;|"]/.test(text.slice(0, header.offset)))
    warn(`ignored the text above the header on line ${header.lineNumber}`);
  const lastNamedAt = names.findLastIndex((name) => name !== '');
  const rows = parseRows(text, header).filter((row) => countFilledCells(row) > 0);
  for (const row of rows.slice(1)) {
    const { cells, lineNumber } = row;
    // Files that were joined repeat their header.
    const isHeader = names.length > 1 && names.every((name, at) => cells[at]?.trim() === name);
    if (isHeader) continue;
    if (
      row === rows.at(-1) &&
      totalsRowPattern.test(cells[keyAt] ?? '') &&
      countFilledCells(row) < countFilledCells(header)
    ) {
      throw new FileError(
        lineNumber,
        'the last row looks like a row of totals; remove it, or move it up if it is data',
      );
    }
    const strayAt = cells.findIndex((cell, at) => !isBlank(cell) && (names[at] ?? '') === '');
    if (strayAt >= 0) {
      const advice = `name the column, or put a cell that contains ${quote(header.delimiter)} in quotes`;
      throw new FileError(lineNumber, `column ${strayAt + 1} has a value, but no name in the header; ${advice}`);
    }
    if (cells.length <= lastNamedAt) {
      throw new FileError(lineNumber, `the row has ${cells.length} of the header's ${lastNamedAt + 1} cells`);
    }
    const fields = names.flatMap((name, at) =>
      name === '' ? [] : `${JSON.stringify(name)}:${JSON.stringify(cells[at])}`,
    );
    yield { key: checkKeyCell(cells[keyAt] ?? '', keyColumn, lineNumber), value: `{${fields.join(',')}}`, lineNumber };
  }
}

export function checkKeyCell(cell: string, keyColumn: string, lineNumber: number): string {
  if (isBlank(cell)) throw new FileError(lineNumber, `the key column ${quote(keyColumn)} is empty`);
  if (cell === cell.trim()) return cell;
  throw new FileError(lineNumber, `the key ${quote(cell)} starts or ends with white space; remove it`);
}

function findColumn({ cells }: Row, name: string): number {
  return cells.findIndex((cell) => normalizeName(cell) === normalizeName(name));
}

function findHeader(text: string, { keyColumn, delimiter }: CsvOptions): Header {
  const rows = listPossibleHeaders(text, delimiter === undefined ? knownDelimiters : [delimiter]);
  const naming = keyColumn === undefined ? [] : rows.filter((row) => findColumn(row, keyColumn) >= 0);
  // A title may be the same word as the key column, so prefer a row with several names.
  const header = naming.find((row) => countFilledCells(row) > 1) ?? naming[0];
  if (header === undefined) {
    const [widest] = rows.sort((a, b) => countFilledCells(b) - countFilledCells(a));
    const columns = widest?.cells.map((cell) => quote(cell.trim())).join(', ') ?? 'unreadable';
    const problem =
      keyColumn === undefined
        ? 'name the column of the keys with --key-column'
        : `no column is named ${quote(keyColumn)}`;
    throw new FileError(widest?.lineNumber ?? 1, `${problem}; the columns are ${columns}`);
  }
  const other = naming.find((row) => row !== header && row.offset === header.offset && countFilledCells(row) > 1);
  if (other === undefined) return header;
  const both = `${quote(header.delimiter)} or ${quote(other.delimiter)}`;
  throw new FileError(header.lineNumber, `the delimiter could be ${both}; give --delimiter`);
}

/** The row that starts on each of the first lines, for each delimiter with which it can be parsed. */
function listPossibleHeaders(text: string, delimiters: readonly string[]): Header[] {
  const rows: Header[] = [];
  let offset = 0;
  for (const [at, line] of text.split('\n', linesBeforeHeaderMax + 1).entries()) {
    for (const delimiter of isBlank(line) ? [] : delimiters) {
      try {
        const start = text.slice(offset, offset + headerCharactersMax);
        const [cells = []] = parse(start, {
          delimiter,
          to: 1,
          ltrim: hasSpaceAfterDelimiters(line, delimiter),
          relax_quotes: true,
        });
        rows.push({ cells, lineNumber: at + 1, delimiter, offset });
      } catch (error) {
        if (!(error instanceof CsvError)) throw error;
      }
    }
    offset += line.length + 1;
  }
  return rows;
}

/** Whether a header has a space after each delimiter, as in `id, name`. Such spaces are then not part of any cell. */
function hasSpaceAfterDelimiters(line: string, delimiter: string): boolean {
  const [, ...cells] = line.split(delimiter);
  return delimiter !== '\t' && cells.length > 0 && cells.every((cell) => cell.startsWith(' '));
}

/** Parses the header and the rows below it. */
function parseRows(text: string, { delimiter, offset, lineNumber: firstLineNumber }: Header): Row[] {
  const table = Buffer.from(text.slice(offset));
  const rows: Row[] = [];
  let lineNumber = firstLineNumber;
  let rowStartByte = 0;
  try {
    parse(table, {
      delimiter,
      ltrim: hasSpaceAfterDelimiters(text.slice(offset).split('\n', 1)[0] ?? '', delimiter),
      relax_column_count: true,
      relax_quotes: true,
      on_record: (cells: string[], { lines, bytes }) => {
        const suspects = cells.filter((cell) => /^\s*"/.test(cell));
        const rowText = suspects.length === 0 ? '' : table.toString('utf8', rowStartByte, bytes);
        if (suspects.some((cell) => hasMisplacedQuote(cell, rowText, delimiter))) {
          throw new FileError(lineNumber, `a quote is misplaced; ${quotingAdvice}`);
        }
        rows.push({ cells, lineNumber });
        rowStartByte = bytes;
        lineNumber = firstLineNumber + lines;
        return null;
      },
    });
  } catch (error) {
    if (!(error instanceof CsvError)) throw error;
    const problem = error.code === 'CSV_QUOTE_NOT_CLOSED' ? 'a quote is not closed' : 'a quote is misplaced';
    throw new FileError(lineNumber, `${problem}; ${quotingAdvice}`);
  }
  return rows;
}

/**
 * Checks a cell that starts with a quote after parsing. A quote later in a cell, as in `27" wide`, is always text, and
 * so are those of `"Best" monitor`. But in `"27" wide"` the outer quotes may enclose the cell, and a quote that was
 * never closed takes in the following cells and rows, up to the next quote.
 */
function hasMisplacedQuote(cell: string, rowText: string, delimiter: string): boolean {
  const isProperlyQuoted = rowText.includes(`"${cell.replaceAll('"', '""')}"`);
  if (isProperlyQuoted) return false;
  const startsWithQuotedWords = /^"[^"\n]+"[^\n]*[^"\s]\s*$/.test(cell) && cell.split('"').length % 2 === 1;
  return !startsWithQuotedWords || cell.includes(delimiter) || !rowText.includes(cell);
}
