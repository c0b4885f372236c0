// Frames of all three protocols: what is packed is what arrives, and messages keep to the limits of
// receivers.

import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import type { ClientCommand, KeyRecord } from '../../src/kv/commands.js';
import { kvLimits } from '../../src/kv/commands.js';
import { raftSettings } from '../../src/raft/config.js';
import {
  decodeClientFrames,
  encodeClientFrames,
  encodeOutgoingFrames,
  type OutgoingFrame,
} from '../../src/wire/clients/request-codec.js';
import { encodeCommand } from '../../src/wire/commands/command-codec.js';
import { decodePeerFrames, encodePeerFrames, encodePeerMessages } from '../../src/wire/peers/codec.js';
import { wireLimits } from '../../src/wire/limits.js';
import type { ClientFrame } from '../../src/wire/clients/requests.js';
import type { PeerFrame } from '../../src/wire/peers/frames.js';
import type { ServerFrame } from '../../src/wire/clients/responses.js';
import { decodeServerFrames, encodeServerFrames, encodeServerMessages } from '../../src/wire/clients/response-codec.js';
import { entryLimits } from '../../src/wire/limits.js';
import { thrownErrorIfAny } from '../errors.js';
import { iterations } from '../iterations.js';
import { clientCommand, clientFrame, clientFrameOf, peerFrame, plain, runs, serverFrame } from './arbitraries.js';

const { messageBytesMax, messageBytesTarget, elementsMax, pageRecordsMax } = wireLimits;

const record = (key: string, valueBytes: number): KeyRecord => ({
  key,
  value: new Uint8Array(valueBytes),
  createRevision: 2 ** 53 - 1,
  modRevision: 2 ** 53 - 1,
  version: 2 ** 53 - 1,
  leaseId: 2 ** 53 - 1,
});

/** An AppendEntries whose every number is as large as it can be. */
function append(entries: number, payloadBytes: number): PeerFrame {
  const prevLogIndex = 2 ** 40;
  return {
    kind: 'raft',
    message: {
      kind: 'appendEntries',
      from: 'n'.repeat(64),
      to: 'n'.repeat(64),
      term: 2 ** 53 - 1,
      prevLogIndex,
      prevLogTerm: 2 ** 53 - 1,
      leaderCommit: 2 ** 53 - 1,
      entries: Array.from({ length: entries }, (_, i) => ({
        index: prevLogIndex + 1 + i,
        term: 2 ** 53 - 1,
        kind: 'command',
        payload: new Uint8Array(payloadBytes),
      })),
    },
  };
}

describe('round trips', () => {
  it('of peer frames', async () => {
    await fc.assert(
      fc.property(fc.array(peerFrame, { maxLength: 6 }), (frames) => {
        expect(plain(decodePeerFrames(encodePeerFrames(frames)))).toEqual(plain(frames));
      }),
      runs,
    );
  });

  it('of client frames', async () => {
    await fc.assert(
      fc.property(fc.array(clientFrame, { maxLength: 6 }), (frames) => {
        expect(plain(decodeClientFrames(encodeClientFrames(frames)))).toEqual(plain(frames));
      }),
      runs,
    );
  });

  it('of server frames', async () => {
    await fc.assert(
      fc.property(fc.array(serverFrame, { maxLength: 6 }), (frames) => {
        expect(plain(decodeServerFrames(encodeServerFrames(frames)))).toEqual(plain(frames));
      }),
      runs,
    );
  });

  it('also from a plain Uint8Array view into a larger buffer', () => {
    const frames: ClientFrame[] = [{ kind: 'write', requestId: 7, timeoutMs: 5, command: Uint8Array.of(1, 2, 3) }];
    const message = encodeClientFrames(frames);
    const larger = new Uint8Array(message.length + 20).fill(0xff);
    larger.set(message, 9);
    const view = larger.subarray(9, 9 + message.length);
    expect(plain(decodeClientFrames(view))).toEqual(plain(frames));
  });

  it('split into messages, in order, for any frames', async () => {
    const sizes = fc.array(fc.constantFrom(10, 1_000, 100_000, 300_000), { maxLength: 12 });
    await fc.assert(
      fc.property(sizes, (lengths) => {
        const frames = lengths.map((length, requestId): ServerFrame => ({
          kind: 'getResponse',
          requestId,
          revision: 1,
          record: record('k', length),
        }));
        const messages = encodeServerMessages(frames);
        expect(plain(messages.flatMap((message) => decodeServerFrames(message)))).toEqual(plain(frames));
        for (const message of messages) {
          const alone = decodeServerFrames(message).length === 1;
          if (!alone) expect(message.length).toBeLessThanOrEqual(messageBytesTarget);
        }
      }),
      { numRuns: iterations(40) },
    );
  });
});

