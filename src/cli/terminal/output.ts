// What commands print: data on stdout, words on stderr. All lines go through `harmless`: nothing that came
// from outside reaches a terminal as a control sequence; raw bytes go only to pipes and files. A reader that
// goes away (`kvorum range | head`) ends the command quietly, unless it makes a copy of the data.

import { Buffer } from 'node:buffer';
import { writeSync } from 'node:fs';
import { KvorumError } from '../../client/index.js';
import { decodeText, harmless, jsonOf, visible } from './escapes.js';

/** One stored key as commands print it. */
export interface PrintableEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly leaseId: number;
}

/** The entry as a JSON object: bytes that are not UTF-8 stand as base64 in `keyBase64`, `valueBase64`. */
export function entryToJson(entry: PrintableEntry, keysOnly = false): Record<string, unknown> {
  const { createRevision, modRevision, version, leaseId } = entry;
  return {
    ...bytesToJson('key', entry.key),
    ...(keysOnly ? {} : bytesToJson('value', entry.value)),
    createRevision,
    modRevision,
    version,
    leaseId,
  };
}

/** The document of a key that does not exist: of the same shape, with no value and version 0. */
export function absentToJson(key: Uint8Array): Record<string, unknown> {
  const none = { value: null, createRevision: 0, modRevision: 0, version: 0, leaseId: 0 };
  return { ...bytesToJson('key', key), ...none };
}

/** As text, or as base64 in `<name>Base64` where it is none. */
export function bytesToJson(name: string, bytes: Uint8Array): Record<string, string> {
  const text = decodeText(bytes);
  return text === undefined ? { [`${name}Base64`]: Buffer.from(bytes).toString('base64') } : { [name]: text };
}

let isWholeOutputNeeded = false;

/**
 * For a command that makes a copy of the data, of which a part must not pass for the whole. From now on a
 * write to stdout that fails rejects with `DISK`, so that the command clears up and fails; and words that
 * nobody reads end nothing.
 */
export function needWholeOutput(): void {
  isWholeOutputNeeded = true;
}

/** Resolves when stdout takes more, so that a long stream never gathers in memory. */
export async function writeData(data: string | Uint8Array): Promise<void> {
  if (isWholeOutputNeeded) {
    const error = await new Promise<Error | null | undefined>((done) => process.stdout.write(data, done));
    if (error) throw stdoutError(error);
    return;
  }
  if (process.stdout.write(data)) return;
  await new Promise<void>((resolve) => process.stdout.once('drain', resolve));
}

function stdoutError(cause: NodeJS.ErrnoException): KvorumError {
  const { message, code: errno } = cause;
  const advice =
    errno === 'EPIPE'
      ? 'check why the reading process exited'
      : 'free some disk space, or write it elsewhere';
  return new KvorumError(
    'DISK',
    `cannot write to stdout (${message}), so the output is incomplete: ${advice}`,
    { details: { errno }, cause },
  );
}

export async function writeLine(line: string): Promise<void> {
  await writeData(`${harmless(line)}\n`);
}

export async function writeJson(value: unknown): Promise<void> {
  await writeData(`${jsonOf(value)}\n`);
}

/** What waits for a reader of stderr; beyond, words are left out. */
const waitingBytesMax = 1_048_576;
let unsaid = 0;

/** Words for people, on stderr. Never waits for who reads them, and takes no memory without end. */
export function say(text: string): void {
  const { stderr } = process;
  if (stderr.writableLength > waitingBytesMax) {
    unsaid += 1;
    return;
  }
  if (unsaid > 0) stderr.write(`(${unsaid} lines were dropped because stderr was not being read)\n`);
  unsaid = 0;
  stderr.write(`${harmless(text)}\n`);
}

/** How long the end of a process waits for who reads what it has said. */
const lastWordsMs = 1_000;

/**
 * As `say`, for a process that goes no further: waits for who reads, but not for long, and holds up
 * everything else meanwhile.
 */
export function sayAtOnce(text: string): void {
  const endMs = performance.now() + lastWordsMs;
  const pause = new Int32Array(new SharedArrayBuffer(4));
  for (let rest = Buffer.from(`${harmless(text)}\n`); rest.length > 0 && performance.now() < endMs;) {
    try {
      rest = rest.subarray(writeSync(2, rest));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return;
      Atomics.wait(pause, 0, 0, 5);
    }
  }
}

