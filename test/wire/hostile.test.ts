// For any malformed input, a decoder quickly throws PROTOCOL or returns frames with correctly typed fields.
// It never throws another error.

import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeClientFrames, encodeClientFrames } from '../../src/wire/clients/request-codec.js';
import { packValue, unpackArray } from '../../src/wire/codec.js';
import type { WireValue } from '../../src/wire/values.js';
import { decodePeerFrames, encodePeerFrames } from '../../src/wire/peers/codec.js';
import { wireLimits } from '../../src/wire/limits.js';
import { decodeServerFrames, encodeServerFrames } from '../../src/wire/clients/response-codec.js';
import { thrownErrorIfAny } from '../errors.js';
import { cpuTimeMs } from '../waiting.js';
import { negotiateProtocol, localVersions, type ProtocolRange } from '../../src/wire/versions.js';
import { iterations } from '../iterations.js';
import { clientFrame, oddValues, peerFrame, plain, serverFrame } from './arbitraries.js';

interface Protocol {
  readonly name: string;
  readonly message: fc.Arbitrary<Uint8Array>;
  readonly decode: (bytes: Uint8Array) => unknown[];
  readonly reencode: (frames: never[]) => Uint8Array;
}

const protocols: Protocol[] = [
  {
    name: 'peer',
    message: fc.array(peerFrame, { minLength: 1, maxLength: 3 }).map(encodePeerFrames),
    decode: decodePeerFrames,
    reencode: encodePeerFrames,
  },
  {
    name: 'client',
    message: fc.array(clientFrame, { minLength: 1, maxLength: 3 }).map(encodeClientFrames),
    decode: decodeClientFrames,
    reencode: encodeClientFrames,
  },
  {
    name: 'server',
    message: fc.array(serverFrame, { minLength: 1, maxLength: 3 }).map(encodeServerFrames),
    decode: decodeServerFrames,
    reencode: encodeServerFrames,
  },
];

/** Of all three protocols. */
const helloNumber = 1;

/** Refused with PROTOCOL, or decoded to frames that are valid: they survive another round. */
function checkHarmless(protocol: Protocol, bytes: Uint8Array): void {
  let frames: unknown[] = [];
  const error = thrownErrorIfAny(() => (frames = protocol.decode(bytes)));
  if (error === undefined) {
    expect(plain(protocol.decode(protocol.reencode(frames as never[])))).toEqual(plain(frames));
  } else {
    expect(error.code).toBe('PROTOCOL');
    expect(error.message.length).toBeLessThan(300);
  }
}

