// Entry payloads are persistent, so their encoding is fixed, and corruption is never decoded as content.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { AssertionError } from '../../src/base/assert.js';
import { kvLimits, type Command } from '../../src/kv/commands.js';
import { formatLevels, currentFormatSupport } from '../../src/kv/format-level.js';
import { packValue } from '../../src/wire/codec.js';
import { commandBytesMax, principalTagBytesMax } from '../../src/wire/limits.js';
import { encodeCommand } from '../../src/wire/commands/command-codec.js';
import {
  decodeEntryPayload,
  decodeEntryTimes,
  decodeBootstrap,
  encodeEntryPayload,
  encodeBootstrap,
  type EntryContent,
  type BootstrapRecord,
} from '../../src/wire/commands/entry-codec.js';
import { entryLimits } from '../../src/wire/limits.js';
import { thrownErrorIfAny } from '../errors.js';
import { command, plain, runs, uint } from './arbitraries.js';

const times = { clusterTimeMs: 1_000, wallTimeMs: 1_700_000_000_000 };
const expire = encodeCommand({ kind: 'expireTables' });
const put = encodeCommand({
  kind: 'client',
  session: { sessionId: 's'.repeat(16), createdClusterTimeMs: 1, sequence: 1, acknowledgedThrough: 0 },
  operation: { kind: 'put', key: 'key', value: Uint8Array.of(1, 2, 3) },
});
const ada = 'kvorum://shop/user/ada';
const { max } = formatLevels;
const decode = (payload: Uint8Array): EntryContent => decodeEntryPayload(payload, currentFormatSupport);

