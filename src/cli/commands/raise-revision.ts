// `kvorum raise-revision`: moves the cluster's revision forward, for a cluster that takes over from another one.

import type { Command } from 'commander';
import { addClientFlags, integerParser, withClient, type ClientFlags } from '../terminal/options.js';
import { writeJson, writeLine } from '../terminal/output.js';

export function addRaiseRevisionCommand(program: Command): void {
  addClientFlags(program.command('raise-revision'))
    .description('move the revision forward, so that later fencing tokens are higher; it cannot be undone')
    .argument('<revision>', 'the minimum new revision; rounded up to a multiple of 2^20', integerParser(1))
    .action(async (wanted: number, flags: ClientFlags) => {
      const revision = await withClient(flags, (client) => client.raiseRevision(wanted, { timeoutMs: flags.timeout }));
      if (flags.json) await writeJson({ revision });
      else await writeLine(`the cluster is at revision ${revision}`);
    });
}
