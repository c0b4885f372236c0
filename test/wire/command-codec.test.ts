// The encoding of commands, which is persistent and is validated on entry to the cluster.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { AssertionError } from '../../src/base/assert.js';
import { KvorumError } from '../../src/base/errors.js';
import { kvLimits, type ClientCommand, type ClientOperation, type Command } from '../../src/kv/commands.js';
import { commandBytesMax } from '../../src/wire/limits.js';
import { decodeClientCommand, decodeCommand, encodeCommand } from '../../src/wire/commands/command-codec.js';
import { thrownErrorIfAny } from '../errors.js';
import { clientCommand, command, plain, runs } from './arbitraries.js';

const session = {
  sessionId: '\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\xff',
  createdClusterTimeMs: 5_000_000_000,
  sequence: 3,
  acknowledgedThrough: 2,
};
const of = (operation: ClientOperation): Command => ({ kind: 'client', session, operation });
const rejection = (operation: ClientOperation) => thrownErrorIfAny(() => decodeCommand(encodeCommand(of(operation))));
const value = Uint8Array.of(1);

it.each([kvLimits.leaseTtlMsMin - 1, kvLimits.leaseTtlMsMax + 1])(
  'a lease of %i ms is refused with the limits',
  (ttlMs) => {
    expect(rejection({ kind: 'grantLease', leaseId: 1, ttlMs })).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: `ttlMs must be 1000 .. 2592000000, not ${ttlMs}`,
    });
  },
);

describe('commands by slot', () => {
  const claim = { slot: 0x0102, epochPosition: 7, epochIndex: 5_000_000_000 };
  const tag = {
    ...claim,
    sessionIdFirstInt32: 0x00010203,
    sessionIdSecondInt32: -2,
    sequence: 3,
    acknowledgedThrough: 2,
  };
  const unguarded: ClientCommand = {
    kind: 'client',
    session: tag,
    operation: { kind: 'put', key: 'a', value },
  };
  const both = [unguarded, { ...unguarded, guard: { key: 'lock', createRevision: 9 } }];
  const hex = (item: Command): string => Buffer.from(encodeCommand(item)).toString('hex');

  it('keep the encoding of format 6, which matches commands by id from the sequence on', () => {
    const named = '02010000' + '07000000' + '00f2052a01000000' + '00010203fffffffe';
    const [rest, guardedRest] = both.map((one) => hex({ ...one, session }).slice(2 * 25));
    expect(both.map(hex)).toEqual([`07${named}${rest}`, `08${named}${guardedRest}`]);
  });

  it('are rejected if truncated, and any bit flip is rejected or changes the command', () => {
    for (const original of both) {
      const bytes = encodeCommand(original);
      for (let length = 0; length < bytes.length; length++) {
        expect(thrownErrorIfAny(() => decodeCommand(bytes.subarray(0, length)))?.code, `${length}`).toBe('PROTOCOL');
      }
      for (let bit = 0; bit < 8 * bytes.length; bit++) {
        const changed = Buffer.from(bytes);
        changed[bit >> 3] = (changed[bit >> 3] as number) ^ (1 << (bit % 8));
        if (thrownErrorIfAny(() => decodeCommand(changed)) !== undefined) continue;
        expect(hex(decodeCommand(changed)), `${bit}`).toBe(changed.toString('hex'));
      }
    }
  });

  it('never have the sequence that opens a session', () => {
    const error = thrownErrorIfAny(() =>
      decodeCommand(encodeCommand({ ...unguarded, session: { ...tag, sequence: 1 } })),
    );
    expect(error?.code).toBe('PROTOCOL');
    expect(error?.message).toContain('sequence number must be an integer 2 ..');
  });

  it('reject numbers that would not round-trip', () => {
    for (const wrong of [{ slot: 2 ** 32 }, { slot: -1 }, { epochPosition: 0.5 }, { epochIndex: 2 ** 53 }]) {
      expect(() => encodeCommand({ ...unguarded, session: { ...tag, ...wrong } })).toThrow(AssertionError);
    }
  });
});

