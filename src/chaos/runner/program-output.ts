// Captures the output of one of the user's programs: all of it in a log file, and the first and last lines in
// memory for the report. No amount of output exhausts the memory or starves the proxies in this process.

import { createWriteStream, type WriteStream } from 'node:fs';
import type { Readable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';
import type { OutputLine } from '../programs.js';

/** This many lines are kept from the start, and as many from the end. */
const headAndTailLineCount = 500;
const lineLengthMax = 1_000;
const logLengthMax = 256 * 2 ** 20;
/** Reading pauses after a chunk of this length, which slows down a program that floods its output. */
const throttleChunkLength = 16_384;
const throttlePauseMs = 20;
const echoedLinesPerSecondMax = 100;

export interface ProgramOutputOptions {
  readonly logPath: string;
  nowNs(): number;
  /** Receives lines to show during the run, at a limited rate. */
  onLine(text: string): void;
  onLogError(error: Error): void;
}

export class ProgramOutput {
  private readonly options: ProgramOutputOptions;
  private readonly logStream: WriteStream;
  private loggedLength = 0;
  private readonly firstLines: OutputLine[] = [];
  private lastLines: OutputLine[] = [];
  private lineCount = 0;
  private echoRateWindow = { second: -1, count: 0 };

  constructor(options: ProgramOutputOptions) {
    this.options = options;
    this.logStream = createWriteStream(options.logPath, { flags: 'a' }).on('error', (error) =>
      options.onLogError(error),
    );
  }

  get lines(): OutputLine[] {
    return [...this.firstLines, ...this.lastLines.slice(-headAndTailLineCount)].map(({ atNs, text }) => ({
      atNs,
      text: toPlainText(text),
    }));
  }

  get omittedLineCount(): number {
    return Math.max(0, this.lineCount - 2 * headAndTailLineCount);
  }

  /** Resolves when the stream has closed. */
  capture(stream: Readable): Promise<void> {
    let partial = '';
    stream.setEncoding('utf8').on('data', (chunk: string) => {
      this.writeLog(chunk);
      const lines = `${partial}${chunk}`.split('\n');
      partial = lines.pop()?.slice(0, lineLengthMax + 1) ?? '';
      this.addLines(lines);
      if (chunk.length < throttleChunkLength) return;
      stream.pause();
      setTimeout(() => stream.resume(), throttlePauseMs);
    });
    stream.on('error', () => undefined);
    return new Promise((resolve) => {
      stream.once('close', () => {
        if (partial !== '') this.addLines([partial]);
        resolve();
      });
    });
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.logStream.end(() => resolve()));
  }

  private writeLog(chunk: string): void {
    if (this.loggedLength >= logLengthMax || !this.logStream.writable) return;
    this.loggedLength += chunk.length;
    this.logStream.write(this.loggedLength < logLengthMax ? chunk : `${chunk}\n-- later output is not logged\n`);
  }

  private addLines(texts: readonly string[]): void {
    const { nowNs, onLine, logPath } = this.options;
    const atNs = nowNs();
    const second = Math.floor(atNs / 1e9);
    if (second !== this.echoRateWindow.second) this.echoRateWindow = { second, count: 0 };
    for (const text of texts) {
      (this.lineCount++ < headAndTailLineCount ? this.firstLines : this.lastLines).push({ atNs, text });
      const count = ++this.echoRateWindow.count;
      if (count <= echoedLinesPerSecondMax) onLine(toPlainText(text));
      else if (count === echoedLinesPerSecondMax + 1) onLine(`(more output is in ${logPath})`);
    }
    if (this.lastLines.length > 2 * headAndTailLineCount) this.lastLines = this.lastLines.slice(-headAndTailLineCount);
  }
}

/** Shortens a line, and removes its colors and the carriage return of a CRLF. */
function toPlainText(line: string): string {
  const shortened = line.length > lineLengthMax ? `${line.slice(0, lineLengthMax)}…` : line;
  return stripVTControlCharacters(shortened).replace(/\r$/, '');
}
