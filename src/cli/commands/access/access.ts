// Defines `kvorum access` and its subcommands. The YAML library is loaded only for `export` and `apply`.

import type { Command } from 'commander';
import { literalPrefixOption } from '../../terminal/literal-prefix.js';
import { addClientFlags, durationOption, type ClientFlags } from '../../terminal/options.js';
import type { ApplyFlags } from './apply.js';
import { runCheck } from './check.js';
import { runEnable } from './enable.js';
import { addExplainCommands } from './explain.js';
import { addRoleCommands } from './roles.js';
import { applyChange, addAccessChangeCommand, type AccessChangeFlags } from './shared.js';
import { addTokenCommands } from './tokens.js';
import { addUserCommands } from './users.js';

const hourMs = 3_600_000;

export function addAccessCommands(program: Command): void {
  const access = program.command('access').description('access control: users, roles and tokens');
  addAccessChangeCommand(access, 'enable')
    .description('turn access control on, and name the members that have not received it; run it as a root user')
    .action(runEnable);
  addAccessChangeCommand(access, 'disable')
    .description('turn access control off; users, roles and tokens stay')
    .action((flags: AccessChangeFlags) =>
      applyChange(flags, 'access control is off', (client, options) => client.disable(options)),
    );
  addClientFlags(access.command('check'))
    .description(
      'list recent clients that would be denied because they match no user; exits with 1 if there are any, or if no root user exists',
    )
    .addOption(durationOption('--since <time>', 'how far to look back').default(hourMs, '1h'))
    .action(runCheck);
  addUserCommands(access);
  addRoleCommands(access);
  addTokenCommands(access);
  addExplainCommands(access);
  addClientFlags(access.command('export'))
    .description('write all users and roles as YAML, without passwords and tokens')
    .argument('[file]', 'the file to write, or - for stdout', '-')
    .action(async (file: string, flags: ClientFlags) => (await import('./apply.js')).runExport(file, flags));
  addClientFlags(access.command('apply'))
    .description('make the users and roles match a file in one atomic step; those that it omits are removed')
    .argument('<file>', 'YAML or JSON as export writes it, or - for stdin')
    .option('--dry-run', 'print the changes without making them')
    .addOption(literalPrefixOption())
    .action(async (file: string, flags: ApplyFlags, command: Command) =>
      (await import('./apply.js')).runApply(file, flags, command),
    );
}
