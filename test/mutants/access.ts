// Mutants of access control: one for each check.

import type { Mutant } from './mutant.js';

const tests = {
  table: ['access/rights', 'every operation needs exactly the rights in the table'],
  restore: ['access/rights', 'the table holds after a restore, which keeps passwords but no tokens'],
  topics: ['access/rights', 'a stream topic without a rule needs root, and a scrub needs operate'],
  model: ['access/model', 'a range is allowed exactly if every key in it has a grant'],
  stamp: [
    'access/state',
    'that was authorized before a right was taken away is refused, and its refusal is not stored',
  ],
  ownerless: [
    'access/state',
    "a lease without an owner is anonymous's, anyone may keep it, and root may revoke every lease",
  ],
  shared: ['access/state', 'a shared lease needs write access to all its keys'],
  share: ['access/state', 'a user gets only its share of sessions and leases, also after a restart'],
  raced: ['access/state', 'fails if the password has changed since it was checked'],
  level: ['access/state', 'cannot be changed below format level 8'],
  root: ['access/api', 'only a root user can enable, and the last root user stays'],
  badToken: ['access/api', 'a bad token never falls back to anonymous'],
  userTokens: ['access/api', 'two tokens of one user share its leases, and go with the user'],
  login: ['access/api', 'a login makes a token that ends with the password, and failures look alike'],
  granted: ['access/gate', 'a right that was just granted elsewhere is not refused'],
  stale: ['access/gate', 'a node without a recent confirmation serves no stale reads and ends its watches'],
  catchingUp: ['access/gate', 'a node that is catching up serves no keys by a table that predates enable'],
  probe: ['access/gate', 'the probe key reads as absent without a grant, and decisions are observed'],
  watch: [
    'access/revocation',
    'a watch ends when it loses its right, before any later change, and others continue',
  ],
  closes: ['access/revocation', 'revoking a token closes its connections on all nodes within a second'],
  expires: ['access/revocation', 'an expired token closes its connections'],
  waiting: ['access/revocation', 'a read that waits while its right is taken away returns nothing'],
  leases: [
    'access/revocation',
    "a user sees only its own leases, root sees all, and an undo can stay within a user's keys",
  ],
  forwarded: [
    'access/gateway',
    'a follower logs in, and the leader authorizes forwarded writes by user and token',
  ],
  backOff: ['access/gateway', 'failed logins delay only the same user at the same address'],
  repeat: [
    'server/requests',
    'a put without a condition that repeats the sequence of a conflict learns nothing of its key',
  ],
} as const;

type Row = readonly [name: string, test: keyof typeof tests, file: string, find: string, replace: string];

const rights = 'server/access/rights.ts';
const gate = 'server/access/gate.ts';
const refusals = 'server/access/refusals.ts';
const edit = 'kv/operations/access/edit.ts';
const leaseAccess = 'kv/operations/lease-access.ts';

