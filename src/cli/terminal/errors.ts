// How a command says that it failed: in words for people, or with `--json` as one object, the last line on
// stderr. That holds for every way to end with another code than 0, apart from signals that end the process
// at once.

import { CommanderError, InvalidArgumentError } from 'commander';
import { ConflictError, KvorumError } from '../../client/index.js';
import { escapeBytes, jsonOf, visible, visibleLines } from './escapes.js';
import {
  CommandEnd,
  exitCodeOf,
  exitCodes,
  exitCodeWords,
  Finding,
  UsageError,
  type ExitKind,
} from './exit-codes.js';
import { entryToJson, paint, say, sayAtOnce } from './output.js';

/** Characters of a value that a conflict shows. */
const shownCharactersMax = 200;

export class ErrorReporter {
  private readonly json: boolean;
  private isSaid = false;

  /** `json`: the command was asked for JSON. */
  constructor(json: boolean) {
    this.json = json;
    process.on('exit', (code) => this.onExit(code));
  }

  /** Says what went wrong and returns the exit code. */
  report(error: unknown): number {
    // Help and version are no errors.
    if (error instanceof CommanderError && error.exitCode === 0) return exitCodes.ok;
    const code = error instanceof CommanderError ? exitCodes.usage : exitCodeOf(error);
    if (this.json) {
      this.isSaid = true;
      say(jsonOf({ error: { ...errorToJson(error), exitCode: code } }));
    } else if (error instanceof InvalidArgumentError) {
      // A value parser that was called outside of commander, which therefore printed nothing.
      say(`${paint('red', 'error')}: ${visible(error.message)}`);
    } else if (!(error instanceof CommanderError)) {
      // What commander throws it has printed already.
      for (const line of errorLines(error)) say(line);
    }
    return code;
  }

  /** Says that kvorum itself has a fault, and ends the process. */
  endWithBug(error: unknown): never {
    const exitCode = exitCodes.failure;
    this.isSaid = true;
    if (this.json) sayAtOnce(jsonOf({ error: { ...errorToJson(error), exitCode } }));
    else sayAtOnce(`kvorum: unexpected error: ${stackOf(error)}`);
    process.exit(exitCode);
  }

  /** Some commands print what they found and end with its code: then the code is all there is to say. */
  private onExit(exitCode: number): void {
    if (!this.json || this.isSaid || exitCode === exitCodes.ok) return;
    const kind = (Object.keys(exitCodes) as ExitKind[]).find((name) => exitCodes[name] === exitCode);
    const message = kind === undefined ? `ended with ${exitCode}` : exitCodeWords[kind];
    sayAtOnce(jsonOf({ error: { code: codeOf(kind ?? 'failure'), message, exitCode } }));
  }
}

/** `keyNotFound` as `KEY_NOT_FOUND`. */
function codeOf(kind: ExitKind): string {
  return kind.replace(/[A-Z]/g, '_$&').toUpperCase();
}

function errorToJson(error: unknown): Record<string, unknown> {
  if (KvorumError.is(error)) {
    const { code, message, retryable, outcome, details } = error;
    const json = { code, message, retryable, outcome, details };
    if (!(error instanceof ConflictError)) return json;
    return { ...json, current: error.current === undefined ? null : entryToJson(error.current) };
  }
  if (error instanceof CommanderError) {
    // It is thrown with these words when help was printed since there was no command.
    const message = error.code === 'commander.help' ? 'no command was given' : error.message;
    return { code: 'USAGE', message: message.replace(/^error: /, '') };
  }
  const message = error instanceof Error ? error.message : String(error);
  if (error instanceof UsageError) return { code: 'USAGE', message };
  if (error instanceof Finding) return { code: codeOf(error.kind), message };
  if (error instanceof CommandEnd) return { code: 'COMMAND', message };
  return { code: 'INTERNAL', message };
}

function errorLines(error: unknown): string[] {
  if (KvorumError.is(error)) {
    const advice =
      error.outcome === 'unknown' ? ' (outcome unknown: check whether it was applied before you retry)' : '';
    const line = `${error.code}: ${error.message}${advice}`;
    const lines = [`${paint('red', 'error')} ${visible(line)}`];
    if (error instanceof ConflictError && error.current !== undefined) {
      const value = escapeBytes(error.current.value);
      const end = value.length > shownCharactersMax ? ' …' : '';
      lines.push(`its value is now: ${value.slice(0, shownCharactersMax)}${end}`);
    }
    return lines;
  }
  if (error instanceof CommandEnd) return [];
  if (error instanceof Finding) return [paint('red', visible(error.message))];
  // An error of the operating system, such as EACCES, says enough with its message.
  if (error instanceof UsageError || (error instanceof Error && 'syscall' in error))
    return [`${paint('red', 'error')}: ${visible(error.message)}`];
  return [`${paint('red', 'error')}: ${stackOf(error)}`];
}

function stackOf(error: unknown): string {
  return visibleLines(error instanceof Error ? (error.stack ?? error.message) : String(error));
}
