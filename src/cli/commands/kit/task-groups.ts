// `kvorum task purge` and `kvorum task cancel --group`: remove the tasks of one group.

import { Option, type Command } from 'commander';
import { TaskAdmin } from '../../../kit/task/admin/admin.js';
import { parseNonEmpty, withClient, type ClientFlags } from '../../terminal/options.js';
import { writeRow } from './shared.js';

export interface GroupFlags extends ClientFlags {
  readonly group?: string;
}

export function groupOption(help: string): Option {
  return new Option('--group <name>', help).argParser(parseNonEmpty);
}

/** The options of a call of the kit, which refuses a group that is `undefined`. */
export function selectGroup({ group }: GroupFlags): { group?: string } {
  return group === undefined ? {} : { group };
}

export function addPurgeCommand(command: Command): void {
  command
    .description("cancel a group's unfinished tasks, and delete all of its tasks, results, schedules and limits")
    .addOption(groupOption('the group to delete').makeOptionMandatory())
    .option('--force', 'discard unfinished tasks without their undos or confirms, instead of waiting for workers')
    .action(purge);
}

export async function cancelGroup(prefix: string, group: string, flags: ClientFlags): Promise<void> {
  const { changed } = await withClient(flags, (client) => new TaskAdmin(client, prefix).cancelGroup({ group }));
  await writeRow(flags, { changed }, [`cancelled ${changed}`]);
}

async function purge(
  prefix: string,
  flags: Required<Pick<GroupFlags, 'group'>> & ClientFlags & { force?: boolean },
): Promise<void> {
  const { group, force } = flags;
  const { changed } = await withClient(flags, (client) => new TaskAdmin(client, prefix).purge({ group, force }));
  await writeRow(flags, { changed }, [`purged ${changed}`]);
}
