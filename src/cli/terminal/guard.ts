// The `--guard` flag: a lock's key and fencing token, written as `key@token`. `kvorum lock` passes it to its
// command in KVORUM_GUARD, so that the command's kvorum writes are automatically rejected once the lock is
// lost.

import { InvalidArgumentError, Option, type Command } from 'commander';
import type { Guard } from '../../client/index.js';
import { tryDecodeUtf8, escapeKey, parseKey } from '../../base/escapes.js';

export interface GuardFlags {
  readonly guard?: Guard;
}

export function addGuardFlag(command: Command): Command {
  return command.addOption(
    new Option(
      '--guard <key@token>',
      'write only while this lock is held; kvorum lock sets this for the command that it runs',
    )
      .env('KVORUM_GUARD')
      .argParser(parseGuard),
  );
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
