// The CLI's output: data goes to stdout and messages to stderr. Every line passes through `escapeForTerminal`, so
// untrusted text cannot send control sequences to a terminal; raw bytes go only to pipes and files. A closed
// pipe (`kvorum range | head`) ends a command quietly, except for backups and exports.

import { Buffer } from 'node:buffer';
import { writeSync } from 'node:fs';
import { styleText } from 'node:util';
import { KvorumError } from '../../client/index.js';
import { bytesToJson, escapeForTerminal, toJsonLine, escapeControls } from '../../base/escapes.js';
import { maskInput } from './masking.js';

/** One stored key as commands print it. */
export interface PrintableEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly leaseId: number;
}

/** The entry as a JSON object. Bytes that are not UTF-8 are base64 in `keyBase64` or `valueBase64`. */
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

/** The JSON object for a missing key: the same shape, with a null value and version 0. */
export function missingKeyToJson(key: Uint8Array): Record<string, unknown> {
  const none = { value: null, createRevision: 0, modRevision: 0, version: 0, leaseId: 0 };
  return { ...bytesToJson('key', key), ...none };
}

let isCompleteOutputRequired = false;

/**
 * For backups and exports, where truncated output must not look like success. After this call, a failed write
 * to stdout rejects with `DISK`, so that the command cleans up and fails, and a closed stderr is ignored.
 */
export function failOnStdoutWriteError(): void {
  isCompleteOutputRequired = true;
}

/** Resolves when stdout can accept more data, so that a long stream does not accumulate in memory. */
export async function writeData(data: string | Uint8Array): Promise<void> {
  if (isCompleteOutputRequired) {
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
    errno === 'EPIPE' ? 'check why the reading process exited' : 'free some disk space, or write it elsewhere';
  return new KvorumError('DISK', `cannot write to stdout (${message}), so the output is incomplete: ${advice}`, {
    details: { errno },
    cause,
  });
}

export async function writeLine(line: string): Promise<void> {
  await writeData(`${escapeForTerminal(line)}\n`);
}

export async function writeJson(value: unknown): Promise<void> {
  await writeData(`${toJsonLine(value)}\n`);
}

/** Limit on buffered stderr output. Further messages are dropped. */
const stderrBufferBytesMax = 1_048_576;
let droppedLineCount = 0;

/** Prints a message on stderr. Never blocks, and uses bounded memory. */
export function printMessage(text: string): void {
  const { stderr } = process;
  if (stderr.writableLength > stderrBufferBytesMax) {
    droppedLineCount += 1;
    return;
  }
  if (droppedLineCount > 0)
    stderr.write(`(${droppedLineCount} lines were dropped because stderr was not being read)\n`);
  droppedLineCount = 0;
  stderr.write(`${escapeForTerminal(maskInput(text))}\n`);
}

/** How long an exiting process waits for its output to be read. */
const flushTimeoutMs = 1_000;

/** Like `printMessage`, but synchronous, for a process that is about to exit. Blocks for at most `flushTimeoutMs`. */
export function printMessageSync(text: string): void {
  const endMs = performance.now() + flushTimeoutMs;
  const pause = new Int32Array(new SharedArrayBuffer(4));
  for (
    let rest = Buffer.from(`${escapeForTerminal(maskInput(text))}\n`);
    rest.length > 0 && performance.now() < endMs;
  ) {
    try {
      rest = rest.subarray(writeSync(2, rest));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return;
      Atomics.wait(pause, 0, 0, 5);
    }
  }
}

/** Resolves once stdout and stderr are flushed, or after `flushTimeoutMs`. */
export async function flushOutput(): Promise<void> {
  const flushed = (stream: NodeJS.WriteStream): Promise<void> =>
    stream.writableLength === 0 ? Promise.resolve() : new Promise((done) => stream.write('', () => done()));
  const enough = new Promise((done) => setTimeout(done, flushTimeoutMs));
  await Promise.race([Promise.all([flushed(process.stdout), flushed(process.stderr)]), enough]);
}

/**
 * Ends the process quietly when the reader of stdout or stderr is gone, unless `failOnStdoutWriteError` was
 * called.
 */
export function exitOnBrokenPipe(): void {
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (isCompleteOutputRequired) return;
      if (error.code === 'EPIPE') process.exit(0);
      if (stream === process.stdout) printMessageSync(`kvorum: ${stdoutError(error).message}`);
      process.exit(1);
    });
  }
}

export type Color = 'red' | 'green' | 'yellow' | 'dim' | 'bold';

/** The text, coloured when stderr takes colours. */
export function colorize(color: Color, text: string): string {
  return styleText(color, text, { stream: process.stderr });
}

/** Aligns rows into columns separated by two spaces. `rightAligned` lists the indexes of numeric columns. */
export function alignColumns(rows: readonly (readonly string[])[], rightAligned: readonly number[] = []): string[] {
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

/** The width of the terminal, or infinity if stdout is not a terminal. */
export function outputWidth(): number {
  const { isTTY, columns } = process.stdout;
  // Some terminals report a width of 0.
  return isTTY ? columns || 80 : Number.POSITIVE_INFINITY;
}

/**
 * Like `alignColumns`, within `width` characters. Columns that do not fit move to another table below, which
 * repeats the first column and omits empty rows. Cells may contain untrusted text.
 */
export function fitColumns(
  rows: readonly (readonly string[])[],
  rightAligned: readonly number[],
  width: number,
): string[] {
  const cells = rows.map((row) => row.map(escapeControls));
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
    const numericColumns = columns.flatMap((column, position) => (rightAligned.includes(column) ? [position] : []));
    if (index === 0) return alignColumns(part, numericColumns);
    const rest = part.filter((row) => row.slice(1).some((cell) => cell !== ''));
    return rest.length > 1 ? ['', ...alignColumns(rest, numericColumns)] : [];
  });
}
