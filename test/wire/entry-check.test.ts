// Validation of an entry before it is appended: it accepts every valid command, rejects what this software
// cannot decode, and allocates no object per command.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Command } from '../../src/kv/commands.js';
import { formatLevels, currentFormatSupport, type FormatSupport } from '../../src/kv/format-level.js';
import { encodeCommand } from '../../src/wire/commands/command-codec.js';
import { checkEntryPayload } from '../../src/wire/commands/entry-check.js';
import { decodeEntryPayload, encodeEntryPayload } from '../../src/wire/commands/entry-codec.js';
import { commandBytesMax, entryHeaderBytes } from '../../src/wire/limits.js';
import { thrownErrorIfAny } from '../errors.js';
import { isFullRun, iterations } from '../iterations.js';
import { command, runs } from './arbitraries.js';

const times = { clusterTimeMs: 1_000, wallTimeMs: 1_700_000_000_000 };
const expire = encodeCommand({ kind: 'expireTables' });
const session = {
  sessionId: 's'.repeat(16),
  createdClusterTimeMs: 2 ** 40,
  sequence: 1,
  acknowledgedThrough: 0,
};
const put = encodeCommand({
  kind: 'client',
  session,
  operation: { kind: 'put', key: 'key', value: Uint8Array.of(1, 2, 3) },
});
const close = encodeCommand({ kind: 'client', session, operation: { kind: 'closeSession' } });

/** Knows a second level, to which the deletion of ranges belongs. */
const newer: FormatSupport = {
  formatLevelMax: 2,
  commandLevels: { ...currentFormatSupport.commandLevels, deleteRange: 2 },
};
const older: FormatSupport = { ...newer, formatLevelMax: 1 };

const { max } = formatLevels;
const entryOf = (...commands: Uint8Array[]): Uint8Array => encodeEntryPayload(times, max, commands);
const ada = 'kvorum://shop/user/ada';
const rejection = (payload: Uint8Array, software = currentFormatSupport) =>
  thrownErrorIfAny(() => checkEntryPayload(payload, software));

