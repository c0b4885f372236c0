// Helpers for the subcommands of `kvorum access`: connecting, applying changes to users and roles, and
// parsing repeatable options.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import {
  KvorumError,
  type Access,
  type AccessChangeOptions,
  type AccessTable,
  type AccessVersion,
} from '../../../client/index.js';
import { omitUndefined } from '../../../client/calls/undefined-fields.js';
import { NonZeroResultError } from '../../terminal/exit-codes.js';
import { addClientFlags, integerParser, withClient, type ClientFlags } from '../../terminal/options.js';
import { writeJson, writeLine } from '../../terminal/output.js';
import { correctedCommand } from '../../terminal/typed-line.js';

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
  const options = omitUndefined({ ifVersion: flags.ifVersion });
  const { version } = await withClient(flags, (client) => action(client.access, options));
  await (flags.json ? writeJson({ version }) : writeLine(`${done} (version ${version})`));
}

/** The longest pause before a change is retried. It is random, so that parallel commands take turns. */
const retryPauseMsMax = 50;

/**
 * Like `applyChange`, for a change that depends on the current users and roles. The write is conditional on the version
 * that was read, so it cannot bring back what was just revoked.
 */
export function applyChangeToTable(
  flags: AccessChangeFlags,
  done: string,
  action: (access: Access, table: AccessTable, options: AccessChangeOptions) => Promise<AccessVersion>,
): Promise<void> {
  const endMs = performance.now() + flags.timeout;
  return applyChange(flags, done, async (access, { ifVersion }) => {
    for (;;) {
      const table = await access.table();
      try {
        return await action(access, table, { ifVersion: ifVersion ?? table.version });
      } catch (error) {
        if (!KvorumError.is(error, 'CONFLICT') || ifVersion !== undefined || performance.now() >= endMs) throw error;
      }
      await sleep(Math.random() * retryPauseMsMax);
    }
  });
}

/** Refuses a `put` that would take rights away, unless it has `--replace`. */
export function refuseLosses(command: Command, subject: string, losses: readonly string[]): void {
  if (losses.length === 0 || command.getOptionValue('replace') === true) return;
  const replacing = correctedCommand(command, { add: ['--replace'] });
  throw new NonZeroResultError(
    'conflict',
    `${subject} would lose ${losses.join(', ')}, so nothing was changed; also name what it should keep, or to take the rest away, run: ${replacing}`,
  );
}

/** A parser for an option that may be given several times. */
export function repeatableParser<T>(parse: (text: string) => readonly T[]): (text: string, earlier?: T[]) => T[] {
  return (text, earlier = []) => [...earlier, ...parse(text)];
}

export function splitList(text: string): string[] {
  return text.split(',').map((part) => part.trim());
}