describe.each(protocols)('$name frames', (protocol) => {
  it('truncated anywhere are rejected', async () => {
    await fc.assert(
      fc.property(protocol.message, fc.nat(), (message, at) => {
        const cuts = message.length < 400 ? message.keys() : [at % message.length];
        for (const length of cuts) {
          expect(thrownErrorIfAny(() => protocol.decode(message.subarray(0, length)))?.code).toBe('PROTOCOL');
        }
      }),
      { numRuns: iterations(60) },
    );
  });

  it('with any bytes changed are harmless', async () => {
    const changes = fc.array(fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 })), {
      minLength: 1,
      maxLength: 4,
    });
    await fc.assert(
      fc.property(protocol.message, changes, (message, list) => {
        const changed = Uint8Array.from(message);
        for (const [at, byte] of list) changed[at % Math.min(changed.length, 300)] = byte;
        checkHarmless(protocol, changed);
      }),
      { numRuns: iterations(1_500) },
    );
  });

  it('with an unexpected value at any position are harmless, and errors name the frame and position', async () => {
    await fc.assert(
      fc.property(protocol.message, fc.nat(), fc.nat(), fc.constantFrom(...oddValues), (message, f, p, odd) => {
        const frames = unpackArray(message).map((frame) => [...(frame as WireValue[])]);
        const at = f % frames.length;
        const frame = frames[at] ?? [];
        frame[p % frame.length] = odd;
        const changed = packValue(frames);
        checkHarmless(protocol, changed);
        const error = thrownErrorIfAny(() => protocol.decode(changed));
        if (error !== undefined) {
          expect(error.message).toContain(`frame ${at}`);
          expect(error.details['frame']).toBe(at);
        }
      }),
      { numRuns: iterations(1_500) },
    );
  });

  it('with an unexpected value inside a list are harmless', async () => {
    await fc.assert(
      fc.property(protocol.message, fc.nat(), fc.constantFrom(...oddValues), (message, p, odd) => {
        const frames = unpackArray(message).map((frame) =>
          (frame as WireValue[]).map((value) => {
            if (!Array.isArray(value) || value.length === 0) return value;
            const list = [...(value as WireValue[])];
            list[p % list.length] = odd;
            return list;
          }),
        );
        checkHarmless(protocol, packValue(frames));
      }),
      { numRuns: iterations(800) },
    );
  });

  it('with a wrong length or number are rejected, except a hello with extra positions', async () => {
    await fc.assert(
      fc.property(protocol.message, fc.constantFrom(-1, 1), (message, change) => {
        const frames = unpackArray(message).map((frame) => {
          const positions = frame as WireValue[];
          if (change < 0) return positions.slice(0, -1);
          return positions[0] === helloNumber ? positions : [...positions, null];
        });
        const isHello = (frame: WireValue[]): boolean => change > 0 && frame[0] === helloNumber;
        const refused = frames.findIndex((frame) => !isHello(frame));
        const error = thrownErrorIfAny(() => protocol.decode(packValue(frames)));
        const [number, protocolMin, protocolMax] = frames[refused] ?? [];
        // The hello of another protocol may have other fields, so its error names the versions.
        const isOtherProtocol =
          number === helloNumber &&
          (Number(protocolMax) < localVersions.protocolMin || Number(protocolMin) > localVersions.protocolMax);
        if (refused < 0) expect(error).toBeUndefined();
        else if (isOtherProtocol)
          expect(error?.message).toContain(`protocol versions ${protocolMin} .. ${protocolMax}`);
        else expect(error?.message).toMatch(new RegExp(`frame ${refused}: .* must have .*\\d+ fields`));
      }),
      { numRuns: iterations(200) },
    );
    for (const number of [0, 99, 2 ** 40, null, 'x', [1]] as WireValue[]) {
      const error = thrownErrorIfAny(() => protocol.decode(packValue([[number, 1, 2, 3]])));
      expect(error?.message).toContain(`frame 0: field 0 is not a known ${protocol.name} frame type`);
    }
  });

  it('that are not an array of arrays are rejected', () => {
    for (const value of [1, 'text', null, [1], ['text'], [null], [new Uint8Array(1)]] as WireValue[]) {
      expect(thrownErrorIfAny(() => protocol.decode(packValue(value)))?.message).toContain('expected an array');
    }
    expect(thrownErrorIfAny(() => protocol.decode(new Uint8Array()))?.code).toBe('PROTOCOL');
  });

  it('random bytes are refused', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 200 }), (bytes) => checkHarmless(protocol, bytes)),
      { numRuns: iterations(1_000) },
    );
  });

  it('designed to be expensive are rejected in bounded time and memory', () => {
    const limit = wireLimits.messageBytesMax;
    const filled = (byte: number) => new Uint8Array(limit).fill(byte);
    const rows = new Uint8Array(limit);
    // Arrays of 65,535 inside each other, and side by side.
    for (let i = 0; i + 3 <= limit; i += 3) rows.set([0xdc, 0xff, 0xff], i);
    const wide = Uint8Array.from([0xdd, 0, 3, 0x0d, 0x40, ...new Array<number>(200_000).fill(0x90)]);
    const lie = Uint8Array.from([0xdd, 0x7f, 0xff, 0xff, 0xff, 0x90]);
    const heapBefore = process.memoryUsage().heapUsed;
    const spentMs = cpuTimeMs(() => {
      for (const bytes of [filled(0x91), filled(0x9f), filled(0xdd), filled(0xc6), rows, wide, lie]) {
        for (let i = 0; i < 20; i++) expect(thrownErrorIfAny(() => protocol.decode(bytes))?.code).toBe('PROTOCOL');
      }
    });
    // 140 messages of up to 4 MiB take milliseconds; unpacking any of them would take minutes or all memory.
    expect(spentMs).toBeLessThan(20_000);
    expect(process.memoryUsage().heapUsed - heapBefore).toBeLessThan(200_000_000);
  });
});

