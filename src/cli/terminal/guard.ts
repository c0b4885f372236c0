// The lock that guards a write, as text: the key by which it is held, `@`, and the token. `kvorum lock` gives
// it to its command in KVORUM_GUARD, so that whatever kvorum writes there is refused once the lock is lost,
// without anybody having to think of it.

import { InvalidArgumentError, Option, type Command } from 'commander';
import type { Guard } from '../../client/index.js';
import { decodeText, escapeKey, parseKey } from './escapes.js';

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

export function guardText({ key, token }: Guard): string {
  return `${escapeKey(Buffer.from(key))}@${token}`;
}

export function parseGuard(text: string): Guard {
  // A key may hold an @ too.
  const [, key = '', token] = /^(.+)@([1-9]\d*)$/s.exec(text) ?? [];
  if (token === undefined) {
    throw new InvalidArgumentError('It must be the key of a lock, @ and its token, such as jobs/1f@42.');
  }
  return { key: parseText(key), token: Number(token) };
}

/** As `parseKey`, for what must be text. */
export function parseText(text: string): string {
  const decoded = decodeText(parseKey(text));
  if (decoded !== undefined) return decoded;
  throw new InvalidArgumentError('It must be text: its bytes are not UTF-8.');
}