/** New rows go last, because a row's position is its id. */
const rows: readonly Row[] = [
  [
    'a guard needs no read',
    'table',
    rights,
    "if (guard !== undefined) keys.push(onKey('read', guard.key));",
    '',
  ],
  [
    'a condition needs no read',
    'table',
    rights,
    "if (step.condition !== undefined) keys.push(onKey('read', step.key));",
    '',
  ],
  [
    'an append needs no read',
    'table',
    rights,
    "onKey('write', step.key), onKey('read', step.key)",
    "onKey('write', step.key)",
  ],
  ['compares need no read', 'table', rights, 'of step.compare)', 'of step.compare.slice(0, 0))'],
  [
    'the failure branch is not checked',
    'table',
    rights,
    'for (const inner of step.failure) addStep(keys, inner);',
    '',
  ],
  [
    'a watch needs no read',
    'table',
    rights,
    'decodeWatchRequest(argument).ranges',
    'decodeWatchRequest(argument).ranges.slice(1)',
  ],
  ['any user has every verb', 'table', refusals, '!permissions.verbs.has(privilege)', 'false'],
  ['any user may change access', 'table', rights, "? 'user' : 'root'; }", "? 'user' : 'user'; }"],
  [
    'an unknown user is allowed',
    'table',
    'server/access/authorizer.ts',
    '? unknownUser(principal) :',
    '? undefined :',
  ],
  ['a stream topic without a rule is open', 'topics', rights, "? 'operate' : 'root'", "? 'operate' : 'user'"],
  [
    'only the start of a range is checked',
    'model',
    'kv/access/intervals.ts',
    '(end !== undefined && end <= coveredEnd)',
    'start < coveredEnd',
  ],
  [
    'any grant covers the reserved keys',
    'model',
    'kv/access/intervals.ts',
    '!overlaps(whole, reserved)',
    'true',
  ],
  [
    'cached permissions outlive a change of their role',
    'model',
    'kv/access/permissions.ts',
    'this.table.roles.get(role.name) === role',
    'role !== undefined',
  ],
  [
    'a stale stamp is applied',
    'stamp',
    'kv/execute.ts',
    'authorization?.accessRevision !== access.state.accessRevision',
    'authorization === undefined',
  ],
  ['a narrowed role keeps the access revision', 'stamp', edit, '!keepsRights(before, role)', 'false'],
  [
    'a lease without an owner stays open to all',
    'ownerless',
    leaseAccess,
    'return lease.owner === principal;',
    'return mayUse(lease.owner, principal);',
  ],
  [
    'a shared lease needs no write access',
    'shared',
    leaseAccess,
    'coversKeys(access.permissions.of(principal)?.write, lease.keys)',
    'true',
  ],
  [
    'a user may take all sessions',
    'share',
    'kv/execute.ts',
    "access.shareOf(principal, 'sessions')",
    'Infinity',
  ],
  [
    'a user may take all leases',
    'share',
    'kv/operations/leases/grant-lease.ts',
    'if (isOverShare &&',
    'if (false &&',
  ],
  [
    'a login ignores a new password',
    'raced',
    'kv/operations/access/login.ts',
    '?.passwordHash !== passwordHash',
    ' === undefined',
  ],
  [
    'access changes are applied while older nodes may be members',
    'level',
    'kv/format-level.ts',
    'changeAccess: accessLevel,',
    'changeAccess: 7,',
  ],
  ['anyone may enable', 'root', edit, "!isRoot(this.table.users.get(this.sender ?? ''))", 'false'],
  ['the last root user can be removed', 'root', edit, '![...table.users.values()].some(isRoot)', 'false'],
  [
    'the secret of a token is not checked',
    'badToken',
    'server/access/tokens.ts',
    '!tokenMatches(text, token.sha256)',
    'false',
  ],
  [
    'tokens outlive their user',
    'userTokens',
    edit,
    'return this.revoke(this.table.tokensOf(name));',
    'return undefined;',
  ],
  ['any password is accepted', 'login', 'server/access/logins.ts', ' && isSameHash(stored, hash)', ''],
  ["a user can end another's login", 'login', edit, ' && token.user === this.sender', ''],
  [
    'a refusal needs no ReadIndex round',
    'granted',
    gate,
    '(refusal !== undefined || this.isTooStaleFor(frame))',
    '(refusal === undefined && this.isTooStaleFor(frame))',
  ],
  [
    'a partitioned node serves stale reads',
    'stale',
    gate,
    'return this.needsFreshTable && !this.confirmations.isFresh;',
    'return false;',
  ],
  ['a partitioned node keeps its watches', 'stale', gate, 'this.streams.endUnconfirmed();', ';'],
  [
    'a node that is catching up trusts its table',
    'catchingUp',
    gate,
    ' || this.options.mayHaveMissedEnable()',
    '',
  ],
  ['the probe key is readable without a grant', 'probe', gate, "{ ...frame, key: '' }", 'frame'],
  ['streams are not reviewed', 'watch', gate, 'this.streams.review(false);', ''],
  [
    'connections outlive their token',
    'closes',
    'server/access/tokens.ts',
    'for (const ended of [...holders.ended]) ended();',
    '',
  ],
  ['tokens never expire', 'expires', refusals, ' && !isExpired(token, wallMs())', ''],
  [
    'a waiting read is not authorized again',
    'waiting',
    'server/api/reads.ts',
    '!access.allows(read.caller, read.frame)',
    'false',
  ],
  ['every user sees every lease', 'leases', 'server/access/authorizer.ts', 'owner === name ||', 'true ||'],
  ['a token works for another user', 'forwarded', refusals, ' && token.user === userNameOf(name)', ''],
  [
    'queued guesses are all tried',
    'backOff',
    'server/access/logins.ts',
    ': this.backOff.errorFor(address, frame.user);',
    ': undefined;',
  ],
  [
    'a repeated sequence number reads a key',
    'repeat',
    'server/api/requests.ts',
    "'condition' in operation ? soleKeyOf(operation) : undefined",
    'soleKeyOf(operation)',
  ],
  [
    'a restore leaves the cluster open',
    'restore',
    'kv/backup/writer.ts',
    'for (const item of part.items) {',
    "for (const item of part.items.filter(({ name }) => name !== 's')) {",
  ],
  [
    'a backup holds tokens',
    'restore',
    'kv/backup/access.ts',
    "if (key.startsWith(accessKey('token'))) return;",
    '',
  ],
];

export const accessMutants: readonly Mutant[] = rows.map(([name, test, file, find, replace], at) => ({
  id: `AC${at + 1}`,
  name,
  test: { file: `test/${tests[test][0]}.test.ts`, name: tests[test][1] },
  edits: [{ file, find, replace }],
}));
