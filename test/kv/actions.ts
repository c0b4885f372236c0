// Generators for the state machine's property tests: random commands over a few keys and sessions,
// interleaved with flushes, garbage collection, reads and crashes.

import * as fc from 'fast-check';
import { toByteString } from '../../src/base/bytes.js';
import type { ClientOperation, Command } from '../../src/kv/commands.js';
import { sessionId } from './helpers.js';
import type { ModelRange } from './model.js';
import { keepingPutOf, transactionOf } from './model-transactions.js';

const utf8Key = (text: string): string => toByteString(Buffer.from(text));
// U+1F600 sorts before U+FF5E in UTF-16 and after it in bytes.
export const keys = [
  '',
  'a',
  'a\x00',
  'a\x00\x00',
  'a\xff',
  'ab',
  'a/1',
  'a/1/x',
  'b',
  '\xff',
  '\xff\xff',
  utf8Key('😀'),
  utf8Key('~'),
];
const keyOf = fc.constantFrom(...keys);
/** Excludes the empty key, which clients cannot write and which has no lease record of its own. */
const leasedKeyOf = fc.constantFrom(...keys.filter((key) => key !== ''));
const spanOf = fc.oneof(
  fc.record({ start: keyOf, end: fc.option(keyOf, { nil: undefined }) }),
  fc.constant({ start: '', end: undefined }),
  fc.constantFrom({ start: 'a/', end: 'a0' }, { start: 'a/1/', end: 'a/10' }),
);
const revisionOf = fc.nat(12);

const conditionOf = fc.oneof(
  { weight: 3, arbitrary: fc.constant({}) },
  {
    weight: 1,
    arbitrary: revisionOf.map((revision) => ({ condition: { kind: 'modRevision' as const, revision } })),
  },
);

const leaseIdOf = fc.integer({ min: 1, max: 3 });

/** Most generated guards fail. */
const guardOf = fc.oneof(
  { weight: 9, arbitrary: fc.constant({}) },
  {
    weight: 1,
    arbitrary: fc
      .tuple(keyOf, fc.integer({ min: 1, max: 5 }))
      .map(([key, createRevision]) => ({ guard: { key, createRevision } })),
  },
);

const operationOf: fc.Arbitrary<ClientOperation> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc
      .tuple(keyOf, fc.uint8Array({ maxLength: 6 }), conditionOf)
      .map(([key, value, condition]) => ({ kind: 'put' as const, key, value, ...condition })),
  },
  {
    weight: 3,
    arbitrary: fc.tuple(keyOf, conditionOf).map(([key, condition]) => ({ kind: 'delete' as const, key, ...condition })),
  },
  { weight: 2, arbitrary: spanOf.map((span) => ({ kind: 'deleteRange' as const, ...span })) },
  { weight: 4, arbitrary: transactionOf(keyOf, spanOf, revisionOf) },
  {
    weight: 3,
    arbitrary: fc
      .tuple(leasedKeyOf, fc.uint8Array({ maxLength: 6 }), leaseIdOf, conditionOf)
      .map(([key, value, leaseId, condition]) => ({
        kind: 'put' as const,
        key,
        value,
        leaseId,
        ...condition,
      })),
  },
  {
    weight: 3,
    arbitrary: fc
      .tuple(leaseIdOf, fc.constantFrom(1_000, 30_000, 100_000))
      .map(([leaseId, ttlMs]) => ({ kind: 'grantLease' as const, leaseId, ttlMs })),
  },
  {
    weight: 1,
    arbitrary: fc.array(leaseIdOf, { maxLength: 3 }).map((leaseIds) => ({ kind: 'keepLeases' as const, leaseIds })),
  },
  { weight: 1, arbitrary: leaseIdOf.map((leaseId) => ({ kind: 'revokeLease' as const, leaseId })) },
  { weight: 1, arbitrary: fc.constant({ kind: 'closeSession' as const }) },
  { weight: 2, arbitrary: keepingPutOf(leasedKeyOf, fc.uint8Array({ maxLength: 6 }), leaseIdOf) },
  {
    weight: 3,
    arbitrary: fc.oneof(
      fc.constant<ClientOperation>({ kind: 'beginRevisions' }),
      leaseIdOf.map((leaseId): ClientOperation => ({ kind: 'grantLease', leaseId, ttlMs: 30_000, holdsTtlKeys: true })),
      spanOf.map((span): ClientOperation => ({ kind: 'deleteRange', ...span, bulk: true })),
      leaseIdOf.map((leaseId): ClientOperation => ({
        kind: 'grantLease',
        leaseId,
        ttlMs: 30_000,
        shared: true,
      })),
      revisionOf.map((revision): ClientOperation => ({
        kind: 'compact',
        revision: revision + 1,
        keepsChanges: true,
      })),
    ),
  },
  {
    weight: 1,
    arbitrary: revisionOf.map((revision) => ({ kind: 'compact' as const, revision: revision + 1 })),
  },
);

/** The creation times of the sessions. Most are later than the first entries. */
const createdOf: Readonly<Record<string, number>> = { s1: 0, s2: 20_000, s3: 70_000, s4: 130_000, s5: 0 };

