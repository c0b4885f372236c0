// Reports a command's failure as text or, with `--json`, as one object on the last line of stderr. This
// covers every non-zero exit, except by a signal that kills the process.

import { CommanderError, InvalidArgumentError } from 'commander';
import { ConflictError, KvorumError } from '../../client/index.js';
import { escapeBytes, toJsonLine, escapeControls, escapeLines } from '../../base/escapes.js';
import {
  ChildExitError,
  exitCodeForError,
  exitCodes,
  exitCodeDescriptions,
  NonZeroResultError,
  UsageError,
  type ExitKind,
} from './exit-codes.js';
import { signalOfExitCode } from './interruption.js';
import { entryToJson, colorize, printMessage, printMessageSync } from './output.js';

/** How many characters of the current value a conflict shows. */
const shownValueCharactersMax = 200;

export class ErrorReporter {
  private readonly isJson: boolean;
  private isReported = false;

  /** `json` is whether the command has `--json`. */
  constructor(isJson: boolean) {
    this.isJson = isJson;
    process.on('exit', (code) => this.onExit(code));
  }

  /** Prints the error and returns the exit code. */
  report(error: unknown): number {
    // Commander also throws after printing the help or version.
    if (error instanceof CommanderError && error.exitCode === 0) return exitCodes.ok;
    const code = error instanceof CommanderError ? exitCodes.usage : exitCodeForError(error);
    if (this.isJson) {
      this.isReported = true;
      printMessage(toJsonLine({ error: { ...errorToJson(error), exitCode: code } }));
    } else if (error instanceof InvalidArgumentError) {
      // A value parser that was called outside of commander, which therefore printed nothing.
      printMessage(`${colorize('red', 'error')}: ${escapeControls(error.message)}`);
    } else if (!(error instanceof CommanderError)) {
      // Commander has already printed its own errors.
      for (const line of errorLines(error)) printMessage(line);
    }
    return code;
  }

  /** Reports a bug in kvorum and exits. */
  reportBugAndExit(error: unknown): never {
    const exitCode = exitCodes.failure;
    this.isReported = true;
    if (this.isJson) printMessageSync(toJsonLine({ error: { ...errorToJson(error), exitCode } }));
    else printMessageSync(`kvorum: unexpected error: ${formatStack(error)}`);
    process.exit(exitCode);
  }

  /** Emits the JSON error for commands that only set an exit code after printing their result. */
  private onExit(exitCode: number): void {
    if (!this.isJson || this.isReported || exitCode === exitCodes.ok) return;
    const { kind, message } = describeExitCode(exitCode);
    printMessageSync(toJsonLine({ error: { code: exitKindToCode(kind), message, exitCode } }));
  }
}

function describeExitCode(exitCode: number): { readonly kind: ExitKind; readonly message: string } {
  const kind = (Object.keys(exitCodes) as ExitKind[]).find((name) => exitCodes[name] === exitCode);
  if (kind !== undefined) return { kind, message: exitCodeDescriptions[kind] };
  const signal = signalOfExitCode(exitCode);
  if (signal !== undefined) return { kind: 'interrupted', message: `interrupted by ${signal}` };
  return { kind: 'failure', message: `exited with code ${exitCode}` };
}

/** Converts `keyNotFound` to `KEY_NOT_FOUND`. */
function exitKindToCode(kind: ExitKind): string {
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
    // Commander throws this code after printing the help for a missing command.
    const message = error.code === 'commander.help' ? 'no command was given' : error.message;
    return { code: 'USAGE', message: message.replace(/^error: /, '') };
  }
  const message = error instanceof Error ? error.message : String(error);
  if (error instanceof UsageError) return { code: 'USAGE', message };
  if (error instanceof NonZeroResultError) return { code: exitKindToCode(error.kind), message };
  if (error instanceof ChildExitError) return { code: 'COMMAND', message };
  return { code: 'INTERNAL', message };
}

function errorLines(error: unknown): string[] {
  if (KvorumError.is(error)) {
    const advice =
      error.outcome === 'unknown' ? ' (outcome unknown: check whether it was applied before you retry)' : '';
    const line = `${error.code}: ${error.message}${advice}`;
    const lines = [`${colorize('red', 'error')} ${escapeControls(line)}`];
    if (error instanceof ConflictError && error.current !== undefined) {
      const value = escapeBytes(error.current.value);
      const end = value.length > shownValueCharactersMax ? ' …' : '';
      lines.push(`its value is now: ${value.slice(0, shownValueCharactersMax)}${end}`);
    }
    return lines;
  }
  if (error instanceof ChildExitError) return [];
  if (error instanceof NonZeroResultError) return [colorize('red', escapeControls(error.message))];
  // A system error such as EACCES needs no stack trace.
  if (error instanceof UsageError || (error instanceof Error && 'syscall' in error))
    return [`${colorize('red', 'error')}: ${escapeControls(error.message)}`];
  return [`${colorize('red', 'error')}: ${formatStack(error)}`];
}

function formatStack(error: unknown): string {
  return escapeLines(error instanceof Error ? (error.stack ?? error.message) : String(error));
}
