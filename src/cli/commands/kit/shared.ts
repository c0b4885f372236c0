// Helpers for the commands that inspect `kvorum/kit` data: their prefix argument, and row output.

import { InvalidArgumentError, type Command } from 'commander';
import { KvorumError } from '../../../client/index.js';
import { checkPrefix } from '../../../kit/common/arguments.js';
import type { ErrorRecord } from '../../../kit/common/errors.js';
import { escapeControls } from '../../../base/escapes.js';
import { parseUtf8Argument } from '../../terminal/guard.js';
import { addClientFlags, type ClientFlags } from '../../terminal/options.js';
import { writeJson, writeLine } from '../../terminal/output.js';

type Cell = string | number | undefined;

/** Adds a subcommand whose first argument is a prefix that was given to the kit's function `owner`. */
export function addKitCommand(group: Command, name: string, owner: string, example: string): Command {
  const help = `the prefix given to ${owner}(), such as ${example}`;
  return addClientFlags(group.command(name)).argument('<prefix>', help, parsePrefix);
}

/** Reads the escapes of a key, so that any prefix can be typed and printed. */
export function parsePrefix(text: string): string {
  try {
    return checkPrefix(parseUtf8Argument(text));
  } catch (error) {
    throw KvorumError.is(error) ? new InvalidArgumentError(`The ${error.message}.`) : error;
  }
}

/** Prints `json` with `--json`, and otherwise the cells, separated by tabs and with `-` for a missing one. */
export function writeRow(flags: ClientFlags, json: unknown, cells: readonly Cell[]): Promise<void> {
  return flags.json ? writeJson(json) : writeLine(cells.map((cell) => escapeControls(String(cell ?? '-'))).join('\t'));
}

export function formatTime(timeMs: number): string {
  const date = new Date(timeMs);
  return Number.isNaN(date.getTime()) ? String(timeMs) : date.toISOString();
}

export function formatError(error: ErrorRecord | undefined): string | undefined {
  return error && `${error.code ?? error.name}: ${error.message}`;
}
