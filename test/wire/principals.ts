// Arbitraries for session headers, which name a session by id or by slot.

import * as fc from 'fast-check';
import { toByteString } from '../../src/base/bytes.js';
import type { SessionHeader } from '../../src/kv/commands.js';

const uint32 = fc.integer({ min: 0, max: 2 ** 32 - 1 });

export function tagOf(uint: fc.Arbitrary<number>, positive: fc.Arbitrary<number>): fc.Arbitrary<SessionHeader> {
  const byId = fc.record({
    sessionId: fc.uint8Array({ minLength: 16, maxLength: 16 }).map(toByteString),
    createdClusterTimeMs: uint,
    sequence: positive,
    acknowledgedThrough: uint,
  });
  const bySlot = fc.record({
    slot: uint32,
    epochIndex: uint,
    epochPosition: uint32,
    sessionIdFirstInt32: fc.integer(),
    sessionIdSecondInt32: fc.integer(),
    sequence: positive.map((sequence) => Math.max(2, sequence)),
    acknowledgedThrough: uint,
  });
  return fc.oneof(byId, bySlot);
}
