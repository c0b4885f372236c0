// `kvorum access explain` and `whoami`: what a user may do, and who the caller is.

import { Argument, Option, type Command } from 'commander';
import type { AccessQuestion } from '../../../client/index.js';
import { omitUndefined } from '../../../client/calls/undefined-fields.js';
import { addRangeFlags, keyHelp, rangeFromFlags, type RangeFlags } from '../keys.js';
import { formatTime } from '../kit/shared.js';
import { parseKey, escapeControls } from '../../../base/escapes.js';
import { exitCodes, UsageError } from '../../terminal/exit-codes.js';
import { addClientFlags, type ClientFlags } from '../../terminal/options.js';
import { writeJson, writeLine } from '../../terminal/output.js';
import { describeGrant, grantToJson } from './grants.js';
import { withAccessApi } from './shared.js';

type AccessRight = AccessQuestion['right'];

interface ExplainFlags extends ClientFlags, RangeFlags {
  readonly user?: string;
  readonly all?: boolean;
}

export function addExplainCommands(access: Command): void {
  addClientFlags(access.command('whoami'))
    .description('print your user and roles, and whether access control is on')
    .action(printIdentity);
  addRangeFlags(addClientFlags(access.command('explain')))
    .description('print whether a user has a right, and which grants allow it; exits with 7 if it does not')
    .addArgument(
      new Argument('<right>', 'read, write, backup or operate').choices(['read', 'write', 'backup', 'operate']),
    )
    .argument('[key]', keyHelp, parseKey)
    .addOption(new Option('--all', 'ask about every key').conflicts(['prefix', 'start', 'end']))
    .option('--user <name>', 'the user to check (default: you)')
    .action(runExplain);
}

async function printIdentity(flags: ClientFlags): Promise<void> {
  const identity = await withAccessApi(flags, (access) => access.whoami());
  const { isEnabled, principal, user, exists, roles, tokenId, expiresMs } = identity;
  if (flags.json)
    return writeJson({
      ...identity,
      user: user ?? null,
      tokenId: tokenId ?? null,
      expiresMs: expiresMs ?? null,
    });
  await writeLine(`user: ${user ?? principal}${exists ? '' : ' (does not exist)'}`);
  await writeLine(`roles: ${roles.join(', ') || 'none'}`);
  const expiry = expiresMs === undefined ? '' : `, expires at ${formatTime(expiresMs)}`;
  if (tokenId !== undefined) await writeLine(`token: ${tokenId}${expiry}`);
  await writeLine(`access control: ${isEnabled ? 'on' : 'off'}`);
}

async function runExplain(right: AccessRight, key: Uint8Array | undefined, flags: ExplainFlags): Promise<void> {
  const question = { ...omitUndefined({ user: flags.user }), right, ...selectKeys(right, key, flags) };
  const { isAllowed, reason, roles, grants } = await withAccessApi(flags, (access) => access.explain(question));
  if (!isAllowed) process.exitCode = exitCodes.denied;
  if (flags.json) {
    const deciding = grants.map((grant) => ({ role: grant.role, ...grantToJson(grant) }));
    return writeJson({ isAllowed, reason, roles, grants: deciding });
  }
  await writeLine(`${isAllowed ? 'allowed' : 'denied'}: ${escapeControls(reason)}`);
  if (grants.length > 1) for (const grant of grants) await writeLine(`  ${grant.role}: ${describeGrant(grant)}`);
}

function selectKeys(
  right: AccessRight,
  key: Uint8Array | undefined,
  flags: ExplainFlags,
): Omit<AccessQuestion, 'right'> {
  const given = [key, rangeFromFlags(flags), flags.all].filter((each) => each !== undefined).length;
  if (right === 'backup' || right === 'operate') {
    if (given > 0) throw new UsageError(`${right} does not depend on keys; omit the key and the range`);
    return {};
  }
  if (given !== 1) throw new UsageError(`${right} needs either a key, or --prefix, or --start and --end, or --all`);
  const { prefix, start = '', end } = flags;
  if (key !== undefined) return { key };
  if (flags.all) return { prefix: '' };
  return prefix === undefined ? omitUndefined({ start, end }) : { prefix };
}
