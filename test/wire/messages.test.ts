// For values of all sizes, the fast-path writer produces the same messages as msgpackr.

import fc from 'fast-check';
import { expect, test } from 'vitest';
import { serverFrames, type ServerFrame } from '../../src/wire/clients/responses.js';
import { packMessage } from '../../src/wire/codec.js';
import { frameCodec } from '../../src/wire/frame.js';
import { wireLimits } from '../../src/wire/limits.js';
import { decodeMessage, encodeMessages } from '../../src/wire/messages.js';

const codec = frameCodec<ServerFrame>(serverFrames);
const lengths = fc.constantFrom(1, 300, 8_192, 8_193, 60_000);

/** A value in the middle of its frame, or at its end. */
function frameOf([length, isLast]: [number, boolean], at: number): ServerFrame {
  const value = Buffer.alloc(length, `${at}-`);
  if (isLast) return { kind: 'streamData', requestId: at + 1, sequence: 1, payload: value };
  const record = { key: 'key', value, createRevision: 1, modRevision: 2, version: 2, leaseId: 0 };
  return { kind: 'getResponse', requestId: at + 1, revision: 2, record };
}

test('large values among small ones keep their positions, in messages of bounded size', () => {
  let splitCount = 0;
  fc.assert(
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