/** The principal of each session; '' is anonymous. */
const userOf: Readonly<Record<string, string>> = { s1: '', s2: 'ada', s3: 'bob', s4: 'ada', s5: 'bob' };
/** Occasionally a different principal uses the session. */
const otherUserOf = fc.oneof(
  { weight: 9, arbitrary: fc.constant(undefined) },
  { weight: 1, arbitrary: fc.constantFrom('', 'ada', 'bob') },
);

function principalOf(user = ''): { readonly principal?: string } {
  return user === '' ? {} : { principal: user };
}

/** Uses few ids and nearby sequences, so that retries, gaps and unknown sessions are common. */
export const commandOf: fc.Arbitrary<Command> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc
      .record({
        id: fc.constantFrom(...Object.keys(createdOf)),
        sequence: fc.oneof(
          { weight: 3, arbitrary: fc.constant(1) },
          { weight: 9, arbitrary: fc.integer({ min: 1, max: 12 }) },
          { weight: 1, arbitrary: fc.constantFrom(0, 4_097, 4_100, 100_000) },
        ),
        acknowledged: fc.oneof(
          { weight: 4, arbitrary: fc.constant(0) },
          { weight: 2, arbitrary: fc.integer({ min: -1, max: 14 }) },
        ),
        operation: operationOf,
        guard: guardOf,
        stranger: otherUserOf,
      })
      .map(({ id, sequence, acknowledged, operation, guard, stranger }) => ({
        kind: 'client' as const,
        session: {
          sessionId: sessionId(id),
          createdClusterTimeMs: createdOf[id] ?? 0,
          sequence,
          acknowledgedThrough: acknowledged,
        },
        operation,
        ...guard,
        ...principalOf(stranger ?? userOf[id]),
      })),
  },
  { weight: 1, arbitrary: fc.constant({ kind: 'expireLeases' as const }) },
  { weight: 1, arbitrary: fc.constant({ kind: 'ageTtlLeases' as const, byMs: 20_000 }) },
  {
    weight: 1,
    arbitrary: fc.nat(100_000).map((throughMs) => ({ kind: 'countOutage' as const, byMs: 20_000, throughMs })),
  },
  { weight: 1, arbitrary: fc.constant({ kind: 'expireTables' as const }) },
  { weight: 1, arbitrary: revisionOf.map((revision) => ({ kind: 'compactHistory' as const, revision })) },
);

export type Action =
  | { readonly kind: 'entry'; readonly stepMs: number | undefined; readonly commands: readonly Command[] }
  | { readonly kind: 'freeze' | 'remove' }
  | { readonly kind: 'store'; readonly choice: number }
  | { readonly kind: 'crash'; readonly batchSurvives: boolean; readonly historyLeft: number }
  | {
      readonly kind: 'range';
      readonly query: ModelRange;
      readonly revision: number;
      readonly keysOnly: boolean;
    }
  | {
      readonly kind: 'count';
      readonly start: string;
      readonly end: string | undefined;
      readonly revision: number;
    }
  | { readonly kind: 'get' | 'keyHistory'; readonly key: string; readonly revision: number }
  | {
      readonly kind: 'changes';
      readonly start: string;
      readonly end: string | undefined;
      readonly after: number;
      readonly revision: number;
    };

export const actionOf: fc.Arbitrary<Action> = fc.oneof(
  {
    weight: 10,
    arbitrary: fc.record({
      kind: fc.constant('entry' as const),
      stepMs: fc.option(fc.constantFrom(0, 1, 1_000, 30_000, 60_000, -5_000), { nil: undefined, freq: 8 }),
      commands: fc.array(commandOf, { minLength: 1, maxLength: 5 }),
    }),
  },
  { weight: 4, arbitrary: fc.constant({ kind: 'freeze' as const }) },
  { weight: 3, arbitrary: fc.constant({ kind: 'remove' as const }) },
  { weight: 12, arbitrary: fc.nat(5).map((choice) => ({ kind: 'store' as const, choice })) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('crash' as const),
      batchSurvives: fc.boolean(),
      historyLeft: fc.oneof(fc.constant(0), fc.nat(20)),
    }),
  },
  {
    weight: 4,
    arbitrary: fc
      .tuple(spanOf, fc.integer({ min: 1, max: 6 }), fc.boolean(), revisionOf, fc.boolean())
      .map(([span, limit, reverse, revision, keysOnly]) => ({
        kind: 'range' as const,
        query: { ...span, limit, reverse },
        revision,
        keysOnly,
      })),
  },
  {
    weight: 2,
    arbitrary: fc.tuple(spanOf, revisionOf).map(([span, revision]) => ({ kind: 'count' as const, ...span, revision })),
  },
  {
    weight: 4,
    arbitrary: fc.tuple(keyOf, revisionOf).map(([key, revision]) => ({ kind: 'get' as const, key, revision })),
  },
  {
    weight: 2,
    arbitrary: fc.tuple(keyOf, revisionOf).map(([key, revision]) => ({ kind: 'keyHistory' as const, key, revision })),
  },
  {
    weight: 2,
    arbitrary: fc
      .tuple(spanOf, revisionOf, revisionOf)
      .map(([span, after, revision]) => ({ kind: 'changes' as const, ...span, after, revision })),
  },
);