describe('an entry', () => {
  it('of any valid commands is accepted', async () => {
    await fc.assert(
      fc.property(fc.array(command, { maxLength: 5 }), (commands) => {
        // A raise names the level of its entry.
        const ofEntry = commands.map((one) => (one.kind === 'raiseFormat' ? { ...one, level: max } : one));
        const encoded = ofEntry.map(encodeCommand);
        fc.pre(encoded.every((bytes) => bytes.length < 50_000));
        expect(rejection(entryOf(...encoded))).toBeUndefined();
      }),
      runs,
    );
    expect(rejection(entryOf(new Uint8Array(commandBytesMax)))?.code).toBe('PROTOCOL');
  });

  it('is rejected exactly when its decoder would reject it', () => {
    const payload = encodeEntryPayload(times, max, [expire, put, close], [undefined, ada, undefined]);
    for (let length = 0; length < payload.length; length++) {
      expect(rejection(payload.subarray(0, length))?.code, `cut at ${length}`).toBe('PROTOCOL');
    }
    expect(rejection(Buffer.concat([payload, Uint8Array.of(0)]))?.message).toContain('1 unexpected trailing bytes');
    // The short form tries the smallest and largest values, and each flipped bit.
    const replacementsOf = (original: number): number[] =>
      Array.from({ length: 256 }, (_, byte) => byte).filter(
        (byte) => isFullRun || byte < 32 || byte > 251 || Number.isInteger(Math.log2(byte ^ original)),
      );
    for (let at = 0; at < payload.length; at++) {
      for (const byte of replacementsOf(payload[at] ?? 0)) {
        const changed = Buffer.from(payload);
        changed[at] = byte;
        const error = rejection(changed);
        // It is as strict as the decoder.
        const inTheEnd = thrownErrorIfAny(() => decodeEntryPayload(changed, currentFormatSupport));
        expect(error === undefined, `${at} ${byte}: ${inTheEnd?.message}`).toBe(inTheEnd === undefined);
        if (error === undefined) continue;
        expect(error.code).toBe(at === 0 && byte > max ? 'FORMAT' : 'PROTOCOL');
      }
    }
  });

  it('with forged command bytes is rejected, or can be decoded', async () => {
    const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 });
    let taken = 0;
    await fc.assert(
      fc.property(command, edits, (original, changes) => {
        // Whether a raise names the level of its entry is for the check alone.
        fc.pre(original.kind !== 'raiseFormat');
        const bytes = Buffer.from(encodeCommand(original));
        for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
        fc.pre(bytes[0] !== 3);
        const payload = entryOf(bytes);
        const inTheEnd = thrownErrorIfAny(() => decodeEntryPayload(payload, currentFormatSupport));
        expect(rejection(payload) === undefined, inTheEnd?.message).toBe(inTheEnd === undefined);
        if (inTheEnd === undefined) taken++;
      }),
      { ...runs, numRuns: 2_000 },
    );
    expect(taken).toBeGreaterThan(10);
  });

  it('of any bytes is refused, or can be decoded', async () => {
    const base = encodeEntryPayload(times, max, [put, expire, close], [ada, undefined, undefined]);
    const edits = fc.array(fc.tuple(fc.nat(base.length - 1), fc.nat(255)), { minLength: 1, maxLength: 4 });
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 80 }), edits), (given) => {
        const payload = given instanceof Uint8Array ? given : Buffer.from(base);
        if (!(given instanceof Uint8Array)) for (const [at, byte] of given) payload[at] = byte;
        const inTheEnd = thrownErrorIfAny(() => decodeEntryPayload(payload, currentFormatSupport));
        if (rejection(payload) === undefined) expect(inTheEnd).toBeUndefined();
      }),
      { ...runs, numRuns: iterations(2_000) },
    );
  });

  it.each<[string, (bytes: Buffer) => Buffer, RegExp]>([
    ['of no bytes', () => Buffer.alloc(0), /the command is truncated/],
    ['of an unknown kind', () => Buffer.of(9), /unknown command code 9/],
    ['of an unknown operation', (bytes) => withByte(bytes, 41, 9), /unknown operation code 9/],
    ['of a client without an operation', (bytes) => bytes.subarray(0, 41), /the command is truncated/],
    ['that is too long', (bytes) => Buffer.concat([bytes, Buffer.of(1)]), /the put has 1 unexpected trailing bytes/],
    ['that is too short', (bytes) => bytes.subarray(0, -1), /the command is truncated/],
    ['with an empty key', (bytes) => withByte(bytes, 43, 0), /the key is empty/],
    ['with a number over 2^53', (bytes) => withByte(bytes, 24, 1), /createdClusterTimeMs must be/],
    ['with flags of a later level', (bytes) => withByte(bytes, 42, 64), /not supported by this version/],
  ])('with a command %s is rejected, naming the offset', (_name, change, message) => {
    const error = rejection(entryOf(expire, change(Buffer.from(put))));
    expect(error?.code).toBe('PROTOCOL');
    expect(error?.message).toMatch(message);
    // After the header, the first command with its lengths, and the second command's lengths.
    expect(error?.details['offset']).toBe(entryHeaderBytes + 5 + expire.length + 5);
  });

  it('with a command by slot needs the format level of slots', () => {
    const claim = { slot: 1, epochIndex: 2, epochPosition: 3, sessionIdFirstInt32: 4, sessionIdSecondInt32: 5 };
    const tag = { ...claim, sequence: 2, acknowledgedThrough: 0 };
    for (const guard of [undefined, { key: 'lock', createRevision: 1 }]) {
      const bytes = encodeCommand({
        kind: 'client',
        session: tag,
        operation: { kind: 'closeSession' },
        guard,
      });
      expect(rejection(encodeEntryPayload(times, 6, [bytes, put]))).toBeUndefined();
      const early = encodeEntryPayload(times, 5, [bytes]);
      expect(rejection(early)?.message).toContain('needs format level 6, but its entry has level 5');
      expect(rejection(early, { ...currentFormatSupport, formatLevelMax: 5 })?.code).toBe('FORMAT');
    }
  });

  const tagAt = entryHeaderBytes + 5;

  /** An entry with one command and this principal tag. */
  const withTag = (command: Uint8Array, tag: string, level: number = max): Uint8Array => {
    const payload = Buffer.from(encodeEntryPayload(times, level, [command]));
    payload[entryHeaderBytes + 4] = tag.length;
    return Buffer.concat([payload.subarray(0, tagAt), Buffer.from(tag), payload.subarray(tagAt)]);
  };

  it.each<[string, Uint8Array, RegExp]>([
    ['before its level', withTag(put, '\x01ada', 3), /a principal tag, which needs format level 4/],
    ['around a command of the leader', withTag(expire, '\x01ada'), /which only client commands may have/],
    ['of another kind', withTag(put, '\x03ada'), /its principal tag has the unknown kind 3/],
    ['with a truncated authorization', withTag(put, '\x02ada'), /its authorization is truncated/],
    ['with an empty name', withTag(put, '\x01'), /its principal tag has an empty name/],
    ['that is too long', withTag(put, `\x01${'u'.repeat(161)}`), /its principal tag has 162 bytes, over the limit/],
  ])('with a principal tag %s is rejected, as by its decoder', (_name, payload, message) => {
    const error = rejection(payload);
    expect(error).toMatchObject({ code: 'PROTOCOL', details: { offset: tagAt } });
    expect(error?.message).toMatch(message);
    const inTheEnd = thrownErrorIfAny(() => decodeEntryPayload(payload, currentFormatSupport));
    expect(inTheEnd).toMatchObject({ code: 'CORRUPT' });
    expect(inTheEnd?.message).toMatch(message);
  });

  it('that claims more commands than it has, or longer ones, is refused', () => {
    const claim = (offset: number, count: number): Uint8Array => {
      const payload = Buffer.from(entryOf(expire, expire));
      payload.writeUInt32LE(count, offset);
      return payload;
    };
    expect(rejection(claim(17, 3))?.message).toContain('truncated before command 2');
    expect(rejection(claim(17, 0xffff_ffff))?.message).toContain('4294967295 commands, over the limit');
    expect(rejection(claim(21, 0xffff_ffff))?.message).toContain('over the limit');
    expect(rejection(claim(27, 3))?.message).toContain('truncated inside command 1');
  });
});

