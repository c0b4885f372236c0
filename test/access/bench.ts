// A state machine with a root user `admin`, and builders for access changes.

import type { AccessChange, Token } from '../../src/kv/access/model.js';
import type { ClientOperation, Command, CommandResult } from '../../src/kv/commands.js';
import { formatLevels } from '../../src/kv/format-level.js';
import { Bench, command, machineOf } from '../kv/helpers.js';

export const principalNamed = (user: string): string => `kvorum://c/user/${user}`;

export const userWith = (name: string, ...roles: string[]): AccessChange => ({
  kind: 'putUser',
  name,
  roles,
  limits: {},
});

export const readRole = (name: string, prefix: string, write = false): AccessChange => ({
  kind: 'putRole',
  name,
  grants: [{ form: 'prefix', start: prefix, end: undefined, read: true, write }],
  verbs: [],
});

export function tokenOf(user: string, number: number, fields: Partial<Token> = {}): Token {
  const id = number.toString(16).padStart(16, '0');
  return {
    id,
    user,
    sha256: 'h'.repeat(32),
    createdMs: 0,
    expiresMs: 0,
    note: '',
    isLogin: false,
    ...fields,
  };
}

export class AccessBench extends Bench {
  private readonly sequences = new Map<string, number>();

  constructor(level: number = formatLevels.max) {
    super();
    // The software of `Bench` has every command at level 1.
    if (level < formatLevels.max) {
      this.machine = machineOf(this.store);
      this.machine.load(() => undefined);
      this.store.drain();
    }
    this.one({ kind: 'raiseFormat', level });
    this.change(userWith('admin', 'root'));
  }

  /** The next command of a user's session, stamped as a leader would stamp it now. */
  commandOf(user: string, operation: ClientOperation, session = user): Command {
    const sequence = (this.sequences.get(session) ?? 0) + 1;
    this.sequences.set(session, sequence);
    const principal = user === 'anonymous' ? {} : { principal: principalNamed(user) };
    const { isEnabled, accessRevision } = this.machine.access.state;
    const authorization = isEnabled ? { accessRevision, isRoot: user === 'admin' } : undefined;
    return { ...command(operation, sequence, { session, ...principal }), authorization } as Command;
  }

  as(user: string, operation: ClientOperation, session = user): CommandResult['code'] {
    return this.one(this.commandOf(user, operation, session)).code;
  }

  change(...changes: AccessChange[]): CommandResult['code'] {
    return this.as('admin', { kind: 'changeAccess', changes });
  }
}
