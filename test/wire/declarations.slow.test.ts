// Every declared frame round-trips, and hand-written codecs and fast paths match their declarations in both
// bytes and errors.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeServerFrames, encodeServerFrames } from '../../src/wire/clients/response-codec.js';
import { serverFrames, type ServerFrame } from '../../src/wire/clients/responses.js';
import { keyRecordRow, fastKeyRecordRow } from '../../src/wire/clients/key-record.js';
import { clientFrames } from '../../src/wire/clients/requests.js';
import {
  decodeWatchRequest,
  encodeWatchRequest,
  watchFrames,
  watchRequestFrame,
} from '../../src/wire/clients/watches.js';
import { packValue, unpackArray } from '../../src/wire/codec.js';
import {
  defineFrame,
  frameCodec,
  extendFrame,
  type FrameDefinition,
  type FrameCodec,
  type HasKind,
} from '../../src/wire/frame.js';
import { count, type RowCodec } from '../../src/wire/fields.js';
import { fieldLimits, wireLimits } from '../../src/wire/limits.js';
import { MessageReader } from '../../src/wire/message-reader.js';
import { encodeMessage } from '../../src/wire/messages.js';
import { peerFrames } from '../../src/wire/peers/frames.js';
import { raftFrames } from '../../src/wire/peers/raft-frames.js';
import type { WireValue } from '../../src/wire/values.js';
import { thrownErrorIfAny } from '../errors.js';
import { iterations } from '../iterations.js';
import {
  clientFrameOf,
  oddValues,
  peerFrameOf,
  plain,
  raftMessageOf,
  record,
  serverFrameOf,
  watchFrameOf,
  watchRequest,
} from './arbitraries.js';

interface Case {
  readonly name: string;
  readonly declared: FrameDefinition<HasKind>;
  readonly arbitrary: fc.Arbitrary<HasKind>;
}

function casesOf(union: string, table: object, arbitraries: object): Case[] {
  const byKind = arbitraries as Readonly<Record<string, fc.Arbitrary<HasKind>>>;
  return Object.entries(table as Readonly<Record<string, FrameDefinition<HasKind>>>).map(([kind, declared]) => {
    const arbitrary = byKind[kind];
    if (arbitrary === undefined) throw new Error(`${union} frame ${kind} has no arbitrary`);
    return { name: `${union} ${kind}`, declared, arbitrary };
  });
}

const cases = [
  ...casesOf('client', clientFrames, clientFrameOf),
  ...casesOf('server', serverFrames, serverFrameOf),
  ...casesOf('watch', watchFrames, watchFrameOf),
  ...casesOf('argument of', { watch: watchRequestFrame }, { watch: watchRequest }),
  ...casesOf('peer', peerFrames, peerFrameOf),
  ...casesOf('raft', raftFrames, raftMessageOf),
];

/** The positions as they come out of a message. */
const sent = (positions: readonly WireValue[]): unknown[] => [...unpackArray(packValue(positions))];