describe('a command that is written into its message', () => {
  /** The same frame without the bytes of its command, and with them. */
  type Pair = readonly [OutgoingFrame, ClientFrame];
  const writeOf = (command: ClientCommand, requestId: number): Pair => {
    const write = { kind: 'write', requestId, timeoutMs: 300 } as const;
    return [
      { ...command, ...write },
      { ...write, command: encodeCommand(command) },
    ];
  };
  const putOf = (value: Uint8Array): Pair => {
    const session = {
      sessionId: 's'.repeat(16),
      createdClusterTimeMs: 1,
      sequence: 2,
      acknowledgedThrough: 1,
    };
    return writeOf({ kind: 'client', session, operation: { kind: 'put', key: 'k', value } }, 1);
  };

  it('gives the same bytes as a pre-encoded one, among gets and among any frames', async () => {
    const write = fc.oneof(
      fc.tuple(clientCommand, fc.nat()).map(([command, id]) => writeOf(command as ClientCommand, id)),
      fc.constantFrom(0, 200, 9_000, 70_000).map((length) => putOf(new Uint8Array(length).fill(7))),
    );
    const beside = (frames: fc.Arbitrary<ClientFrame>): fc.Arbitrary<Pair[]> => {
      const other = frames.filter(({ kind }) => kind !== 'write').map((frame) => [frame, frame] as Pair);
      return fc.array(fc.oneof(write, other), { maxLength: 20, size: 'max' });
    };
    await fc.assert(
      fc.property(fc.oneof(beside(clientFrameOf.get), beside(clientFrame)), (pairs) => {
        const message = encodeOutgoingFrames(pairs.map(([outgoing]) => outgoing));
        expect(Buffer.compare(message, encodeClientFrames(pairs.map(([, encoded]) => encoded)))).toBe(0);
      }),
      { numRuns: iterations(100) },
    );
  });

  it.each([10, 100_000])('copies its value of %i bytes only once', (length) => {
    const value = new Uint8Array(length);
    const [frame] = putOf(value);
    const set = vi.spyOn(Object.getPrototypeOf(Uint8Array.prototype) as Uint8Array, 'set');
    const message = encodeOutgoingFrames([frame, frame]);
    const targets = set.mock.contexts.filter((_target, call) => set.mock.calls[call]?.[0] === value);
    set.mockRestore();
    expect(targets.map((target) => target === message)).toEqual([true, true]);
  });
});

describe('an encoded message', () => {
  it('is not changed by later calls and keeps no larger buffer alive', () => {
    const ping: ClientFrame[] = [{ kind: 'ping', requestId: 1 }];
    const large: ClientFrame[] = [{ kind: 'write', requestId: 2, timeoutMs: 1, command: new Uint8Array(2_000_000) }];
    const first = encodeClientFrames(ping);
    const copy = Buffer.from(first).toString('hex');
    // Over the limit of a command, which only the receiver checks: here it is the size that matters.
    const huge = encodeClientFrames(large);
    const later = Array.from({ length: 500 }, () => encodeClientFrames(ping));
    expect(Buffer.from(first).toString('hex')).toBe(copy);
    expect(huge.buffer.byteLength).toBe(huge.length);
    // Node 26 pads a block of the pool beyond `Buffer.poolSize`, to align it.
    const blockBytes = Buffer.allocUnsafe(1).buffer.byteLength;
    for (const message of later) expect(message.buffer.byteLength).toBeLessThanOrEqual(blockBytes);
  });

  it("truncates error text to the receiver's limit", () => {
    const frame: ServerFrame = {
      kind: 'error',
      requestId: 1,
      code: 'INTERNAL',
      message: 'é'.repeat(100_000),
      outcome: 'none',
    };
    expect(decodeServerFrames(encodeServerFrames([frame]))[0]).toMatchObject({ message: 'é'.repeat(1_024) });
  });

  it('never allows more staleness than requested', () => {
    const frame: ClientFrame = {
      kind: 'get',
      requestId: 1,
      timeoutMs: 1,
      consistency: { kind: 'bounded', maxStalenessMs: 1.9 },
      revision: 0,
      minRevision: 0,
      key: 'k',
    };
    expect(decodeClientFrames(encodeClientFrames([frame]))[0]).toMatchObject({
      consistency: { kind: 'bounded', maxStalenessMs: 1 },
    });
  });
});

describe('limits of a message', () => {
  it('a message over the size or value limit is not encoded', () => {
    const values = new Array<ServerFrame>(elementsMax / 2).fill({ kind: 'pong', requestId: 1 });
    expect(thrownErrorIfAny(() => encodeServerFrames(values))).toMatchObject({ code: 'TOO_LARGE' });
    const bytes = new Array<ServerFrame>(5).fill({
      kind: 'getResponse',
      requestId: 1,
      revision: 1,
      record: record('k', kvLimits.valueBytesMax),
    });
    expect(thrownErrorIfAny(() => encodeServerFrames(bytes))).toMatchObject({ code: 'TOO_LARGE' });
  });

  it('splitting keeps any number of frames receivable', () => {
    const pongs = Array.from({ length: 200_000 }, (_, requestId): ServerFrame => ({
      kind: 'pong',
      requestId,
    }));
    const messages = encodeServerMessages(pongs);
    expect(messages.length).toBeGreaterThan(1);
    expect(messages.flatMap((message) => decodeServerFrames(message))).toEqual(pongs);
    expect(encodeServerMessages([])).toEqual([]);
  });

  it('the largest possible frames are receivable', () => {
    const page: ServerFrame = {
      kind: 'page',
      requestId: 2 ** 53 - 1,
      revision: 2 ** 53 - 1,
      records: Array.from({ length: pageRecordsMax }, () => record('k'.repeat(4), 96)),
      more: true,
    };
    const value: ServerFrame = {
      kind: 'page',
      requestId: 1,
      revision: 1,
      records: [record('k'.repeat(kvLimits.keyBytesMax), kvLimits.valueBytesMax), record('k', 1_048_576)],
      more: true,
    };
    for (const frame of [page, value]) {
      const message = encodeServerFrames([frame]);
      expect(message.length).toBeLessThanOrEqual(messageBytesMax);
      expect(decodeServerFrames(message)).toHaveLength(1);
    }
    const entriesMax = raftSettings.appendEntriesMax.max;
    const bytesMax = raftSettings.appendBytesMax.max;
    const largest = [append(1, entryLimits.payloadBytesMax), append(entriesMax, Math.floor(bytesMax / entriesMax))];
    for (const frame of largest) {
      const [message, ...others] = encodePeerMessages([frame]);
      expect(others).toEqual([]);
      expect(plain(decodePeerFrames(message ?? new Uint8Array()))).toEqual(plain([frame]));
    }
  });
});
