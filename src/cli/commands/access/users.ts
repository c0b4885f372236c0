// `kvorum access user`: lists, stores and removes users, and sets their limits and passwords.

import { InvalidArgumentError, type Command } from 'commander';
import { checkName } from '../../../client/access/arguments.js';
import {
  KvorumError,
  type Access,
  type AccessChangeOptions,
  type AccessVersion,
  type CallOptions,
  type Kvorum,
} from '../../../client/index.js';
import { connectBeforeAdvisoryRead } from '../../advisory-read.js';
import { writeRow } from '../kit/shared.js';
import { NonZeroResultError } from '../../terminal/exit-codes.js';
import { addClientFlags, integerParser, type ClientFlags } from '../../terminal/options.js';
import { printMessage } from '../../terminal/output.js';
import { readPassword } from './password.js';
import {
  applyChange,
  addAccessChangeCommand,
  repeatableParser,
  splitList,
  warnOfLosses,
  withAccessApi,
  type AccessChangeFlags,
} from './shared.js';

/** `undefined` removes the limit. */
type UserLimitEntry = readonly [name: string, value: number | undefined];

interface PutFlags extends AccessChangeFlags {
  readonly role?: string[];
  readonly limit?: UserLimitEntry[];
}

const nameHelp = 'the name of the user';
const limitNames = ['sessions', 'leases', 'connections', 'streams', 'requestsPerSecond', 'writeBytesPerSecond'];
const limitNamesHelp = `${limitNames.slice(0, -1).join(', ')} or ${limitNames.at(-1)}`;
/** How often `user limit` reads the users again because another change came first. */
const conflictsMax = 10;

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
      `a limit: ${limitNamesHelp}; repeatable`,
      repeatableParser((text) => splitList(text).map(parseLimit)),
    )
    .action(putUser);
  addAccessChangeCommand(user, 'limit')
    .description("change some of a user's limits; its roles and other limits stay")
    .argument('<name>', nameHelp)
    .argument(
      '<limits...>',
      `name=n sets a limit, and name=none removes it; the names are ${limitNamesHelp}`,
      repeatableParser((text) => splitList(text).map(parseLimitChange)),
    )
    .action((name: string, entries: UserLimitEntry[], flags: AccessChangeFlags) =>
      applyChange(flags, `changed the limits of ${name}`, (client, { ifVersion }) =>
        changeLimits(client, name, collectLimits(entries), ifVersion),
      ),
    );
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

function collectLimits(entries: readonly UserLimitEntry[]): Record<string, number | undefined> {
  const limits = Object.fromEntries(entries);
  const repeated = new Set(entries.filter(([name, value]) => limits[name] !== value).map(([name]) => name));
  for (const name of repeated) printMessage(`warning: ${name} was given more than once; only its last value is used`);
  return limits;
}

function putUser(name: string, flags: PutFlags): Promise<void> {
  const definition = { name, roles: [...new Set(flags.role)], limits: collectLimits(flags.limit ?? []) };
  const readLosses = async (access: Access, options: CallOptions): Promise<string[]> => {
    const users = await access.users(options);
    const { roles = [], limits = {} } = users.find((user) => user.name === name) ?? {};
    const lostLimits = Object.entries(limits).filter(([limit]) => !Object.hasOwn(definition.limits, limit));
    return [
      ...roles.filter((role) => !definition.roles.includes(role)).map((role) => `the role ${role}`),
      ...lostLimits.map(([limit, value]) => `the limit ${limit}=${String(value)}`),
    ];
  };
  const advice = 'put replaces all roles and limits, and kvorum access user limit changes only limits';
  const put = async (access: Access, options: AccessChangeOptions, client: Kvorum): Promise<AccessVersion> => {
    await warnOfLosses(client, `the user ${name}`, readLosses, advice);
    return access.putUser(definition, options);
  };
  return applyChange(flags, `stored the user ${name}`, put, connectBeforeAdvisoryRead);
}

/** The write is conditional on the version that was read, so it cannot bring back a role that was just revoked. */
async function changeLimits(
  access: Access,
  name: string,
  changes: Readonly<Record<string, number | undefined>>,
  ifVersion: number | undefined,
): Promise<AccessVersion> {
  for (let conflicts = 0; ; conflicts++) {
    const { users, version, isEnabled } = await access.table();
    const user = users.find((one) => one.name === name);
    if (user === undefined) throw new NonZeroResultError('keyNotFound', `there is no user ${name}`);
    if (!isEnabled && conflicts === 0) printMessage('warning: limits apply only while access control is on');
    const limits = Object.entries({ ...user.limits, ...changes }).filter(([, value]) => value !== undefined);
    const definition = { name, roles: user.roles, limits: Object.fromEntries(limits) };
    try {
      return await access.putUser(definition, { ifVersion: ifVersion ?? version });
    } catch (error) {
      if (!KvorumError.is(error, 'CONFLICT') || ifVersion !== undefined || conflicts === conflictsMax) throw error;
    }
  }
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