describe('a declared frame', () => {
  it.each(cases)('$name has its number and arity, and round-trips', async ({ declared, arbitrary }) => {
    await fc.assert(
      fc.property(arbitrary, (given) => {
        const positions = declared.encode(given);
        expect(positions).toHaveLength(declared.arity);
        expect(positions[0]).toBe(declared.number);
        expect(given.kind).toBe(declared.kind);
        expect(plain(declared.decode(sent(positions)))).toEqual(plain(given));
      }),
      { numRuns: iterations(60) },
    );
  });

  it.each([
    ['client', [clientFrames]],
    ['server', [serverFrames]],
    ['watch', [watchFrames]],
    ['peer', [peerFrames, raftFrames]],
  ])('of a %s has a number of its own', (_name, tables) => {
    const all = tables.flatMap((table) => Object.values<{ readonly number: number }>(table));
    expect(new Set(all.map(({ number }) => number)).size).toBe(all.length);
  });

  it('sends its optional trailing fields only if they are set', () => {
    const first = { kind: 'sum' as const, count: 1 };
    const declared = extendFrame(defineFrame(1, 'sum', { count }), { from: count, to: count });
    expect(declared.encode(first)).toEqual([1, 1]);
    expect(declared.decode([1, 1])).toEqual(first);
    for (const later of [{ from: 2, to: 3 }, { from: 0, to: 0 }, { from: 2 }]) {
      const positions = sent(declared.encode({ ...first, ...later }));
      expect(positions).toHaveLength(4);
      expect(declared.decode(positions)).toMatchObject({ ...first, ...later });
    }
    for (const odd of [[1], [1, 1, 2], [1, 1, null, null], [1, 1, 2, 3, 4], [1, 1, 'a', 3]]) {
      expect(thrownErrorIfAny(() => declared.decode(odd))?.code).toBe('PROTOCOL');
    }
  });

  it('keeps each earlier encoding when it is extended again', () => {
    const once = extendFrame(defineFrame(1, 'sum', { count }), { a: count });
    const thrice = extendFrame(extendFrame(once, { b: count }), { c: count });
    const encodings: [object, unknown[]][] = [
      [{}, [1, 1]],
      [{ a: 2 }, [1, 1, 2]],
      [{ b: 3 }, [1, 1, null, 3]],
      [{ a: 2, c: 4 }, [1, 1, 2, null, 4]],
    ];
    for (const [later, expected] of encodings) {
      const frame = { kind: 'sum' as const, count: 1, ...later };
      const positions = sent(thrice.encode(frame));
      expect([positions, thrice.decode(positions)]).toEqual([expected, frame]);
    }
    expect(thrownErrorIfAny(() => thrice.decode([1, 1, 2, 3, null]))?.code).toBe('PROTOCOL');
  });

  it('for a heartbeat response is longer only with a lease promise', () => {
    const { heartbeatResult } = raftFrames;
    const plainly = { from: 'n2', to: 'n1', term: 3, round: 4, commitIndex: 5, commitTerm: 2 };
    const response = { kind: 'heartbeatResult', ...plainly } as const;
    expect(heartbeatResult.encode(response)).toEqual([17, 'n2', 'n1', 3, 4, 5, 2]);
    const withPromise = { ...response, promisedMs: 1_000 };
    const positions = heartbeatResult.encode(withPromise);
    expect(positions).toEqual([17, 'n2', 'n1', 3, 4, 5, 2, 1_000]);
    expect(heartbeatResult.decode(sent(positions))).toEqual(withPromise);
  });

  it.each(['written', 'transacted'] as const)('%s is longer only if it carries a slot', async (kind) => {
    const declared = serverFrames[kind] as unknown as FrameDefinition<HasKind>;
    const sessionSlot = { slot: 9_999, epochIndex: 2 ** 40, epochPosition: 3 };
    await fc.assert(
      fc.property<[ServerFrame]>(serverFrameOf[kind], (given) => {
        const withSlot = { ...given, sessionSlot };
        const positions = declared.encode(given);
        expect(plain(declared.encode(withSlot))).toEqual(plain([...positions, [9_999, 2 ** 40, 3]]));
        expect(plain(decodeServerFrames(encodeServerFrames([withSlot, given])))).toEqual(plain([withSlot, given]));
        for (const odd of [null, 1, [1, 2], [1, 2, 3, 4], [10_000, 2, 3], [1, -2, 3], [1, 2, 2 ** 32]]) {
          expect(thrownErrorIfAny(() => declared.decode(sent([...positions, odd])))?.code).toBe('PROTOCOL');
        }
      }),
      { numRuns: iterations(20) },
    );
  });

  it('with a duplicate number is rejected by the frame table', () => {
    const table = { a: defineFrame(1, 'a', { count }), b: defineFrame(1, 'b', {}) };
    expect(() => frameCodec<{ kind: 'a'; count: number } | { kind: 'b' }>(table)).toThrow(
      'b and a have the same frame number',
    );
  });
});

describe('hand-written codecs', () => {
  it('encode a key record like its declaration', async () => {
    const pushed = (
      row: RowCodec<Parameters<typeof fastKeyRecordRow.push>[1]>,
      given: typeof record extends fc.Arbitrary<infer R> ? R : never,
    ) => {
      const into: WireValue[] = [];
      row.push(into, given);
      return into;
    };
    await fc.assert(
      fc.property(record, fc.nat(), fc.constantFrom(...oddValues), (given, at, odd) => {
        const positions = pushed(fastKeyRecordRow, given);
        expect(plain(positions)).toEqual(plain(pushed(keyRecordRow, given)));
        expect(plain(fastKeyRecordRow.read(positions, 0))).toEqual(plain(keyRecordRow.read(positions, 0)));
        positions[at % positions.length] = odd;
        const [hand, declaration] = [fastKeyRecordRow, keyRecordRow].map((row) =>
          thrownErrorIfAny(() => row.read(positions, 0)),
        );
        expect(hand?.message).toBe(declaration?.message);
      }),
      { numRuns: iterations(300) },
    );
  });
});

