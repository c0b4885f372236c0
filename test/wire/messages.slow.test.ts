// For values of all sizes, the fast-path writer produces the same messages as msgpackr.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { serverFrames, type ServerFrame } from '../../src/wire/clients/responses.js';
import { packMessage } from '../../src/wire/codec.js';
import { frameCodec } from '../../src/wire/frame.js';
import { wireLimits } from '../../src/wire/limits.js';
import { decodeMessage, encodeMessages } from '../../src/wire/messages.js';
import { decodePeerFrames, encodePeerFrames } from '../../src/wire/peers/codec.js';

const codec = frameCodec<ServerFrame>(serverFrames);
const lengths = fc.constantFrom(1, 300, 8_192, 8_193, 60_000);

/** A value in the middle of its frame, or at its end. */
function frameOf([length, isLast]: [number, boolean], at: number): ServerFrame {
  const value = Buffer.alloc(length, `${at}-`);
  if (isLast) return { kind: 'streamData', requestId: at + 1, sequence: 1, payload: value };
  const record = { key: 'key', value, createRevision: 1, modRevision: 2, version: 2, leaseId: 0 };
  return { kind: 'getResponse', requestId: at + 1, revision: 2, record };
}

test('large values among small ones keep their positions, in messages of bounded size', async () => {
  let splitCount = 0;
  await fc.assert(
    fc.property(fc.array(fc.tuple(lengths, fc.boolean()), { maxLength: 100, size: 'max' }), (shapes) => {
      const frames = shapes.map(frameOf);
      const messages = encodeMessages(frames, codec);
      if (messages.length > 1) splitCount++;
      for (const message of messages) {
        const own = frames.splice(0, decodeMessage(message, 'server', codec).length);
        expect(Buffer.compare(message, packMessage(own.map(codec.encode)))).toBe(0);
        expect(message.length).toBeLessThanOrEqual(wireLimits.messageBytesTarget);
      }
      expect(frames).toEqual([]);
    }),
  );
  expect(splitCount).toBeGreaterThan(5);
});

test('a node id is not mistaken for a similar one that was read before, and an invalid one is always rejected', () => {
  const frameFrom = (from: string) =>
    ({ kind: 'raft', message: { kind: 'readIndex', from, to: 'n1', term: 1, requestId: 1 } }) as const;
  const roundTrip = (from: string) => decodePeerFrames(encodePeerFrames([frameFrom(from)]));
  const validIds = ['n1', 'n', 'n10', 'n2', ...[31, 32, 64].map((length) => 'n'.repeat(length))];
  for (const id of [...validIds, ...validIds]) expect(roundTrip(id)).toEqual([frameFrom(id)]);
  const invalidIds = ['', '.n1', 'n/1', 'n'.repeat(65)];
  for (const id of [...invalidIds, ...invalidIds]) expect(() => roundTrip(id)).toThrow('a node id');
});
