// Helpers for the subcommands of `kvorum access`: connecting, applying changes to users and roles, and
// parsing repeatable options.

import type { Command } from 'commander';
import type { Access, AccessChangeOptions, AccessVersion, CallOptions, Kvorum } from '../../../client/index.js';
import { omitUndefined } from '../../../client/calls/undefined-fields.js';
import { tryAdvisoryRead } from '../../advisory-read.js';
import {
  addClientFlags,
  integerParser,
  withClient,
  type ClientFlags,
  type WithClientOptions,
} from '../../terminal/options.js';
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
  action: (access: Access, options: AccessChangeOptions, client: Kvorum) => Promise<AccessVersion>,
  connection?: WithClientOptions,
): Promise<void> {
  const options = omitUndefined({ ifVersion: flags.ifVersion });
  const { version } = await withClient(flags, (client) => action(client.access, options, client), connection);
  await (flags.json ? writeJson({ version }) : writeLine(`${done} (version ${version})`));
}

/** Warns of what a `put` is about to remove. `readLosses` compares it with the current user or role. */
export async function warnOfLosses(
  client: Kvorum,
  subject: string,
  readLosses: (access: Access, options: CallOptions) => Promise<readonly string[]>,
  advice: string,
): Promise<void> {
  const losses = await tryAdvisoryRead(client, {
    subject: `the check of what ${subject} loses`,
    advice,
    needs: 'root',
    // The change itself then reports the missing right.
    isQuietWithoutRights: true,
    read: (options) => readLosses(client.access, options),
  });
  if (losses?.length) printMessage(`warning: ${subject} loses ${losses.join(', ')}; ${advice}`);
}

/** A parser for an option that may be given several times. */
export function repeatableParser<T>(parse: (text: string) => readonly T[]): (text: string, earlier?: T[]) => T[] {
  return (text, earlier = []) => [...earlier, ...parse(text)];
}

export function splitList(text: string): string[] {
  return text.split(',').map((part) => part.trim());
}
