// Tests the history file format: histories survive a round trip, and invalid lines are rejected with their
// number.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { KvorumError } from '../../src/base/errors.js';
import { formatHistory, parseHistory, type HistoryOperation } from '../../src/sim/history/file.js';
import { honestHistory } from './linearizability-model.js';

const good = '{"c":"c1","op":"put","k":"x","v":"a","call":1,"ret":2,"out":{"st":"ok","rev":1,"ver":1}}';

/** The line above with other fields; `undefined` leaves one out. */
function line(fields: Readonly<Record<string, unknown>>): string {
  return JSON.stringify({ ...(JSON.parse(good) as object), ...fields });
}

function rejection(...lines: readonly string[]): KvorumError {
  try {
    parseHistory(lines.join('\n'));
  } catch (error) {
    if (KvorumError.is(error, 'INVALID_ARGUMENT')) return error;
    throw error;
  }
  throw new Error('it was accepted');
}

describe('a round trip preserves', () => {
  it('histories of every kind', () => {
    const options = { operations: 500, keys: 3, clients: 5, unknown: 0.1 };
    const operations = honestHistory(new Prng(9), { ...options, gets: 0.3, deletes: 0.2, swaps: 0.3 });
    operations.push({
      c: 's',
      op: 'delete',
      k: 'a,b,c',
      keys: ['a', 'b', 'c'],
      call: 1,
      ret: 5,
      out: { st: 'ok', rev: 9, n: 2 },
    });
    operations.push({
      c: 't',
      op: 'txn',
      k: 'a,b',
      keys: ['a', 'b'],
      call: 1,
      ret: null,
      out: { st: 'unknown' },
    });
    expect(parseHistory(formatHistory(operations))).toEqual(operations);
  });

  it('any text as client, key and value', async () => {
    const text = fc.string({ unit: 'binary', maxLength: 20 });
    const operation = fc.record({ c: fc.string({ minLength: 1, maxLength: 9 }), k: text, v: text });
    await fc.assert(
      fc.property(fc.array(operation, { maxLength: 8 }), (fields) => {
        const operations = fields.map((field, i): HistoryOperation => ({
          ...field,
          op: 'put',
          call: 2 * i,
          ret: 2 * i + 1,
          out: { st: 'ok' },
        }));
        expect(parseHistory(formatHistory(operations))).toEqual(operations);
      }),
    );
  });

  it('operations among empty lines, any line endings and unknown fields', () => {
    const other = line({ c: 'c2', node: 'n1', exp: null });
    expect(parseHistory(`\ufeff${good}\r\n\r\n${other}\r\n`)).toHaveLength(2);
    expect(parseHistory(other)[0]).not.toHaveProperty('exp');
    expect(parseHistory('')).toEqual([]);
  });
});