/** Ends the process once what it said was read, or nobody reads it. */
export async function endProcess(code: number): Promise<never> {
  const said = (stream: NodeJS.WriteStream): Promise<void> =>
    stream.writableLength === 0 ? Promise.resolve() : new Promise((done) => stream.write('', () => done()));
  const enough = new Promise((done) => setTimeout(done, lastWordsMs));
  await Promise.race([Promise.all([said(process.stdout), said(process.stderr)]), enough]);
  process.exit(code);
}

/** Ends the process quietly when the reader of stdout or stderr is gone, but see `needWholeOutput`. */
export function endOnBrokenPipe(): void {
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (isWholeOutputNeeded) return;
      if (error.code === 'EPIPE') process.exit(0);
      if (stream === process.stdout) sayAtOnce(`kvorum: ${stdoutError(error).message}`);
      process.exit(1);
    });
  }
}

/** Whether to colour stderr: FORCE_COLOR, then NO_COLOR, then whether it is a terminal. */
function useColor(): boolean {
  const force = process.env['FORCE_COLOR'];
  if (force !== undefined && !['', '0', 'false'].includes(force)) return true;
  const refuse = process.env['NO_COLOR'];
  return (refuse === undefined || refuse === '') && process.stderr.isTTY && process.env['TERM'] !== 'dumb';
}

export type Color = 'red' | 'green' | 'yellow' | 'dim' | 'bold';

const colorNumbers: Record<Color, number> = { red: 31, green: 32, yellow: 33, dim: 2, bold: 1 };

/** The text, coloured when stderr takes colours. */
export function paint(color: Color, text: string): string {
  return useColor() ? `\u001b[${colorNumbers[color]}m${text}\u001b[0m` : text;
}

/** Rows as lines of aligned columns, two spaces between. `rightAligned`: column numbers of figures. */
export function alignColumns(
  rows: readonly (readonly string[])[],
  rightAligned: readonly number[] = [],
): string[] {
  const widths: number[] = [];
  for (const row of rows) {
    row.forEach((cell, column) => (widths[column] = Math.max(widths[column] ?? 0, cell.length)));
  }
  return rows.map((row) =>
    row
      .map((cell, column) => {
        const width = widths[column] ?? 0;
        return rightAligned.includes(column) ? cell.padStart(width) : cell.padEnd(width);
      })
      .join('  ')
      .trimEnd(),
  );
}

/** Columns of the terminal that stdout is; without end when it is none. */
export function outputWidth(): number {
  const { isTTY, columns } = process.stdout;
  // Some terminals do not know their size and say 0.
  return isTTY ? columns || 80 : Number.POSITIVE_INFINITY;
}

/**
 * As `alignColumns`, in at most `width` characters: columns without room stand in a further table below. It
 * begins with the first column again and has only the rows that say something there. Cells may hold foreign
 * text.
 */
export function fitColumns(
  rows: readonly (readonly string[])[],
  rightAligned: readonly number[],
  width: number,
): string[] {
  const cells = rows.map((row) => row.map(visible));
  const widthOf = (column: number): number => Math.max(...cells.map((row) => row[column]?.length ?? 0));
  const tables: number[][] = [];
  let left = 0;
  for (let column = 1; column < (cells[0]?.length ?? 0); column++) {
    const needed = 2 + widthOf(column);
    if (tables.length === 0 || needed > left) {
      tables.push([0]);
      left = width - widthOf(0);
    }
    tables.at(-1)?.push(column);
    left -= needed;
  }
  return tables.flatMap((columns, index) => {
    const part = cells.map((row) => columns.map((column) => row[column] ?? ''));
    const figures = columns.flatMap((column, place) => (rightAligned.includes(column) ? [place] : []));
    if (index === 0) return alignColumns(part, figures);
    const rest = part.filter((row) => row.slice(1).some((cell) => cell !== ''));
    return rest.length > 1 ? ['', ...alignColumns(rest, figures)] : [];
  });
}

/** Bytes as people read them: `0 B`, `12.3 MB`. */
export function formatBytes(bytes: number): string {
  if (bytes < 1_000) return `${bytes} B`;
  for (const [unit, size] of [['kB', 1e3] as const, ['MB', 1e6] as const]) {
    if (bytes < size * 999.95) return `${(bytes / size).toFixed(1)} ${unit}`;
  }
  return `${(bytes / 1e9).toFixed(1)} GB`;
}
