// Mutants of the HTTP API: outcomes, conditions, idempotency, resuming, locks and the browser rules.

import { findTestFile } from '../tiers.js';
import type { Mutant } from './mutant.js';

/** `file` is under src/gateway/http, and `testFile` under test/gateway/http. */
function mutant(
  id: string,
  name: string,
  [file, find, replace]: readonly [string, string, string],
  [testFile, title]: readonly [string, string],
): Mutant {
  const test = { file: findTestFile(`test/gateway/http/${testFile}`), name: title };
  return { id, name, test, edits: [{ file: `gateway/http/${file}.ts`, find, replace }] };
}

export const httpMutants: readonly Mutant[] = [
  mutant(
    'HT1',
    'an unknown outcome gets the status of its error code',
    ['problem', "if (outcome !== 'none') return", "if (outcome === 'applied') return"],
    ['bad-input', 'an unknown outcome is 504 with every code, and no other outcome is'],
  ),
  mutant(
    'HT2',
    'a write ignores a condition that its route does not have',
    ['router', 'unsupportedHeaders(route.headers ?? [])', 'unsupportedHeaders(route.headers ?? []).slice(0, 0)'],
    ['bad-input', 'with a condition or a body that its route does not have'],
  ),
  mutant(
    'HT3',
    'an idempotency record is looked up only in the current hour',
    ['idempotency', '[hour - 1, hour, hour + 1]', '[hour]'],
    ['idempotency', 'is recognised in the hours before and after'],
  ),
  mutant(
    'HT4',
    'a different request under the same Idempotency-Key is acknowledged',
    ['idempotency', 'record?.request !== request', 'record === null'],
    ['idempotency', 'gets 422 if the key was used for another request of the same user'],
  ),
  mutant(
    'HT5',
    'a write with an Idempotency-Key ignores its guard',
    ['idempotency', 'isHeld === undefined ? [] : [isHeld]', '[]'],
    ['idempotency', 'gets its first result, although its condition and guard have changed since'],
  ),
  mutant(
    'HT6',
    'the sweeper deletes the records of the previous hour',
    ['request-sweeper', 'epochHour(clock.wallMs() - clockSkewMs) - 1', 'epochHour(clock.wallMs() - clockSkewMs)'],
    ['idempotency', 'the leader deletes the records of old hours, and keeps those that still count'],
  ),
  mutant(
    'HT7',
    'a part of a revision has an event id',
    ['event-stream', 'this.position = more ? undefined : revision;', 'this.position = revision;'],
    ['watch', 'have no id inside a revision or a resync'],
  ),
  mutant(
    'HT8',
    'after overrides Last-Event-ID',
    [
      'routes/watch',
      'parseLastEventId(request.headers) ?? parameters.after',
      'parameters.after ?? parseLastEventId(request.headers)',
    ],
    ['watch', 'resume from Last-Event-ID on another node, whatever the query says'],
  ),
  mutant(
    'HT9',
    'a long poll skips the rest of a revision',
    ['routes/changes', 'position: revision - 1, more: true', 'position: revision, more: true'],
    ['watch', 'returns whole revisions'],
  ),
  mutant(
    'HT10',
    'later pages of a range show the latest revision',
    ['routes/ranges', 'cursor?.revision ?? parameters.revision', 'parameters.revision'],
    ['keys', 'is paged at one revision, with reverse=false'],
  ),
  mutant(
    'HT11',
    'a lock that was free when it was read is taken without checking again',
    ['routes/locks', '{ key, exists: false }, ...isAlone', '{ key, exists: false }, ...isAlone.slice(1)'],
    ['locks', 'is taken by one of several callers that do not wait, and the others leave no key'],
  ),
  mutant(
    'HT12',
    'a waiter behind another waiter gets the lock',
    ['routes/locks', 'if (blocker === undefined) return', 'if (blocker === undefined || at > 1) return'],
    ['locks', 'has one holder, and a waiter gets no token'],
  ),
  mutant(
    'HT13',
    'any Host is accepted',
    ['api', 'if (!mayUseAnyHost(request)) browserRules.checkHost(request);', ''],
    ['bad-input', 'accept only known names in Host, unless the connection has TLS'],
  ),
  mutant(
    'HT14',
    'any Origin is accepted with TLS',
    ['browser', 'origin.toLowerCase() === own.toLowerCase()', 'isSecure || origin.toLowerCase() === own.toLowerCase()'],
    ['bad-input', 'refuse the pages of other origins, with TLS true'],
  ),
  mutant(
    'HT15',
    "a user gets the lock by naming the holder's lease",
    ['routes/locks', 'await checkLease(context);\n      return awaitLock', 'return awaitLock'],
    ['locks', "is not given to a user who names the holder's lease"],
  ),
];
