// Compares compiled permissions with a naive model that tests each key against each grant, while roles and users
// change.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { AccessChange, Grant } from '../../src/kv/access/model.js';
import { findMissingRight } from '../../src/server/access/denials.js';
import { iterations } from '../iterations.js';
import { AccessBench, principalNamed } from './bench.js';

const bounds = [
  '',
  '\0',
  'a',
  'a\0',
  'aa',
  'b',
  'k',
  'kvorum/',
  'kvorum/m',
  'kvorum/requests/ada/',
  'kvorum/requests/ada0',
  'kvorum0',
  'l',
  '\xff',
];

/** Has a key in every range between two bounds, or ends of prefixes, that has keys at all. */
const keys = [...bounds, '\x01', 'a\x01', 'ab', 'c', 'kvorum/n', 'kvorum/requests/ada1', 'kvorum1', 'm']
  .flatMap((bound) => [bound, `${bound}\0`, `${bound}\0\0`, `${bound}\xff`])
  .filter((key) => key !== '');

const within = (key: string, start: string, end: string | undefined): boolean =>
  key >= start && (end === undefined || key < end);

function covers({ form, start, end }: Grant, key: string): boolean {
  const matches = (one: string): boolean =>
    form === 'key' ? one === start : form === 'prefix' ? one.startsWith(start) : within(one, start, end);
  return matches(key) && (!key.startsWith('kvorum/') || start.startsWith('kvorum/') || keys.every(matches));
}

const bound = fc.constantFrom(...bounds);
const end = fc.option(bound, { nil: undefined });
const grant = fc
  .record({
    form: fc.constantFrom('key' as const, 'prefix' as const, 'range' as const),
    start: bound,
    end,
    read: fc.boolean(),
    write: fc.boolean(),
  })
  .map((one): Grant => ({ ...one, end: one.form === 'range' ? one.end : undefined }))
  .filter(
    (one) =>
      (one.read || one.write) &&
      (one.form !== 'key' || one.start !== '') &&
      (one.end === undefined || one.end > one.start),
  );
const roleName = fc.constantFrom('r', 's');
const change: fc.Arbitrary<AccessChange> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant('putRole' as const),
      name: roleName,
      grants: fc.array(grant, { maxLength: 4 }),
      verbs: fc.constant([]),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant('putUser' as const),
      name: fc.constant('ada'),
      roles: fc.uniqueArray(roleName, { minLength: 1 }),
      limits: fc.constant({}),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('removeRole' as const), name: roleName }) },
);

test('a range is allowed exactly if every key in it has a grant', async () => {
  const property = fc.property(fc.array(change, { minLength: 4, maxLength: 10 }), (changes) => {
    const bench = new AccessBench();
    const roles = new Map<string, readonly Grant[]>();
    let assigned: readonly string[] | undefined;
    for (const one of changes) {
      bench.change(one);
      if (one.kind === 'putRole') roles.set(one.name, one.grants);
      if (one.kind === 'putUser' && one.roles.every((name) => roles.has(name))) assigned = one.roles;
      if (one.kind === 'removeRole' && roles.delete(one.name)) assigned = assigned?.filter((name) => name !== one.name);
      const permissions = bench.machine.access.permissions.forPrincipal(principalNamed('ada'));
      expect(permissions?.user.roles).toEqual(assigned);
      if (permissions === undefined) continue;
      const grants = (assigned ?? []).flatMap((name) => roles.get(name) ?? []);
      for (const right of ['read', 'write'] as const) {
        const closed = keys.filter(
          (key) =>
            !(right === 'read' && key.startsWith('kvorum/requests/ada/')) &&
            !grants.some((each) => each[right] && covers(each, key)),
        );
        for (const start of bounds) {
          for (const stop of [...bounds, `${start}\0`, undefined]) {
            const rejection = findMissingRight(permissions, {
              operation: 'range',
              privilege: 'user',
              keys: [{ right, start, end: stop, isSingleKey: stop === `${start}\0` }],
            });
            const isAllowed = !closed.some((key) => within(key, start, stop));
            if (isAllowed !== (rejection === undefined)) expect.fail(JSON.stringify({ right, start, stop, isAllowed }));
          }
        }
      }
    }
  });
  await fc.assert(property, { numRuns: iterations(300) });
});
