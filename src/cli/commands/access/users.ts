// `kvorum access user`: lists, stores and removes users, and sets their limits and passwords.

import { InvalidArgumentError, type Command } from 'commander';
import { checkName } from '../../../client/access/arguments.js';
import type { AccessTable, AccessUser } from '../../../client/index.js';
import { writeRow } from '../kit/shared.js';
import { NonZeroResultError, UsageError } from '../../terminal/exit-codes.js';
import { addClientFlags, integerParser, type ClientFlags } from '../../terminal/options.js';
import { printMessage } from '../../terminal/output.js';
import { readPassword } from './password.js';
import {
  applyChange,
  applyChangeToTable,
  addAccessChangeCommand,
  refuseLosses,
  repeatableParser,
  splitList,
  withAccessApi,
  type AccessChangeFlags,
} from './shared.js';

/** `undefined` removes the limit. */
type UserLimitEntry = readonly [name: string, value: number | undefined];

type LimitChanges = Readonly<Record<string, number | undefined>>;

interface PutFlags extends AccessChangeFlags {
  readonly role?: string[];
  readonly limit?: UserLimitEntry[];
  readonly replace?: boolean;
}

const nameHelp = 'the name of the user';
const limitNames = ['sessions', 'leases', 'connections', 'streams', 'requestsPerSecond', 'writeBytesPerSecond'];
const limitNamesHelp = `${limitNames.slice(0, -1).join(', ')} or ${limitNames.at(-1)}`;

export function addUserCommands(access: Command): void {
  const user = access.command('user').alias('users').description('list and change users');
  addClientFlags(user.command('list'))
    .description('list users: name, roles, whether it has a password, and limits, separated by tabs')
    .action(printUsers);
  addAccessChangeCommand(user, 'put')
    .description('create a user, or set its roles and limits; its other limits, its password and its tokens stay')
    .argument('<name>', `${nameHelp}; the user of a certificate has the certificate's name`)
    .option('--role <name>', 'a role of the user, or root; repeatable', repeatableParser(splitList))
    .option(
      '--limit <name=n>',
      `a limit: ${limitNamesHelp}; name=none removes it; repeatable`,
      repeatableParser((text) => splitList(text).map(parseLimitChange)),
    )
    .option('--replace', 'take away the roles that are not named')
    .action(putUser);
  addAccessChangeCommand(user, 'limit')
    .description("change some of a user's limits; its roles and other limits stay")
    .argument('<name>', nameHelp)
    .argument(
      '<limits...>',
      `name=n sets a limit, and name=none removes it; the names are ${limitNamesHelp}`,
      repeatableParser((text) => splitList(text).map(parseLimitChange)),
    )
    .action(changeLimits);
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

function parseLimitChange(text: string): UserLimitEntry {
  if (!text.endsWith('=none')) return parseLimit(text);
  const name = limitNames.find((known) => text === `${known}=none`);
  if (name === undefined) throw new InvalidArgumentError(`The name must be ${limitNamesHelp}.`);
  return [name, undefined];
}

function collectLimits(entries: readonly UserLimitEntry[]): LimitChanges {
  const limits = Object.fromEntries(entries);
  const [repeated] = entries.find(([name, value]) => limits[name] !== value) ?? [];
  if (repeated === undefined) return limits;
  throw new UsageError(`the limit ${repeated} was given different values; give it once`);
}

function mergeLimits(user: AccessUser | undefined, changes: LimitChanges): AccessUser['limits'] {
  return Object.fromEntries(Object.entries({ ...user?.limits, ...changes }).filter(([, value]) => value !== undefined));
}

function findUser({ users }: AccessTable, name: string): AccessUser | undefined {
  return users.find((user) => user.name === name);
}

function putUser(name: string, flags: PutFlags, command: Command): Promise<void> {
  checkName(name, 'user');
  const changes = collectLimits(flags.limit ?? []);
  const setsOnlyLimits = flags.limit !== undefined && (flags.role ?? flags.replace) === undefined;
  return applyChangeToTable(flags, `stored the user ${name}`, (access, table, options) => {
    const user = findUser(table, name);
    const current = user?.roles ?? [];
    const roles = setsOnlyLimits ? current : [...new Set(flags.role)];
    const losses = current.filter((role) => !roles.includes(role)).map((role) => `the role ${role}`);
    refuseLosses(command, `the user ${name}`, losses);
    return access.putUser({ name, roles, limits: mergeLimits(user, changes) }, options);
  });
}

async function changeLimits(name: string, entries: readonly UserLimitEntry[], flags: AccessChangeFlags): Promise<void> {
  const changes = collectLimits(entries);
  await applyChangeToTable(flags, `changed the limits of ${name}`, async (access, table, options) => {
    const user = findUser(table, name);
    if (user === undefined) throw new NonZeroResultError('keyNotFound', `there is no user ${name}`);
    const version = await access.putUser({ name, roles: user.roles, limits: mergeLimits(user, changes) }, options);
    if (!table.isEnabled) printMessage('the limits take effect once access control is on');
    return version;
  });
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