describe('entry payloads', () => {
  it('round trip', async () => {
    const entry = fc.tuple(fc.record({ clusterTimeMs: uint, wallTimeMs: uint }), fc.array(command, { maxLength: 5 }));
    await fc.assert(
      fc.property(entry, ([tag, commands]) => {
        fc.pre(commands.every((item) => encodeCommand(item).length < 50_000));
        const payload = encodeEntryPayload(tag, 1, commands.map(encodeCommand));
        expect(plain(decode(payload))).toEqual(plain({ formatLevel: 1, times: tag, commands }));
        expect(decodeEntryTimes(payload)).toEqual(tag);
      }),
      runs,
    );
  });

  it('round trip with the principals of their commands', async () => {
    const principal = fc.option(fc.constantFrom(ada, 'x', 'y'.repeat(kvLimits.principalBytesMax)), {
      nil: undefined,
    });
    const named = fc.tuple(command, principal).map(([one, name]): Command => {
      return one.kind === 'client' && name !== undefined ? { ...one, principal: name } : one;
    });
    let tagged = 0;
    await fc.assert(
      fc.property(fc.array(named, { maxLength: 5 }), (commands) => {
        const encoded = commands.map(encodeCommand);
        fc.pre(encoded.every((bytes) => bytes.length < 50_000));
        const principals = commands.map((one) => (one.kind === 'client' ? one.principal : undefined));
        const payload = encodeEntryPayload(times, max, encoded, principals);
        expect(plain(decode(payload))).toEqual(plain({ formatLevel: max, times, commands }));
        if (principals.some((name) => name !== undefined)) tagged++;
        else expect(payload).toEqual(encodeEntryPayload(times, max, encoded));
      }),
      runs,
    );
    expect(tagged).toBeGreaterThan(10);
  });

  it('keep the encoding of format 1', () => {
    expect(Buffer.from(encodeEntryPayload(times, 1, [expire, expire])).toString('hex')).toBe(
      '01' + '0000000000408f40' + '00008056febc7842' + '02000000' + '010000000002' + '010000000002',
    );
  });

  it('round trip with tags that repeat or differ in a single byte', async () => {
    const tag = fc.record({
      principal: fc.constantFrom(undefined, 'a', 'b', ada, `${ada.slice(0, -1)}m`, `K${ada.slice(1)}`),
      authorization: fc.constantFrom(
        undefined,
        { accessRevision: 1, isRoot: false },
        { accessRevision: 1, isRoot: true },
        { accessRevision: 2, isRoot: false },
      ),
    });
    await fc.assert(
      fc.property(fc.array(fc.tuple(tag, fc.integer({ min: 1, max: 3 })), { size: 'medium' }), (repeats) => {
        const tags = repeats.flatMap(([one, count]) => Array.from({ length: count }, () => one));
        const payload = encodeEntryPayload(
          times,
          max,
          tags.map(() => put),
          tags.map(({ principal }) => principal),
          tags.map(({ authorization }) => authorization),
        );
        // A follower's payload is a view into a larger buffer.
        expect(decode(Buffer.concat([Buffer.alloc(3), payload]).subarray(3)).commands).toMatchObject(tags);
      }),
      { numRuns: 40 },
    );
  });

  it('keep the encoding of a principal tag', () => {
    const payload = encodeEntryPayload(times, 4, [put], ['kv']);
    const before = '04' + '0000000000408f40' + '00008056febc7842' + '01000000';
    const lengths = `${Buffer.of(put.length).toString('hex')}000000` + '03';
    expect(Buffer.from(payload).toString('hex')).toBe(
      before + lengths + '01' + '6b76' + Buffer.from(put).toString('hex'),
    );
  });

  it('hold commands verbatim', () => {
    const raise = Uint8Array.of(3, 7);
    const payload = encodeEntryPayload(times, 1, [raise]);
    expect(Buffer.from(payload).includes(Buffer.from(raise))).toBe(true);
    expect(decode(payload).commands).toEqual([{ kind: 'raiseFormat', level: 7 }]);
  });

  it('keep to their limits', () => {
    const many = new Array<Uint8Array>(entryLimits.commandsMax).fill(expire);
    expect(decode(encodeEntryPayload(times, 1, many)).commands).toHaveLength(1_024);
    expect(() => encodeEntryPayload(times, 1, [...many, expire])).toThrow(AssertionError);
    const half = new Uint8Array(entryLimits.bytesMax / 2);
    expect(encodeEntryPayload(times, 1, [half, half]).length).toBeGreaterThan(entryLimits.bytesMax);
    expect(() => encodeEntryPayload(times, 1, [half, half, expire])).toThrow(AssertionError);
    const longest = 'u'.repeat(kvLimits.principalBytesMax);
    const largest = new Uint8Array(commandBytesMax);
    expect(encodeEntryPayload(times, 8, [largest], [longest], [{ accessRevision: 1, isRoot: true }]).length).toBe(
      entryLimits.payloadBytesMax,
    );
    for (const name of ['', `${longest}u`]) {
      expect(() => encodeEntryPayload(times, 4, [expire], [name])).toThrow(/a principal tag of \d+ bytes is outside/);
    }
    const less = half.subarray(principalTagBytesMax);
    expect(() => encodeEntryPayload(times, 4, [less, half], [longest, undefined])).not.toThrow();
    expect(() => encodeEntryPayload(times, 4, [less, half], [longest, 'u'])).toThrow(AssertionError);
    expect(() => encodeEntryPayload(times, 1, [new Uint8Array(commandBytesMax + 1)])).toThrow(AssertionError);
  });

  it('do not take times that the decoder refuses', () => {
    for (const time of [-1, 1.5, 2 ** 53, NaN, -0]) {
      expect(() => encodeEntryPayload({ clusterTimeMs: time, wallTimeMs: 1 }, 1, [expire])).toThrow(AssertionError);
      expect(() => encodeEntryPayload({ clusterTimeMs: 1, wallTimeMs: time }, 1, [expire])).toThrow(AssertionError);
      for (const offset of [1, 9]) {
        const payload = Buffer.from(encodeEntryPayload(times, 1, [expire]));
        payload.writeDoubleLE(time, offset);
        expect(thrownErrorIfAny(() => decode(payload))).toMatchObject({
          code: 'CORRUPT',
          details: { offset },
        });
      }
    }
  });

  it('of a higher format level are rejected with advice, not as corruption', () => {
    for (const formatLevel of [formatLevels.max + 1, 255]) {
      const payload = encodeEntryPayload(times, formatLevel, [expire]);
      const error = thrownErrorIfAny(() => decode(payload));
      expect(error).toMatchObject({
        code: 'FORMAT',
        details: { formatLevel, formatLevelMax: formatLevels.max },
      });
      expect(error?.message).toContain('upgrade this node');
      // The header of all levels is the same, and newer software reads the rest.
      expect(decodeEntryTimes(payload)).toEqual(times);
      expect(decodeEntryPayload(payload, { ...currentFormatSupport, formatLevelMax: formatLevel })).toMatchObject({
        formatLevel,
        times,
      });
      if (formatLevel > 2)
        expect(
          thrownErrorIfAny(() =>
            decodeEntryPayload(payload, { ...currentFormatSupport, formatLevelMax: formatLevel - 1 }),
          )?.code,
        ).toBe('FORMAT');
    }
  });

  it('have a format level of 1 .. 255', () => {
    for (const level of [0, 256, -1, 1.5, NaN]) {
      expect(() => encodeEntryPayload(times, level, [expire])).toThrow(AssertionError);
    }
    const payload = Buffer.from(encodeEntryPayload(times, 1, [expire]));
    payload[0] = 0;
    for (const read of [decode, decodeEntryTimes]) {
      expect(thrownErrorIfAny(() => read(payload))).toMatchObject({ code: 'CORRUPT', details: { offset: 0 } });
    }
  });

  it.each([
    ['without stamps', 1, undefined],
    ['with a stamp', max, [undefined, ada]],
  ])('%s that are corrupted give CORRUPT or valid commands, never another error', (_name, level, principals) => {
    const payload = encodeEntryPayload(times, level, [expire, put], principals);
    for (let length = 0; length < payload.length; length++) {
      expect(thrownErrorIfAny(() => decode(payload.subarray(0, length)))?.code).toBe('CORRUPT');
    }
    expect(thrownErrorIfAny(() => decode(Buffer.concat([payload, Uint8Array.of(0)])))?.code).toBe('CORRUPT');
    for (let at = 0; at < payload.length; at++) {
      for (let byte = 0; byte < 256; byte += 5) {
        const damaged = Buffer.from(payload);
        damaged[at] = byte;
        const error = thrownErrorIfAny(() => decode(damaged));
        if (error !== undefined) expect(error.code).toBe(at === 0 && byte > max ? 'FORMAT' : 'CORRUPT');
      }
    }
    const lie = Buffer.from(payload);
    lie.writeUInt32LE(0xffff_ffff, 17);
    expect(thrownErrorIfAny(() => decode(lie))?.message).toContain('4294967295 commands');
  });
});