describe('a format level', () => {
  const range = encodeCommand({
    kind: 'client',
    session,
    operation: { kind: 'deleteRange', start: '', end: undefined },
  });

  it('above what the software reads is FORMAT, whatever the commands are', () => {
    const payload = encodeEntryPayload(times, 2, [expire]);
    expect(rejection(payload, older)).toMatchObject({
      code: 'FORMAT',
      details: { formatLevel: 2, formatLevelMax: 1 },
    });
    expect(rejection(payload, newer)).toBeUndefined();
    expect(rejection(encodeEntryPayload(times, 2, [Uint8Array.of(0xc1)]), older)?.code).toBe('FORMAT');
  });

  it('of a command must be within that of its entry', () => {
    expect(rejection(encodeEntryPayload(times, 2, [put, range]), newer)).toBeUndefined();
    const below = rejection(encodeEntryPayload(times, 1, [put, range]), newer);
    expect(below?.code).toBe('PROTOCOL');
    expect(below?.message).toContain('deleteRange needs format level 2, but its entry has level 1');
    expect(rejection(encodeEntryPayload(times, 1, [put, range]), older)).toMatchObject({ code: 'FORMAT' });
    expect(rejection(encodeEntryPayload(times, 1, [put, range]))).toBeUndefined();
  });

  it('is raised by an entry of the new level', () => {
    const raise: Command = { kind: 'raiseFormat', level: 2 };
    const payload = encodeEntryPayload(times, 2, [encodeCommand(raise)]);
    expect(rejection(payload, newer)).toBeUndefined();
    expect(rejection(payload, older)?.code).toBe('FORMAT');
    const other = rejection(encodeEntryPayload(times, 1, [encodeCommand(raise)]), newer);
    expect(other?.code).toBe('PROTOCOL');
    expect(other?.message).toContain('raiseFormat and its entry have different format levels');
  });
});

function withByte(bytes: Buffer, at: number, byte: number): Buffer {
  bytes[at] = byte;
  return bytes;
}
