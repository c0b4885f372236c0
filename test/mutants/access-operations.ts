// Mutants of access control in the HTTP API, of the limits per user and of the audit log.

import { findTestFile } from '../tiers.js';
import type { Mutant } from './mutant.js';

const limits = 'server/access/user-limits.ts';
const tests = {
  token: ['http', 'a bad bearer token never falls back to the certificate'],
  user: ['http', 'a route that the node serves by itself needs a user'],
  rate: ['user-limits', 'requests over the rate are refused, and other users are not affected'],
  bytes: ['user-limits', 'a write over the byte rate delays later writes, but no reads and no keep-alives'],
  streams: ['user-limits', 'a stream over the limit is refused until another one closes'],
  lease: ['audit', "the refusal to use another user's lease is recorded at every level"],
} as const;

type Row = readonly [name: string, test: keyof typeof tests, file: string, find: string, replace: string];

/** New rows go last, because a row's position is its id. */
const rows: readonly Row[] = [
  [
    'a bad bearer token falls back to the certificate',
    'token',
    'gateway/http/authenticate.ts',
    'backend.authenticate(token, address).catch(rethrowAsUnauthenticated)',
    'backend.authenticate(token, address).catch(() => toPrincipal(request.identity))',
  ],
  [
    'an HTTP caller need not be a user',
    'user',
    'gateway/http/authenticate.ts',
    "privilege: 'user'",
    "privilege: 'anyone'",
  ],
  ['requests are not charged', 'rate', limits, 'buckets.availableRequests--;', ''],
  ['keep-alives are limited', 'bytes', limits, "kind === 'keepLeases' || ", ''],
  ['a closed stream keeps its slot', 'streams', 'server/access/guarded-streams.ts', 'this.freeSlot();', ''],
  ['a refused lease is not audited', 'lease', 'server/access/gate.ts', " && result.code !== 'DENIED'", ''],
];

export const accessOperationMutants: readonly Mutant[] = rows.map(([name, test, file, find, replace], at) => ({
  id: `AO${at + 1}`,
  name,
  test: { file: findTestFile(`test/access/${tests[test][0]}`), name: tests[test][1] },
  edits: [{ file, find, replace }],
}));