describe('commands', () => {
  it('round trip', async () => {
    await fc.assert(
      fc.property(command, (original) => {
        expect(plain(decodeCommand(encodeCommand(original)))).toEqual(plain(original));
      }),
      runs,
    );
  });

  it('keep the encoding of format 1', () => {
    const bytes = (item: Command) => Buffer.from(encodeCommand(item)).toString('hex');
    const u64 = (low: string, high = '00000000') => low + high;
    const id = '000102030405060708090a0b0c0d0eff';
    const start = `01${id}${u64('00f2052a', '01000000')}${u64('03000000')}${u64('02000000')}`;
    const condition = { kind: 'modRevision', revision: 300 } as const;
    expect(bytes(of({ kind: 'put', key: 'a', value }))).toBe(`${start}010001000100000061` + '01');
    expect(bytes(of({ kind: 'put', key: 'a', value, condition }))).toBe(
      `${start}010101000100000061` + '01' + u64('2c010000'),
    );
    expect(bytes(of({ kind: 'delete', key: 'a' }))).toBe(`${start}0200010061`);
    expect(bytes(of({ kind: 'delete', key: 'a', condition }))).toBe(`${start}0201010061${u64('2c010000')}`);
    expect(bytes(of({ kind: 'deleteRange', start: '', end: undefined }))).toBe(`${start}030000000000`);
    expect(bytes(of({ kind: 'deleteRange', start: 'a', end: 'b' }))).toBe(`${start}0301010001006162`);
    expect(bytes(of({ kind: 'closeSession' }))).toBe(`${start}0400`);
    expect(bytes({ kind: 'expireTables' })).toBe('02');
    expect(bytes({ kind: 'raiseFormat', level: 2 })).toBe('0302');
  });

  it('take the longest key and value, and no more', () => {
    const key = '\xff'.repeat(kvLimits.keyBytesMax);
    const longest = of({
      kind: 'put',
      key,
      value: new Uint8Array(kvLimits.largeValueBytesMax),
      condition: { kind: 'modRevision', revision: 2 ** 53 - 1 },
    });
    const bytes = encodeCommand(longest);
    expect(bytes.length).toBeLessThanOrEqual(commandBytesMax);
    expect(plain(decodeCommand(bytes))).toEqual(plain(longest));

    const key1 = rejection({ kind: 'put', key: key + 'x', value });
    expect(key1).toMatchObject({ code: 'TOO_LARGE', details: { bytes: 4_097, bytesMax: 4_096 } });
    expect(key1?.message).toContain('the key has 4097 bytes, over the limit of 4096');
    expect(rejection({ kind: 'delete', key: key + 'x' })?.code).toBe('TOO_LARGE');
    const value1 = rejection({ kind: 'put', key: 'k', value: new Uint8Array(kvLimits.largeValueBytesMax + 1) });
    expect(value1?.message).toContain('the value has 1572865 bytes, over the limit of 1572864');
    const value2 = rejection({ kind: 'put', key: 'k', value: new Uint8Array(3_000_000) });
    expect(value2).toMatchObject({ code: 'TOO_LARGE' });
    // Just after the longest key is a bound that paging needs.
    expect(rejection({ kind: 'deleteRange', start: key + '\0', end: key + '\0' })).toBeUndefined();
    expect(rejection({ kind: 'deleteRange', start: key + '\0\0', end: undefined })?.message).toContain('start');
    expect(rejection({ kind: 'deleteRange', start: '', end: key + '\0\0' })?.message).toContain('end');
  });

  it('report invalid arguments as user errors', () => {
    expect(rejection({ kind: 'put', key: '', value })).toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(rejection({ kind: 'delete', key: '' })).toMatchObject({ code: 'INVALID_ARGUMENT' });
    const conditional = encodeCommand(
      of({ kind: 'delete', key: 'k', condition: { kind: 'modRevision', revision: 1 } }),
    );
    // After the session header and the operation number.
    conditional[42] = 2;
    expect(thrownErrorIfAny(() => decodeCommand(conditional))?.message).toContain('condition is not supported');
  });

  it('reject numbers that would not round-trip', () => {
    for (const revision of [-1, 1.5, 2 ** 53, NaN]) {
      const condition = { kind: 'modRevision', revision } as const;
      expect(() => encodeCommand(of({ kind: 'put', key: 'k', value, condition }))).toThrow(AssertionError);
    }
  });

  it('from a client cannot be leader commands', async () => {
    const error = thrownErrorIfAny(() => decodeClientCommand(encodeCommand({ kind: 'expireTables' })));
    expect(error?.code).toBe('PROTOCOL');
    expect(error?.message).toContain('expireTables');
    await fc.assert(
      fc.property(clientCommand, (original) => {
        expect(decodeClientCommand(encodeCommand(original)).kind).toBe('client');
      }),
      { numRuns: 30 },
    );
  });

  it('have one canonical encoding', async () => {
    const allowed = new Set(['PROTOCOL', 'INVALID_ARGUMENT', 'TOO_LARGE']);
    const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 });
    let read = 0;
    await fc.assert(
      fc.property(command, edits, (original, changes) => {
        const bytes = Buffer.from(encodeCommand(original));
        for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
        let decoded: Command | undefined;
        const error = thrownErrorIfAny(() => (decoded = decodeCommand(bytes)));
        if (error !== undefined) expect(allowed).toContain(error.code);
        if (decoded === undefined) return;
        read++;
        expect(Buffer.from(encodeCommand(decoded)).equals(bytes)).toBe(true);
      }),
      { numRuns: 2_000 },
    );
    expect(read).toBeGreaterThan(100);
  });

  it('are rejected if truncated or followed by extra bytes', async () => {
    await fc.assert(
      fc.property(command, fc.nat(), (original, at) => {
        const bytes = encodeCommand(original);
        expect(KvorumError.is(thrownErrorIfAny(() => decodeCommand(bytes.subarray(0, at % bytes.length))))).toBe(true);
        expect(thrownErrorIfAny(() => decodeCommand(Buffer.concat([bytes, Uint8Array.of(0)])))?.code).toBe('PROTOCOL');
      }),
      runs,
    );
    for (const bytes of [[], [0], [1], [9], [255]]) {
      expect(thrownErrorIfAny(() => decodeCommand(Uint8Array.from(bytes)))?.code).toBe('PROTOCOL');
    }
  });
});
