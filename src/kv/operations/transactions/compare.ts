// Evaluates a transaction's compare for one key. A missing key has 0 for all numbers, and every value
// comparison on it is false, even `!=`.

import { assertNever } from '../../../base/assert.js';
import { asBuffer } from '../../../base/bytes.js';
import type { CompareNumber, CompareValue, CompareOperator } from '../../commands.js';
import type { LatestKeyMeta } from '../../records/schema.js';

/** `existing` is `undefined` for a missing key. */
export function numberCompareHolds(
  { kind, relation, number }: CompareNumber,
  existing: Pick<LatestKeyMeta, CompareNumber['kind']> | undefined,
): boolean {
  return satisfiesRelation(relation, (existing === undefined ? 0 : existing[kind]) - number);
}

export function valueCompareHolds(compare: CompareValue, value: Uint8Array): boolean {
  return satisfiesRelation(compare.relation, asBuffer(value).compare(compare.value));
}

/** `order` is negative if the actual value is less than the operand, and 0 if they are equal. */
function satisfiesRelation(relation: CompareOperator, order: number): boolean {
  switch (relation) {
    case '=':
      return order === 0;
    case '!=':
      return order !== 0;
    case '<':
      return order < 0;
    case '>':
      return order > 0;
    default:
      return assertNever(relation);
  }
}