describe('an invalid line is rejected with its number, field and reason', () => {
  it.each([
    [{ c: undefined }, 'c is missing, not a string'],
    [{ c: '' }, 'c is empty'],
    [{ op: 'read' }, 'op is "read", not one of get, put, delete, cas, txn'],
    [{ k: 7 }, 'k is 7, not a string'],
    [{ v: undefined }, 'v is missing, not a string'],
    [{ v: null }, 'v is null, not a string'],
    [{ exp: 'b' }, 'exp is "b", but this field is not allowed for a put'],
    [{ op: 'get', out: { st: 'ok', v: null } }, 'v is "a", but this field is not allowed for a get'],
    [{ op: 'cas' }, 'exp is missing, not a string or null'],
    [{ call: -1 }, 'call is -1, not an integer of 0 .. 2^53-1'],
    [{ call: 1.5 }, 'call is 1.5, not an integer'],
    [{ call: undefined }, 'call is missing'],
    [{ ret: undefined }, 'ret is missing'],
    [
      { ret: null },
      'ret is null, but out.st is "ok": only an operation with an unknown outcome may lack a return time',
    ],
    [{ call: 5 }, 'ret is 2, which is earlier than the call time 5'],
    [{ out: undefined }, 'out is missing, not an object'],
    [{ out: [] }, 'out is [], not an object'],
    [{ out: {} }, 'out.st is missing, not one of ok, fail, unknown'],
    [{ out: { st: 'ok', v: 'a' } }, 'out.v is "a", but this field is not allowed for a put with out.st "ok"'],
    [{ out: { st: 'ok', rev: -1 } }, 'out.rev is -1, not an integer'],
    [{ out: { st: 'ok', ver: '1' } }, 'out.ver is "1", not an integer'],
    [{ op: 'get', v: null }, 'out.v is missing, not a string or null'],
    [{ op: 'txn', v: null }, 'k is "x": a txn needs a list of its keys'],
    [{ op: 'txn', v: null, k: ['a', 2] }, 'k[1] is 2, not a string'],
    [{ op: 'get', v: null, k: ['a', 'b'] }, 'k is ["a","b"], not a string'],
    [{ op: 'delete', v: null, k: [] }, 'k is []: a delete needs at least one key'],
    [{ op: 'delete', v: null, k: ['a', 'b', 'a'] }, 'k[2] is "a", which is in the list already'],
    [
      { op: 'delete', v: null, k: ['a', 'b'], out: { st: 'ok', n: 3 } },
      'out.n is 3, but the number of deleted keys cannot exceed the 2 keys in field k',
    ],
    [
      { op: 'delete', v: null, out: { st: 'ok', n: 2 } },
      'out.n is 2, but the number of deleted keys cannot exceed the 1 keys in field k',
    ],
  ])('%j', (fields, description) => {
    const error = rejection(good, '', line({ call: 3, ret: 4, ...withTimes(fields) }));
    expect(error.message).toContain(`history line 3: ${description}`);
    expect(error.details).toMatchObject({ line: 3 });
  });

  it.each([
    ['put', [], 'steps is [], but this field is not allowed for a put'],
    ['txn', 'append', 'steps is "append", not a list'],
    ['txn', [7], 'steps[0] is 7, not an object'],
    ['txn', [{ op: 'pop', k: 'x' }], 'steps[0].op is "pop", not one of append, list, add, set'],
    ['txn', [{ op: 'list', k: 'y' }], 'steps[0].k is "y", which is not listed in field k'],
    ['txn', [{ op: 'append', k: 'x' }], 'steps[0].v is missing, not a string'],
    [
      'txn',
      [{ op: 'increment', k: 'x', v: 2 }],
      'steps[0].v is 2, but this field is not allowed for a step that increments',
    ],
    ['txn', [{ op: 'set', k: 'x', v: ['a', 1] }], 'steps[0].v[1] is 1, not a string'],
    ['txn', [{ op: 'number', k: 'x', v: '1' }], 'steps[0].v is "1", not an integer'],
  ])('steps of a %s: %j', (op, steps, description) => {
    const fields = op === 'txn' ? { op, k: ['x'], v: null } : {};
    expect(rejection(line({ ...fields, steps })).message).toContain(description);
  });

  it('no JSON at all', () => {
    expect(rejection(good, '{"c":').message).toContain('history line 2: operation is not JSON');
    expect(rejection('[]').message).toContain('history line 1: operation is [], not an object');
  });
});

/** Adds default times, unless the case sets its own. */
function withTimes(fields: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  if ('call' in fields && fields['call'] === 5) return { call: 5, ret: 2 };
  return fields;
}

describe('a client runs one operation at a time', () => {
  it('overlapping operations: both lines are named', () => {
    const error = rejection(line({ call: 10, ret: 20 }), line({ c: 'c2' }), line({ call: 19, ret: 30 }));
    expect(error.message).toContain('history lines 1 and 3');
    expect(error.message).toContain('"c1"');
    expect(error.message).toContain('returned at 20, the second was called at 19');
    expect(error.details).toMatchObject({ lines: [1, 3] });
  });

  it('overlaps are found in any line order', () => {
    expect(rejection(line({ call: 19, ret: 30 }), line({ call: 10, ret: 20 })).details).toMatchObject({
      lines: [2, 1],
    });
    expect(parseHistory([line({ call: 20, ret: 30 }), line({ call: 10, ret: 20 })].join('\n'))).toHaveLength(2);
  });

  it('an operation may follow an unknown one only if that one returned', () => {
    const open = line({ ret: null, out: { st: 'unknown' } });
    expect(rejection(open, line({ call: 99, ret: 100 })).message).toContain('never returned');
    const ended = line({ out: { st: 'unknown' } });
    expect(parseHistory([ended, line({ call: 2, ret: 100 })].join('\n'))).toHaveLength(2);
  });
});
