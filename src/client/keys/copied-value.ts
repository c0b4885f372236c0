// Lets `kvorum import` and `kvorum mirror` copy values that an etcd client stored, which may be larger than
// the native API's value limit. It is not part of the public API.

import { kvLimits } from '../../kv/commands.js';

const allowedLargeValues = new WeakSet<object>();

/** Allows a put of these bytes up to `kvLimits.largeValueBytesMax`. They must not change afterwards. */
export function allowLargeValue(bytes: Uint8Array): Uint8Array {
  if (bytes.length > kvLimits.valueBytesMax) allowedLargeValues.add(bytes);
  return bytes;
}

/** The size limit of a value that a caller passed. */
export function valueSizeLimit(value: unknown): number {
  return typeof value === 'object' && value !== null && allowedLargeValues.has(value)
    ? kvLimits.largeValueBytesMax
    : kvLimits.valueBytesMax;
}
