// `kvorum access token`, `login` and `logout`. A new token is the only output on stdout, so that a shell can
// capture it.

import { InvalidArgumentError, type Command } from 'commander';
import { randomBytes } from 'node:crypto';
import { formatTokenHash, isJwt, mintToken } from '../../../certificates/tokens.js';
import { checkName } from '../../../client/access/arguments.js';
import type { NewToken } from '../../../client/index.js';
import { omitUndefined } from '../../../client/calls/undefined-fields.js';
import { formatTime, writeRow } from '../kit/shared.js';
import { UsageError } from '../../terminal/exit-codes.js';
import { addClientFlags, parseMilliseconds, durationOption, type ClientFlags } from '../../terminal/options.js';
import { printMessage, failOnStdoutWriteError, writeJson, writeLine } from '../../terminal/output.js';
import { tokenFromEnvironment } from '../../terminal/token.js';
import { readPassword } from './password.js';
import { withAccessApi } from './shared.js';

const ttlDaysMax = 36_500;

export function addTokenCommands(access: Command): void {
  const token = access.command('token').alias('tokens').description('create, list and revoke tokens');
  addClientFlags(token.command('create'))
    .description('create a token for a user and print it; it cannot be shown again')
    .argument('<user>', 'the user that the token authenticates')
    .addOption(durationOption('--ttl <time>', 'expire after this time instead of never').argParser(parseTokenTtl))
    .option('--note <text>', 'what the token is for')
    .action(async (user: string, flags: ClientFlags & { readonly ttl?: number; readonly note?: string }) => {
      const options = { ttlMs: flags.ttl, note: flags.note };
      await printToken(flags, await withAccessApi(flags, (client) => client.createToken(user, options)));
    });
  token
    .command('generate')
    .description(
      'without a cluster: print a new token, and on stderr its hash for the file of `start --initial-access`',
    )
    .option('--json', 'print the token and its hash as JSON')
    .action(generateToken);
  addClientFlags(token.command('list'))
    .description('list tokens: ID, user, kind, creation time, expiry time and note, separated by tabs')
    .option('--user <name>', "list only this user's tokens")
    .action(printTokens);
  addClientFlags(token.command('revoke'))
    .description('revoke a token, and close the connections that use it')
    .argument('<id>', 'the ID of the token: the 16 digits after kvt_')
    .action(async (id: string, flags: ClientFlags) => {
      await withAccessApi(flags, (client) => client.revokeToken(id));
      await printRevoked(flags, id);
    });
  addClientFlags(access.command('login'))
    .description('exchange a password, from a prompt or stdin, for a token that is valid for one hour')
    .argument('<user>', 'the name of the user')
    .action(async (user: string, flags: ClientFlags) => {
      const password = await readPassword(checkName(user, 'user'), 'current');
      // KVORUM_TOKEN may hold the expired token that this login replaces.
      const guest = { ...flags, tokenVariable: undefined };
      await printToken(flags, await withAccessApi(guest, (client) => client.login(user, password)));
    });
  addClientFlags(access.command('logout')).description('end the login in KVORUM_TOKEN').action(logOut);
}

async function generateToken({ json }: Pick<ClientFlags, 'json'>): Promise<void> {
  failOnStdoutWriteError();
  const minted = mintToken({ bytes: (length) => randomBytes(length) });
  const hash = formatTokenHash(minted);
  if (json === true) return writeJson({ token: minted.text, id: minted.id, hash });
  await writeLine(minted.text);
  printMessage(`tokenHashes: [${hash}]`);
}

function parseTokenTtl(text: string): number {
  const ttlMs = parseMilliseconds(text);
  if (ttlMs >= 1_000 && ttlMs <= ttlDaysMax * 86_400_000) return ttlMs;
  throw new InvalidArgumentError(`It must be a duration from 1s to ${ttlDaysMax}d, for example 12h or 90d.`);
}

async function printToken(flags: ClientFlags, { token, id, user, expiresMs }: NewToken): Promise<void> {
  failOnStdoutWriteError();
  if (flags.json) return writeJson({ token, id, user, expiresMs: expiresMs ?? null });
  await writeLine(token);
  const expiry = expiresMs === undefined ? 'does not expire' : `expires at ${formatTime(expiresMs)}`;
  printMessage(`the token ${id} of ${user} ${expiry}`);
}

async function printTokens(flags: ClientFlags & { readonly user?: string }): Promise<void> {
  for (const token of await withAccessApi(flags, (access) => access.tokens(omitUndefined({ user: flags.user })))) {
    const { id, user, isLogin, createdMs, expiresMs, note } = token;
    const times = [formatTime(createdMs), expiresMs === undefined ? undefined : formatTime(expiresMs)];
    const cells = [id, user, isLogin ? 'login' : 'token', ...times, note || undefined];
    await writeRow(flags, { ...token, expiresMs: expiresMs ?? null }, cells);
  }
}

async function logOut(flags: ClientFlags): Promise<void> {
  if (isJwt(tokenFromEnvironment() ?? '')) {
    throw new UsageError('a JWT cannot be revoked: it is valid until it expires or its key leaves the JWKS file');
  }
  const id = await withAccessApi(flags, async (access) => {
    const { tokenId } = await access.whoami();
    if (tokenId === undefined) throw new UsageError('KVORUM_TOKEN is not set, so there is no login to end');
    await access.logout(tokenId);
    return tokenId;
  });
  await printRevoked(flags, id);
}

function printRevoked(flags: ClientFlags, id: string): Promise<void> {
  return flags.json ? writeJson({ id }) : writeLine(`revoked the token ${id}`);
}
