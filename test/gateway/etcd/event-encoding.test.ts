// The fast encoder of watch events against the general protobuf encoder.

import fc from 'fast-check';
import { expect, test } from 'vitest';
import { toByteString, toHex } from '../../../src/base/bytes.js';
import { encodeMessage } from '../../../src/gateway/etcd/proto/binary.js';
import { encodeEvents } from '../../../src/gateway/etcd/proto/key-values.js';
import { iterations } from '../../iterations.js';

/** Numbers next to every power of two, where a varint grows or 32-bit arithmetic ends. */
const number = fc.oneof(
  fc.maxSafeNat(),
  fc.tuple(fc.nat(52), fc.constantFrom(-1, 0, 1)).map(([exponent, offset]) => 2 ** exponent + offset),
);
/** Lengths around those at which the length of a field, or of the messages around it, takes another byte. */
const bytes = fc
  .tuple(
    fc.oneof(fc.nat(2), fc.nat(140), fc.integer({ min: 16_300, max: 16_400 })),
    fc.uint8Array({ minLength: 1, maxLength: 7 }),
  )
  .map(([length, pattern]) => Buffer.alloc(length, pattern));
const keyValue = fc.record(
  {
    key: bytes.map(toByteString),
    create_revision: number,
    mod_revision: number,
    version: number,
    value: bytes,
    lease: number,
  },
  { requiredKeys: [] },
);
const event = fc.record(
  { type: fc.constantFrom('PUT' as const, 'DELETE' as const, 1, 7), kv: keyValue, prev_kv: keyValue },
  { requiredKeys: [] },
);

test('the fast encoder of events gives the bytes of the general encoder', () => {
  fc.assert(
    fc.property(fc.array(event, { maxLength: 4 }), (events) => {
      expect(toHex(encodeEvents(events))).toBe(toHex(encodeMessage('WatchResponse', { events })));
    }),
    { numRuns: iterations(10_000, 300) },
  );
});