describe('the bootstrap record', () => {
  const bootstrap: BootstrapRecord = {
    clusterId: 'c'.repeat(32),
    members: ['n1', 'n2', 'n3'].map((nodeId, i) => ({
      nodeId,
      instanceId: String(i).repeat(32),
      address: `127.0.0.1:740${i}`,
    })),
    formatLevel: 3,
  };
  const [member] = bootstrap.members;

  it('round trips', () => {
    expect(decodeBootstrap(encodeBootstrap(bootstrap))).toEqual(bootstrap);
  });

  it('that is corrupt, empty, ambiguous or newer gives CORRUPT', () => {
    const restored = { ...bootstrap, earlierIds: ['c0'] };
    expect(decodeBootstrap(encodeBootstrap(restored))).toEqual(restored);
    const payload = encodeBootstrap(bootstrap);
    for (let length = 0; length < payload.length; length++) {
      expect(thrownErrorIfAny(() => decodeBootstrap(payload.subarray(0, length)))?.code).toBe('CORRUPT');
    }
    const twice = encodeBootstrap({ ...bootstrap, members: member === undefined ? [] : [member, member] });
    expect(thrownErrorIfAny(() => decodeBootstrap(twice))?.message).toContain('n1 is listed twice');
    const none = encodeBootstrap({ ...bootstrap, members: [] });
    expect(thrownErrorIfAny(() => decodeBootstrap(none))?.message).toContain('no members');
    const newer = thrownErrorIfAny(() => decodeBootstrap(packValue([5, 'c1', [], 1])));
    expect(newer).toMatchObject({ code: 'CORRUPT' });
    expect(newer?.message).toContain('upgrade this node');
    const level = thrownErrorIfAny(() => decodeBootstrap(encodeBootstrap({ ...bootstrap, formatLevel: 0 })));
    expect(level?.message).toContain('formatLevel');
    expect(thrownErrorIfAny(() => decodeBootstrap(packValue(['x'])))?.code).toBe('CORRUPT');
    expect(thrownErrorIfAny(() => decodeBootstrap(packValue([2, 'c1', [1, 2], 1])))?.code).toBe('CORRUPT');
    expect(thrownErrorIfAny(() => decodeBootstrap(new Uint8Array(70_000)))?.code).toBe('CORRUPT');
  });
});
