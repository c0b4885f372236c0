// Helpers for the subcommands of `kvorum access`: connecting, applying changes to users and roles, and
// parsing repeatable options.

import type { Command } from 'commander';
import {
  KvorumError,
  type Access,
  type AccessChangeOptions,
  type AccessTable,
  type AccessVersion,
} from '../../../client/index.js';
import { addClientFlags, integerParser, withClient, type ClientFlags } from '../../terminal/options.js';
import { printMessage, writeJson, writeLine } from '../../terminal/output.js';

export interface AccessChangeFlags extends ClientFlags {
  readonly ifVersion?: number;
}

export function withAccessApi<T>(flags: ClientFlags, action: (access: Access) => Promise<T>): Promise<T> {
  return withClient(flags, ({ access }) => action(access));
}

/** Adds a subcommand that changes users or roles, or enables or disables access control. */
export function addAccessChangeCommand(group: Command, name: string): Command {
  const help = 'apply only if users and roles are unchanged since this version, as printed by access export';
  return addClientFlags(group.command(name)).option('--if-version <version>', help, integerParser(0));
}

/** Makes a change, and prints `done` with the table's new version. */
export async function applyChange(
  flags: AccessChangeFlags,
  done: string,
  action: (access: Access, options: AccessChangeOptions) => Promise<AccessVersion>,
): Promise<void> {
  const { version } = await withAccessApi(flags, (access) => action(access, { ifVersion: flags.ifVersion }));
  await (flags.json ? writeJson({ version }) : writeLine(`${done} (version ${version})`));
}

/** Warns of what a `put` is about to remove. `listLosses` gets the current users and roles. */
export async function warnOfLosses(
  access: Access,
  subject: string,
  listLosses: (table: AccessTable) => readonly string[],
  advice: string,
): Promise<void> {
  const table = await access.table().catch((error: unknown) => {
    // The change itself then reports the missing right.
    if (!KvorumError.is(error, 'DENIED')) throw error;
  });
  const losses = table ? listLosses(table) : [];
  if (losses.length > 0) printMessage(`warning: ${subject} loses ${losses.join(', ')}; ${advice}`);
}

/** A parser for an option that may be given several times. */
export function repeatableParser<T>(parse: (text: string) => readonly T[]): (text: string, earlier?: T[]) => T[] {
  return (text, earlier = []) => [...earlier, ...parse(text)];
}

export function splitList(text: string): string[] {
  return text.split(',').map((part) => part.trim());
}
