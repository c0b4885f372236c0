// Mutants of logins, and of the rules that keep one user from starving another.

import { findTestFile } from '../tiers.js';
import type { Mutant } from './mutant.js';

const tests = {
  onlyEtcd: ['access/etcd-logins', 'only an etcd login is extended by use, and it ends an hour after its last use'],
  streams: ['access/etcd-logins', 'extends its login on all nodes, also across a leader change'],
  extension: ['access/login-state', 'only forward, and survives a restart'],
  level: ['access/login-state', 'sliding logins and their extensions need format level 10'],
  renewal: ['access/login-state', 'a renewal needs write access to all keys that the lease has at that moment'],
  stored: ['access/password-checks', 'a remembered password ends with the stored hash'],
  guesses: ['access/password-checks', 'a remembered password allows no more guesses than the back-off does'],
  tokens: ['access/fairness', 'each write is authorized by its own token'],
  records: ['access/fairness', 'request records cannot be used to store data'],
} as const;

type Row = readonly [name: string, test: keyof typeof tests, file: string, find: string, replace: string];

const checks = 'server/access/password-checks.ts';
const records = 'server/access/request-records.ts';

/** New rows go last, because a row's position is its id. */
const rows: readonly Row[] = [
  ['every login slides', 'onlyEtcd', 'server/access/logins.ts', 'login.frame.isSliding === true &&', ''],
  [
    'an open stream is no use',
    'streams',
    'server/access/login-activity.ts',
    'of this.streamCountsById.keys()',
    'of []',
  ],
  [
    'any token can be extended',
    'extension',
    'kv/operations/access/edit.ts',
    'token?.isSliding === true && expiresMs',
    'token && expiresMs',
  ],
  ['logins slide beside older nodes', 'level', 'kv/format-level.ts', 'slidingLogin: 10', 'slidingLogin: 9'],
  ['renewals are checked beside older nodes', 'renewal', 'kv/format-level.ts', 'renewalRights: 10', 'renewalRights: 9'],
  ['a renewal needs no right', 'renewal', 'kv/operations/lease-access.ts', '!checksKeys ||', 'true ||'],
  [
    'a cached right covers a new key',
    'renewal',
    'kv/tables/leases.ts',
    'this.addKey(lease, key); this.keyCheckCache.delete(lease);',
    'this.addKey(lease, key);',
  ],
  [
    'a remembered password outlives its user',
    'stored',
    checks,
    '?.passwordHash; const digest',
    '?.passwordHash ?? this.verifiedByUser.get(user)?.storedHash; const digest',
  ],
  [
    'a guess counts only once it is hashed',
    'guesses',
    checks,
    'if (isKnown) this.backoff.recordFailure(address, user, digest);',
    '',
  ],
  [
    'a shared engine writes without the token',
    'tokens',
    'gateway/engine.ts',
    'this.network.requesterByRequest.set(pending, own);',
    '',
  ],
  ['a reader may store records', 'records', records, ' && write.size > 0', ''],
  ['a record may be large', 'records', records, ' && value.length <= recordBytesMax', ''],
];

export const loginMutants: readonly Mutant[] = rows.map(([name, test, file, find, replace], at) => ({
  id: `LG${at + 1}`,
  name,
  test: { file: findTestFile(`test/${tests[test][0]}`), name: tests[test][1] },
  edits: [{ file, find, replace }],
}));
