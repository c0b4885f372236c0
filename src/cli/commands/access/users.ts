// `kvorum access user`: lists, stores and removes users, and sets their passwords.

import { InvalidArgumentError, type Command } from 'commander';
import { checkName } from '../../../client/access/arguments.js';
import { writeRow } from '../kit/shared.js';
import { addClientFlags, integerParser, type ClientFlags } from '../../terminal/options.js';
import { readPassword } from './password.js';
import {
  applyChange,
  addAccessChangeCommand,
  repeatableParser,
  splitList,
  withAccessApi,
  type AccessChangeFlags,
} from './shared.js';

type UserLimitEntry = readonly [name: string, value: number];

interface PutFlags extends AccessChangeFlags {
  readonly role?: string[];
  readonly limit?: UserLimitEntry[];
}

const nameHelp = 'the name of the user';

export function addUserCommands(access: Command): void {
  const user = access.command('user').alias('users').description('list and change users');
  addClientFlags(user.command('list'))
    .description('list users: name, roles, whether it has a password, and limits, separated by tabs')
    .action(printUsers);
  addAccessChangeCommand(user, 'put')
    .description('create a user, or replace its roles and limits; its password and tokens stay')
    .argument('<name>', `${nameHelp}; the user of a certificate has the certificate's name`)
    .option('--role <name>', 'a role of the user, or root; repeatable', repeatableParser(splitList))
    .option(
      '--limit <name=n>',
      'a limit: sessions, leases, connections, streams, requestsPerSecond or writeBytesPerSecond; repeatable',
      repeatableParser((text) => splitList(text).map(parseLimit)),
    )
    .action((name: string, flags: PutFlags) => {
      const definition = {
        name,
        roles: [...new Set(flags.role)],
        limits: Object.fromEntries(flags.limit ?? []),
      };
      return applyChange(flags, `stored the user ${name}`, (client, options) => client.putUser(definition, options));
    });
  addAccessChangeCommand(user, 'remove')
    .description('remove a user and its tokens')
    .argument('<name>', nameHelp)
    .action((name: string, flags: AccessChangeFlags) =>
      applyChange(flags, `removed the user ${name}`, (client, options) => client.removeUser(name, options)),
    );
  addAccessChangeCommand(user, 'password')
    .description("set a user's password from a prompt or stdin, and end the user's logins")
    .argument('<name>', nameHelp)
    .option('--remove', 'remove the password instead')
    .action(setPassword);
}

function parseLimit(text: string): UserLimitEntry {
  const [, name, value] = /^(\w+)=(.*)$/.exec(text) ?? [];
  if (name === undefined || value === undefined)
    throw new InvalidArgumentError('It must be a name and a number, such as requestsPerSecond=500.');
  return [name, integerParser(1)(value)];
}

async function printUsers(flags: ClientFlags): Promise<void> {
  for (const user of await withAccessApi(flags, (access) => access.users())) {
    const limits = Object.entries(user.limits).map(([name, value]) => `${name}=${value}`);
    const password = user.hasPassword ? 'password' : undefined;
    await writeRow(flags, user, [user.name, user.roles.join() || undefined, password, limits.join() || undefined]);
  }
}

async function setPassword(name: string, flags: AccessChangeFlags & { readonly remove?: boolean }): Promise<void> {
  const password = flags.remove ? null : await readPassword(checkName(name, 'user'), 'new');
  const done = `${flags.remove ? 'removed' : 'set'} the password of ${name}`;
  await applyChange(flags, done, (access, options) => access.setPassword(name, password, options));
}