describe('a hello', async () => {
  const text = new Uint8Array(3);
  const hellos = [
    { name: 'peer', decode: decodePeerFrames, frames: await fc.sample(peerFrame, { numRuns: 500 }) },
    { name: 'client', decode: decodeClientFrames, frames: await fc.sample(clientFrame, { numRuns: 500 }) },
    { name: 'server', decode: decodeServerFrames, frames: await fc.sample(serverFrame, { numRuns: 500 }) },
  ].map(({ name, decode, frames }) => {
    const hello = frames.find((frame) => frame.kind === 'hello');
    assert(hello !== undefined, `no hello among the ${name} frames`);
    const encode = { peer: encodePeerFrames, client: encodeClientFrames, server: encodeServerFrames }[name];
    const known: unknown = { ...hello, ...localVersions };
    // All fields known to this version. A newer version appends more.
    const later = {
      peer: {
        relays: true,
        exchangesConditions: true,
        acceptsSnapshotWindow: true,
        acceptsSnapshotProgress: true,
        acceptsConditionDetails: true,
        inspects: true,
        acceptsWriteLimits: true,
        listsWarnings: true,
      },
      client: {},
      server: { earlierIds: ['c0'], relays: true, probesVoters: true, inspects: true, listsWarnings: true },
    }[name];
    const whole = { ...(known as object), ...later };
    const positions = unpackArray(encode?.([whole as never]) ?? text)[0] as WireValue[];
    return { name, decode, hello: whole, positions };
  });

  it.each(hellos)('of a $name may end with positions of a newer version', ({ decode, hello, positions }) => {
    for (const tail of [[null], [7, 'x', [1, 2]], [text]] as WireValue[][]) {
      expect(plain(decode(packValue([[...positions, ...tail]])))).toEqual([plain(hello)]);
    }
  });

  it.each(hellos)('of a $name with a field of a wrong type names it', ({ decode, positions }) => {
    for (let at = 1; at < positions.length; at++) {
      const wrong = positions.map((value, position) => (position === at ? -0.5 : value));
      const error = thrownErrorIfAny(() => decode(packValue([wrong])));
      expect(error?.code).toBe('PROTOCOL');
      expect(error?.message).toMatch(new RegExp(`frame 0: field ${at} \\(\\w+\\) must be`));
    }
  });

  it.each(hellos)('of a $name with incompatible versions reports the mismatch, whatever follows', ({ decode }) => {
    const { protocolMin, protocolMax } = localVersions;
    const own = `this one ${protocolMin} .. ${protocolMax}`;
    const newer = packValue([[1, protocolMax + 1, protocolMax + 4, 9, text]]);
    expect(thrownErrorIfAny(() => decode(newer))).toMatchObject({
      code: 'PROTOCOL',
      message:
        'malformed message: frame 0: the other side speaks protocol versions 6 .. 9, ' + `${own}; upgrade this one`,
    });
    const older = packValue([[1, 1, 2, 0, text, 'more']]);
    expect(thrownErrorIfAny(() => decode(older))?.message).toContain(
      `the other side speaks protocol versions 1 .. 2, ${own}; upgrade the other side`,
    );
    expect(thrownErrorIfAny(() => decode(packValue([[1, 5, 4, 1]])))?.message).toContain('(protocolMax) must be');
  });

  it('negotiates the highest common version', () => {
    const range = (protocolMin: number, protocolMax: number): ProtocolRange => ({ protocolMin, protocolMax });
    expect(negotiateProtocol(range(3, 3), range(3, 3))).toBe(3);
    expect(negotiateProtocol(range(3, 5), range(1, 4))).toBe(4);
    expect(negotiateProtocol(range(3, 5), range(5, 9))).toBe(5);
    expect(negotiateProtocol(range(1, 9), range(2, 4))).toBe(4);
    const apart = thrownErrorIfAny(() => negotiateProtocol(range(3, 5), range(6, 9), 'node n1', 'the client'));
    expect(apart).toMatchObject({
      code: 'PROTOCOL',
      message: 'the client speaks protocol versions 6 .. 9, node n1 3 .. 5; upgrade node n1',
    });
  });
});

describe('frames of streams', () => {
  const openStream: WireValue[] = [9, 1, 'test', new Uint8Array(2), 100];
  const streamCredit: WireValue[] = [10, 1, 100];
  const { streamCreditBytesMax, streamArgumentBytesMax, streamPayloadBytesMax } = wireLimits;

  it.each([
    ['no topic', openStream, 2, '', 'topic'],
    ['a long topic', openStream, 2, 'x'.repeat(65), 'topic'],
    ['a topic that is no text', openStream, 2, 'a\nb', 'topic'],
    ['a large argument', openStream, 3, new Uint8Array(streamArgumentBytesMax + 1), 'argument'],
    ['no credit', openStream, 4, 0, 'creditBytes'],
    ['a credit below 0', openStream, 4, -1, 'creditBytes'],
    ['too much credit', openStream, 4, streamCreditBytesMax + 1, 'creditBytes'],
    ['none to add', streamCredit, 2, 0, 'bytes'],
    ['too much to add', streamCredit, 2, streamCreditBytesMax + 1, 'bytes'],
  ] as const)('with %s are refused', (_name, frame, at, value, field) => {
    expect(decodeClientFrames(packValue([frame]))).toHaveLength(1);
    const changed = frame.map((old, position) => (position === at ? value : old));
    const error = thrownErrorIfAny(() => decodeClientFrames(packValue([changed])));
    expect(error).toMatchObject({ code: 'PROTOCOL', details: { position: at, field } });
  });

  it('are numbered from 1, and the largest payload is receivable', () => {
    const first = packValue([[10, 1, 0, new Uint8Array(1)]]);
    expect(thrownErrorIfAny(() => decodeServerFrames(first))?.message).toContain('(sequence) must be an integer 1 ..');
    const payload = new Uint8Array(streamPayloadBytesMax);
    const frame = { kind: 'streamData', requestId: 2 ** 53 - 1, sequence: 2 ** 53 - 1, payload } as const;
    expect(decodeServerFrames(encodeServerFrames([frame]))).toHaveLength(1);
    const over = packValue([[10, 1, 1, new Uint8Array(streamPayloadBytesMax + 1)]]);
    expect(thrownErrorIfAny(() => decodeServerFrames(over))?.message).toContain('(payload) must be');
  });

  it("have a long end message truncated to the receiver's limit", () => {
    const message = 'é'.repeat(100_000);
    const end = encodeServerFrames([{ kind: 'streamEnd', requestId: 1, code: 'NO_SPACE', message }]);
    expect(decodeServerFrames(end)[0]).toMatchObject({ message: 'é'.repeat(1_024) });
  });
});
