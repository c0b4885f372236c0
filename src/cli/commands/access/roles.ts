// `kvorum access role`: lists, stores and removes roles.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { checkName } from '../../../client/access/arguments.js';
import type { AccessGrant, AccessVerb } from '../../../client/index.js';
import { writeRow } from '../kit/shared.js';
import { parseKey } from '../../../base/escapes.js';
import { checkPrefixEnds, literalPrefixOption } from '../../terminal/literal-prefix.js';
import { addClientFlags, choiceListParser, type ClientFlags } from '../../terminal/options.js';
import { describeGrant, grantToJson, isCovered, listNewPrefixes } from './grants.js';
import {
  applyChange,
  applyChangeToTable,
  addAccessChangeCommand,
  refuseLosses,
  repeatableParser,
  withAccessApi,
  type AccessChangeFlags,
} from './shared.js';

const permissionsByName = {
  read: { read: true },
  write: { write: true },
  'read-write': { read: true, write: true },
} as const;

interface PutFlags extends AccessChangeFlags {
  readonly read?: Uint8Array[];
  readonly write?: Uint8Array[];
  readonly readWrite?: Uint8Array[];
  readonly allKeys?: keyof typeof permissionsByName;
  readonly verb?: AccessVerb[];
}

export function addRoleCommands(access: Command): void {
  const role = access.command('role').alias('roles').description('list and change roles');
  addClientFlags(role.command('list'))
    .description('list roles: name, grants and verbs, separated by tabs')
    .action(printRoles);
  const prefixes = repeatableParser(parsePrefix);
  addAccessChangeCommand(role, 'put')
    .description('create a role, or set its grants and verbs; for grants on single keys or ranges, use access apply')
    .argument('<name>', 'the name of the role')
    .option('--read <prefix>', 'allow reading this prefix; repeatable', prefixes)
    .option('--write <prefix>', 'allow plain puts and deletes in this prefix; repeatable', prefixes)
    .option('--read-write <prefix>', 'allow both; repeatable', prefixes)
    .addOption(
      new Option('--all-keys <right>', 'grant read or write access to all keys').choices(
        Object.keys(permissionsByName),
      ),
    )
    .option(
      '--verb <verb>',
      'allow backup (which reads everything) or operate (compact, scrub, upgrade, change members); repeatable',
      repeatableParser(choiceListParser<AccessVerb>(['backup', 'operate'])),
    )
    .option('--replace', 'take away the grants and verbs that are not named')
    .addOption(literalPrefixOption())
    .action(putRole);
  addAccessChangeCommand(role, 'remove')
    .description('remove a role, and revoke it from all users that have it')
    .argument('<name>', 'the name of the role')
    .action((name: string, flags: AccessChangeFlags) =>
      applyChange(flags, `removed the role ${name}`, (client, options) => client.removeRole(name, options)),
    );
}

function putRole(name: string, flags: PutFlags, command: Command): Promise<void> {
  const definition = { name: checkName(name, 'role'), grants: grantsFromFlags(flags), verbs: flags.verb ?? [] };
  return applyChangeToTable(flags, `stored the role ${name}`, (access, table, options) => {
    checkPrefixEnds(command, listNewPrefixes(table, [definition]));
    const { grants = [], verbs = [] } = table.roles.find((role) => role.name === name) ?? {};
    refuseLosses(command, `the role ${name}`, [
      ...grants.filter((grant) => !isCovered(grant, definition.grants)).map((one) => `the grant ${describeGrant(one)}`),
      ...verbs.filter((verb) => !definition.verbs.includes(verb)).map((verb) => `the verb ${verb}`),
    ]);
    return access.putRole(definition, options);
  });
}

/** Rejects an empty prefix, so that an unset shell variable cannot grant every key. */
function parsePrefix(text: string): Uint8Array[] {
  if (text === '') throw new InvalidArgumentError('It must not be empty. To grant every key, use --all-keys.');
  return [parseKey(text)];
}

function grantsFromFlags({ read = [], write = [], readWrite = [], allKeys }: PutFlags): AccessGrant[] {
  return [
    ...readWrite.map((prefix) => ({ prefix, ...permissionsByName['read-write'] })),
    ...read.map((prefix) => ({ prefix, ...permissionsByName.read })),
    ...write.map((prefix) => ({ prefix, ...permissionsByName.write })),
    ...(allKeys === undefined ? [] : [{ prefix: '', ...permissionsByName[allKeys] }]),
  ];
}

async function printRoles(flags: ClientFlags): Promise<void> {
  for (const { name, grants, verbs } of await withAccessApi(flags, (access) => access.roles())) {
    const cells = [name, grants.map(describeGrant).join(', ') || undefined, verbs.join() || undefined];
    await writeRow(flags, { name, grants: grants.map(grantToJson), verbs }, cells);
  }
}
