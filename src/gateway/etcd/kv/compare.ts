// Translates the compares of etcd's transactions, and evaluates them for transactions that only read.

import { kvLimits, type CompareNumber, type CompareValue, type CompareOperator } from '../../../kv/commands.js';
import { numberCompareHolds, valueCompareHolds } from '../../../kv/operations/transactions/compare.js';
import { EtcdError, etcdErrors, grpcCodes } from '../errors.js';
import type { Message } from '../proto/schema.js';
import { isOneKey, parseSpan } from './keys.js';
import type { ReadView } from './view.js';

export type KeyCompare = CompareNumber | CompareValue;

const relationByResult = { EQUAL: '=', GREATER: '>', LESS: '<', NOT_EQUAL: '!=' } as const satisfies Record<
  string,
  CompareOperator
>;
const compareKindByTarget = {
  VERSION: ['version', 'version'],
  CREATE: ['createRevision', 'create_revision'],
  MOD: ['modRevision', 'mod_revision'],
  LEASE: ['leaseId', 'lease'],
} as const;
const invalidCompareError = new EtcdError(
  grpcCodes.INVALID_ARGUMENT,
  'kvorum: a compare has an unknown result or target',
);

/** Returns `undefined` for a compare that is always true. */
export function parseCompare(compare: Message<'Compare'>): KeyCompare | undefined {
  const { key, result, target } = compare;
  if (key === '') throw etcdErrors.emptyKey;
  if (typeof result === 'number' || typeof target === 'number') throw invalidCompareError;
  const relation = relationByResult[result];
  const span = parseSpan(key, compare.range_end);
  const of = span === undefined ? key.slice(0, kvLimits.keyBytesMax) : isOneKey(span) ? span.start : span;
  const never = { kind: 'version', of, relation: '<', number: 0 } as const;
  if (target === 'VALUE') {
    return span === undefined ? never : { kind: 'value', of, relation, value: compare.value ?? new Uint8Array(0) };
  }
  const [kind, field] = compareKindByTarget[target];
  const translated = { kind, of, relation, number: compare[field] ?? 0 };
  if (span !== undefined && translated.number >= 0 && Number.isSafeInteger(translated.number)) return translated;
  // Either the number is outside what kvorum stores (negative, or 2^53 and above), or the range can hold no
  // key. Every key then gives the same result as a missing key, so the compare is a constant.
  return numberCompareHolds(translated, undefined) ? undefined : never;
}

export async function allComparesHold(view: ReadView, compares: readonly KeyCompare[]): Promise<boolean> {
  for (const compare of compares) if (!(await compareHolds(view, compare))) return false;
  return true;
}

async function compareHolds(view: ReadView, compare: KeyCompare): Promise<boolean> {
  const { of } = compare;
  const span = typeof of === 'string' ? { start: of, end: `${of}\0` } : of;
  let isEmpty = true;
  for await (const page of view.scan(span, {
    reverse: false,
    keysOnly: compare.kind !== 'value',
    limit: Infinity,
  })) {
    for (const record of page) {
      isEmpty = false;
      if (!(compare.kind === 'value' ? valueCompareHolds(compare, record.value) : numberCompareHolds(compare, record)))
        return false;
    }
  }
  return !isEmpty || (compare.kind !== 'value' && numberCompareHolds(compare, undefined));
}
