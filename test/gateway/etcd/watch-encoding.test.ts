// The fast encoders of responses and of key-values against the general protobuf encoder.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { toByteString, toHex } from '../../../src/base/bytes.js';
import { encodeMessage } from '../../../src/gateway/etcd/proto/binary.js';
import { encodeEvents } from '../../../src/gateway/etcd/proto/key-values.js';
import { tryEncodePutResponse, tryEncodeRangeResponse } from '../../../src/gateway/etcd/proto/kv-responses.js';
import { tryEncodeWatchResponse } from '../../../src/gateway/etcd/proto/watch-response.js';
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

test('the fast encoder of events gives the bytes of the general encoder', async () => {
  await fc.assert(
    fc.property(fc.array(event, { maxLength: 4 }), (events) => {
      expect(toHex(encodeEvents(events))).toBe(toHex(encodeMessage('WatchResponse', { events })));
    }),
    { numRuns: iterations(10_000, 300) },
  );
});

const id = fc.constantFrom(0n, 1n, 2n ** 64n - 1n);
const signedNumber = fc.oneof({ arbitrary: number, weight: 9 }, fc.constantFrom(-1, 2 ** 63));
const rarely = <T>(value: fc.Arbitrary<T>) => fc.oneof({ arbitrary: fc.constant(undefined), weight: 9 }, value);
const header = fc.record(
  { cluster_id: id, member_id: id, revision: signedNumber, raft_term: number },
  { requiredKeys: [] },
);
const response = fc.record(
  {
    header,
    watch_id: fc.oneof({ arbitrary: number.map(BigInt), weight: 9 }, fc.constantFrom(-1n, 2n ** 53n + 1n)),
    created: fc.boolean(),
    canceled: fc.boolean(),
    fragment: fc.boolean(),
    compact_revision: rarely(number),
    cancel_reason: rarely(fc.string()),
    events: rarely(fc.constant([{}])),
  },
  { requiredKeys: [] },
);

test('the fast encoder of a watch response gives the bytes of the general encoder, or none', async () => {
  let encodedCount = 0;
  await fc.assert(
    fc.property(response, fc.nat(5), (given, prefixBytes) => {
      const fast = tryEncodeWatchResponse(given, prefixBytes);
      if (fast === undefined) return;
      encodedCount++;
      expect(toHex(fast)).toBe(toHex(encodeMessage('WatchResponse', given, new Uint8Array(prefixBytes))));
    }),
    { numRuns: iterations(10_000, 500) },
  );
  expect(encodedCount).toBeGreaterThan(100);
});

test.each([
  [
    'RangeResponse',
    tryEncodeRangeResponse,
    { kvs: fc.array(keyValue, { maxLength: 3 }), more: fc.boolean(), count: signedNumber },
  ],
  ['PutResponse', tryEncodePutResponse, { prev_kv: rarely(keyValue) }],
] as const)(
  'the fast encoder of a %s gives the bytes of the general encoder, or none',
  async (name, encode, fields) => {
    let encodedCount = 0;
    await fc.assert(
      fc.property(fc.record({ header, ...fields }, { requiredKeys: [] }), fc.nat(5), (given, prefixBytes) => {
        const fast = encode(given, prefixBytes);
        if (fast === undefined) return;
        encodedCount++;
        expect(toHex(fast)).toBe(toHex(encodeMessage(name, given, new Uint8Array(prefixBytes))));
      }),
      { numRuns: iterations(10_000, 300) },
    );
    expect(encodedCount).toBeGreaterThan(50);
  },
);

test('a list of key-values gives the bytes of the general encoder, which encodes a list of one', async () => {
  const anyKeyValue = fc.oneof(
    { weight: 20, arbitrary: keyValue },
    { weight: 1, arbitrary: fc.constant({ lease: -1 }) },
  );
  const prefix = Buffer.from('prefix');
  await fc.assert(
    fc.property(fc.array(anyKeyValue, { maxLength: 7 }), number, fc.boolean(), (kvs, count, more) => {
      const header = { revision: count };
      const parts = [{ header }, ...kvs.map((each) => ({ kvs: [each] })), { more, count }];
      const expected = Buffer.concat([prefix, ...parts.map((part) => encodeMessage('RangeResponse', part))]);
      expect(toHex(encodeMessage('RangeResponse', { header, kvs, more, count }, prefix))).toBe(toHex(expected));
      const deletions = kvs.map((each) => encodeMessage('DeleteRangeResponse', { prev_kvs: [each] }));
      expect(toHex(encodeMessage('DeleteRangeResponse', { prev_kvs: kvs }))).toBe(toHex(Buffer.concat(deletions)));
    }),
    { numRuns: iterations(5_000, 150) },
  );
});
