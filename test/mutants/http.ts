// Mutants of the HTTP API: outcomes, conditions, idempotency, resuming, locks and the browser rules.

import { mutant, type Mutant } from './mutant.js';

export const httpMutants: readonly Mutant[] = [
  mutant(
    'HT1',
    'an unknown outcome gets the status of its error code',
    ['gateway/http/problem.ts', "if (outcome !== 'none') return", "if (outcome === 'applied') return"],
    ['test/gateway/http/bad-input.test.ts', 'an unknown outcome is 504 with every code, and no other outcome is'],
  ),
  mutant(
    'HT2',
    'a write ignores a condition that its route does not have',
    [
      'gateway/http/router.ts',
      'unsupportedHeaders(route.headers ?? [])',
      'unsupportedHeaders(route.headers ?? []).slice(0, 0)',
    ],
    ['test/gateway/http/bad-input.test.ts', 'with a condition or a body that its route does not have'],
  ),
  mutant(
    'HT3',
    'an idempotency record is looked up only in the current hour',
    ['gateway/http/idempotency.ts', '[hour - 1, hour, hour + 1]', '[hour]'],
    ['test/gateway/http/idempotency.slow.test.ts', 'is recognised in the hours before and after'],
  ),
  mutant(
    'HT4',
    'a different request under the same Idempotency-Key is acknowledged',
    ['gateway/http/idempotency.ts', 'record?.request !== request', 'record === null'],
    ['test/gateway/http/idempotency.slow.test.ts', 'gets 422 if the key was used for another request of the same user'],
  ),
  mutant(
    'HT5',
    'a write with an Idempotency-Key ignores its guard',
    ['gateway/http/idempotency.ts', 'isHeld === undefined ? [] : [isHeld]', '[]'],
    [
      'test/gateway/http/idempotency.slow.test.ts',
      'gets its first result, although its condition and guard have changed since',
    ],
  ),
  mutant(
    'HT6',
    'the sweeper deletes the records of the previous hour',
    [
      'gateway/http/request-sweeper.ts',
      'epochHour(clock.wallMs() - clockSkewMs) - 1',
      'epochHour(clock.wallMs() - clockSkewMs)',
    ],
    [
      'test/gateway/http/idempotency.slow.test.ts',
      'the leader deletes the records of old hours, and keeps those that still count',
    ],
  ),
  mutant(
    'HT7',
    'a part of a revision has an event id',
    ['gateway/http/event-stream.ts', 'this.position = more ? undefined : revision;', 'this.position = revision;'],
    ['test/gateway/http/watch.slow.test.ts', 'have no id inside a revision or a resync'],
  ),
  mutant(
    'HT8',
    'after overrides Last-Event-ID',
    [
      'gateway/http/routes/watch.ts',
      'parseLastEventId(request.headers) ?? parameters.after',
      'parameters.after ?? parseLastEventId(request.headers)',
    ],
    ['test/gateway/http/watch.slow.test.ts', 'resume from Last-Event-ID on another node, whatever the query says'],
  ),
  mutant(
    'HT9',
    'a long poll skips the rest of a revision',
    ['gateway/http/routes/changes.ts', 'position: revision - 1, more: true', 'position: revision, more: true'],
    ['test/gateway/http/watch.slow.test.ts', 'returns whole revisions'],
  ),
  mutant(
    'HT10',
    'later pages of a range show the latest revision',
    ['gateway/http/routes/ranges.ts', 'cursor?.revision ?? parameters.revision', 'parameters.revision'],
    ['test/gateway/http/keys.slow.test.ts', 'is paged at one revision, with reverse=false'],
  ),
  mutant(
    'HT11',
    'a lock that was free when it was read is taken without checking again',
    [
      'gateway/http/routes/locks.ts',
      '{ key, exists: false }, ...isAlone',
      '{ key, exists: false }, ...isAlone.slice(1)',
    ],
    [
      'test/gateway/http/locks.slow.test.ts',
      'is taken by one of several callers that do not wait, and the others leave no key',
    ],
  ),
  mutant(
    'HT12',
    'a waiter behind another waiter gets the lock',
    [
      'gateway/http/routes/locks.ts',
      'if (blocker === undefined) return',
      'if (blocker === undefined || blocker !== position.holder) return',
    ],
    ['test/gateway/http/locks.slow.test.ts', 'has one holder, and a waiter gets no token'],
  ),
  mutant(
    'HT13',
    'any Host is accepted',
    ['gateway/http/api.ts', 'if (!mayUseAnyHost(request)) browserRules.checkHost(request);', ''],
    ['test/gateway/http/bad-input.test.ts', 'accept only known names in Host, unless the connection has TLS'],
  ),
  mutant(
    'HT14',
    'any Origin is accepted with TLS',
    [
      'gateway/http/browser.ts',
      'origin.toLowerCase() === own.toLowerCase()',
      'isSecure || origin.toLowerCase() === own.toLowerCase()',
    ],
    ['test/gateway/http/bad-input.test.ts', 'refuse the pages of other origins, with TLS true'],
  ),
  mutant(
    'HT15',
    "a user gets the lock by naming the holder's lease",
    ['gateway/http/routes/locks.ts', 'await checkLease(context);\n      return awaitLock', 'return awaitLock'],
    ['test/gateway/http/locks.slow.test.ts', "is not given to a user who names the holder's lease"],
  ),
];