describe('fast paths', () => {
  const direct = cases
    .filter((each) => each.declared.fastPath !== undefined)
    .map((each) => ({
      ...each,
      arbitrary: each.arbitrary.filter(each.declared.fastPath?.canEncode ?? (() => true)),
    }));
  const codecOf = (declared: FrameDefinition<HasKind>): FrameCodec<HasKind> =>
    frameCodec({ [declared.kind]: declared });
  const read = (declared: FrameDefinition<HasKind>, bytes: Uint8Array): HasKind | undefined => {
    const reader = new MessageReader();
    reader.begin(bytes);
    const found = codecOf(declared).readFast(reader);
    return reader.end() ? found : undefined;
  };

  it('cover the frames of every write, read and watch', () => {
    expect(direct.map(({ name }) => name)).toEqual([
      'client write',
      'client get',
      'server written',
      'server getResponse',
      'server streamData',
      'server transacted',
      'watch changes',
      'argument of watch',
      'peer relayRequests',
      'peer relayResponses',
      'raft appendEntries',
      'raft appendEntriesResult',
      'raft heartbeat',
      'raft heartbeatResult',
      'raft readIndex',
      'raft readIndexResult',
    ]);
  });

  it.each(direct)('$name has the bytes and the values of its declaration', async ({ declared, arbitrary }) => {
    const codec = codecOf(declared);
    let readCount = 0;
    await fc.assert(
      fc.property(arbitrary, (given) => {
        const message = packValue([declared.encode(given)]);
        expect(Buffer.from(encodeMessage([given], codec)).equals(message)).toBe(true);
        const found = read(declared, message.subarray(1));
        if (found === undefined) return;
        readCount++;
        expect(plain(found)).toEqual(plain(declared.decode(sent(declared.encode(given)))));
      }),
      { numRuns: 300 },
    );
    expect(readCount).toBeGreaterThan(100);
  });

  it.each(direct)('$name accepts nothing that its declaration rejects', async ({ declared, arbitrary }) => {
    const corrupt = fc.record({
      at: fc.nat(),
      byte: fc.integer({ min: 0, max: 255 }),
      cut: fc.integer({ min: 0, max: 3 }),
    });
    let takenCount = 0;
    await fc.assert(
      fc.property(arbitrary, fc.array(corrupt, { minLength: 1, maxLength: 2 }), (given, corruptions) => {
        let bytes = Buffer.from(packValue(declared.encode(given)));
        for (const { at, byte, cut } of corruptions) {
          // Mostly where numbers and lengths are.
          bytes[at % Math.min(bytes.length, 24)] = byte;
          bytes = bytes.subarray(0, bytes.length - cut);
        }
        const found = read(declared, bytes);
        if (found === undefined) return;
        takenCount++;
        expect(plain(found)).toEqual(plain(declared.decode(unpackArray(bytes))));
      }),
      { numRuns: iterations(3_000, 1_000) },
    );
    expect(takenCount).toBeGreaterThan(iterations(100, 33));
  });
});

describe('the argument of a watch', () => {
  const bound = 'k'.repeat(fieldLimits.rangeBoundBytesMax + 1);
  const invalidFields = [
    ...['from', 'revision', 'sub', 'only', 'keysOnly', 'previous', 'resync'].flatMap((name) =>
      [-1, 1.5, NaN, 2 ** 53, 'constructor', undefined].map((value) => ({ [name]: value })),
    ),
    { sub: 2 ** 32 },
    { ranges: [{ start: bound, end: undefined }] },
    { ranges: [{ start: '', end: bound }] },
    { ranges: Array.from({ length: wireLimits.watchRangesMax + 1 }, () => ({ start: 'a', end: 'b' })) },
  ];

  it('has the bytes of its declaration, and round-trips', async () => {
    await fc.assert(
      fc.property(watchRequest, (request) => {
        const bytes = encodeWatchRequest(request);
        expect(Buffer.from(bytes).equals(packValue(watchRequestFrame.encode(request)))).toBe(true);
        expect(decodeWatchRequest(bytes)).toEqual(request);
      }),
    );
  });

  it('stays invalid if one of its fields is', async () => {
    const [request] = await fc.sample(watchRequest, { numRuns: 1 });
    for (const invalid of invalidFields) {
      const bytes = encodeWatchRequest({ ...request!, ...invalid });
      expect(() => decodeWatchRequest(bytes), Object.entries(invalid).join()).toThrow(/must be/);
    }
  });
});
