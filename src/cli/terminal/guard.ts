// The `--guard` flag: a lock's key and fencing token, written as `key@token`. `kvorum lock` passes it to its
// command in KVORUM_GUARD, so that the command's kvorum writes are automatically rejected once the lock is
// lost.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { tryDecodeUtf8, escapeKey, parseKey } from '../../base/escapes.js';
import { checkGuard } from '../../client/arguments.js';
import { Fence } from '../../client/calls/fences.js';
import type { Guard } from '../../client/index.js';
import { UsageError } from './exit-codes.js';
import { fullCommandName } from './typed-line.js';

/** `mirror` is missing because it writes to another cluster than the one that has the lock. */
const keyWritingCommands = [
  ...['put', 'delete', 'ttl', 'txn', 'undo', 'revert', 'import', 'lease revoke'],
  ...['skip', 'forget', 'retention', 'trim', 'untrim', 'discard-partial'].map((name) => `log ${name}`),
  ...['retry', 'cancel', 'purge', 'discard', 'retry-dead', 'discard-dead'].map((name) => `task ${name}`),
  ...['send', 'limit', 'pause', 'resume', 'unschedule'].map((name) => `task ${name}`),
];

/** These write keys of their own at full speed, and a guard would change what they measure. */
const loadCommands = ['bench', 'chaos'];

/** Gives `--guard` to a command that writes keys, and sets its flag `guards`, which `withClient` applies. */
export function addGuardFlag(command: Command): void {
  const name = fullCommandName(command);
  if (loadCommands.includes(name)) command.hook('preAction', refuseUnguardedLoad);
  if (!keyWritingCommands.includes(name)) return;
  const help = 'write only while this lock is held; kvorum lock sets this for the command that it runs';
  command.addOption(new Option('--guard <key@token>', help).env('KVORUM_GUARD').argParser(parseGuard));
  command.hook('preAction', () => {
    const { guard } = command.opts<{ guard?: Guard }>();
    if (guard === undefined) return;
    const outer = command.getOptionValueSource('guard') === 'env' ? readOuterGuards().map(parseGuard) : [];
    command.setOptionValue('guards', [...outer, guard]);
  });
}

function refuseUnguardedLoad(command: Command): void {
  if (process.env['KVORUM_GUARD'] === undefined || command.getOptionValue('endpoints') === undefined) return;
  throw new UsageError(
    `KVORUM_GUARD is set, but ${command.name()} cannot guard its writes to a running cluster; to write without the lock, put env -u KVORUM_GUARD before the command`,
  );
}

function readOuterGuards(): string[] {
  return process.env['KVORUM_OUTER_GUARDS']?.split('\n') ?? [];
}

/**
 * The variables that guard the writes of a command that runs under `lock`. If this process itself runs under locks of the
 * same cluster, those writes need them too.
 */
export function guardEnvVariables(lock: Guard, isSameCluster: boolean): NodeJS.ProcessEnv {
  const enclosing = isSameCluster ? process.env['KVORUM_GUARD'] : undefined;
  return {
    KVORUM_GUARD: formatGuard(lock),
    KVORUM_OUTER_GUARDS: enclosing === undefined ? undefined : [...readOuterGuards(), enclosing].join('\n'),
  };
}

/** Runs `action` so that each of its writes through `client` needs all of the locks. */
export function runGuarded<T>(client: object, [first, ...others]: readonly Guard[], action: () => T): T {
  const guard = checkGuard(first);
  if (guard === undefined) return action();
  return new Fence(client, undefined, guard).run(() => runGuarded(client, others, action));
}

export function formatGuard({ key, token }: Guard): string {
  return `${escapeKey(Buffer.from(key))}@${token}`;
}

export function parseGuard(text: string): Guard {
  // The key itself may contain an @.
  const [, key = '', token] = /^(.+)@([1-9]\d*)$/s.exec(text) ?? [];
  if (token === undefined) {
    throw new InvalidArgumentError('It must have the form <lock key>@<fencing token>, such as jobs/1f@42.');
  }
  return { key: parseUtf8Argument(key), token: Number(token) };
}

/** Like `parseKey`, for arguments that must be valid UTF-8. */
export function parseUtf8Argument(text: string): string {
  const decoded = tryDecodeUtf8(parseKey(text));
  if (decoded !== undefined) return decoded;
  throw new InvalidArgumentError('It must be text: its bytes are not UTF-8.');
}
