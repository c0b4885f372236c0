// Atomic value updates: increment, min, max and append. Integers are stored as decimal text: an optional
// minus sign and up to 18 digits. The resulting bytes must be the same on every replica and in every version.

import { assertNever } from '../../../base/assert.js';
import { asBuffer, toBytes } from '../../../base/bytes.js';
import {
  counterMax,
  hasBounds,
  isWithinBounds,
  kvLimits,
  type CounterBounds,
  type MutateStep,
} from '../../commands.js';

const integerPattern = /^(0|-?[1-9]\d{0,17})$/;
/** No valid integer is longer. */
export const integerBytesMax = 19;

/**
 * What the mutation does to a value's size: a `bytes` mutation adds its operand, and an `integer` one leaves at most
 * `integerBytesMax` bytes.
 */
export function mutationType({ how }: MutateStep): 'bytes' | 'integer' {
  switch (how) {
    case 'append':
      return 'bytes';
    case 'increment':
    case 'min':
    case 'max':
      return 'integer';
    default:
      return assertNever(how);
  }
}

/** Parses an integer. Returns `undefined` if the bytes are not a valid one. */
export function parseInteger(bytes: Uint8Array): bigint | undefined {
  if (bytes.length > integerBytesMax) return undefined;
  const text = asBuffer(bytes).toString('latin1');
  return integerPattern.test(text) ? BigInt(text) : undefined;
}

/** Whether `value`, which `applyMutation` has returned, is outside the step's bounds. */
export function exceedsBounds(step: MutateStep, value: Uint8Array): boolean {
  return hasBounds(step) && !isWithinBounds(BigInt(asBuffer(value).toString('latin1')), step);
}

/** `name` is the counter's key, quoted for a message. */
export function describeExceededBounds(name: string, { min, max }: CounterBounds): string {
  const sides = [
    min === undefined ? [] : `below its min of ${min}`,
    max === undefined ? [] : `above its max of ${max}`,
  ];
  return `the increment would take the counter ${name} ${sides.flat().join(' or ')}`;
}

/**
 * Returns the new value, or `undefined` if the value or operand is not an integer or the result would be too
 * long. `value` is `undefined` for a missing key.
 */
export function applyMutation({ how, operand }: MutateStep, value: Uint8Array | undefined): Uint8Array | undefined {
  if (how === 'append') {
    if ((value?.length ?? 0) + operand.length > kvLimits.valueBytesMax) return undefined;
    return value === undefined ? operand : Buffer.concat([value, operand]);
  }
  const before = value === undefined ? undefined : parseInteger(value);
  const other = parseInteger(operand);
  if (other === undefined || (value !== undefined && before === undefined)) return undefined;
  switch (how) {
    case 'increment': {
      const sum = (before ?? 0n) + other;
      return sum <= counterMax && sum >= -counterMax ? toBytes(String(sum)) : undefined;
    }
    case 'min':
      return toBytes(String(before === undefined || other < before ? other : before));
    case 'max':
      return toBytes(String(before === undefined || other > before ? other : before));
    default:
      return assertNever(how);
  }
}
