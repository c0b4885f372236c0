// Transactions: step results, limits, and atomic visibility of large ones that span several ticks. The state
// machine's property test compares them with the model under flushes and crashes.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  kvLimits,
  type Compare,
  type CachedResult,
  type KeyRecord,
  type MutateStep,
  type TransactionOperation,
  type TransactionStep,
} from '../../src/kv/commands.js';
import { findDuplicateWrite } from '../../src/kv/operations/transactions/duplicate-writes.js';
import { readStepResults, readTransaction, type ReadCoroutine } from '../../src/kv/reading/transactions.js';
import { iterations } from '../iterations.js';
import { Bench, bytes, command, del, deleteRange, put, text } from './helpers.js';
import { runTransaction, transactionOf } from './model-transactions.js';

function txn(
  compare: readonly Compare[],
  success: readonly TransactionStep[],
  failure: readonly TransactionStep[] = [],
): TransactionOperation {
  return { kind: 'transaction', compare, success, failure };
}

const step = (operation: unknown): TransactionStep => operation as TransactionStep;
const get = (key: string): TransactionStep => ({ kind: 'get', key });
const count = (key: string): TransactionStep => ({
  kind: 'mutate',
  key,
  how: 'increment',
  operand: bytes('1'),
});
const stamp = (prefix: string): TransactionStep => ({ kind: 'putStamped', prefix, value: bytes('') });

/** Drives a `ReadCoroutine` as a node does, serving its queries in pages. */
function readAll<T>(bench: Bench, reading: ReadCoroutine<T>): T {
  let next = reading.next();
  while (next.done !== true) next = reading.next(bench.range(next.value));
  return next.value;
}

function resultsOf(bench: Bench, operation: TransactionOperation, outcome: unknown, bytesMax = 1_000) {
  const readNow = (key: string, revision: number) => bench.machine.getWithinBudget(key, revision, bytesMax);
  return readAll(bench, readStepResults(operation, outcome as CachedResult, readNow));
}

describe('a transaction', () => {
  it('lets steps see earlier steps’ writes, in the first response and on a retry', () => {
    const bench = new Bench();
    bench.runAll([put('a', '1'), put('b', '2'), put('c', '3')]);
    const range = { kind: 'range', start: 'a', end: 'd', limit: 2, reverse: false, keysOnly: false } as const;
    const steps = [step(put('aa', 'new')), step(del('b')), get('aa'), get('b'), range, step(deleteRange('b', 'd'))];
    const operation = txn([{ kind: 'value', of: 'a', relation: '=', value: Buffer.from('1') }], steps);
    const outcome = bench.run(operation);
    expect(outcome).toEqual({ code: 'OK', revision: 4, count: 3, path: '\x01' });
    const results = resultsOf(bench, operation, outcome);
    expect(results.map(({ count, more, records }) => [count, more, records.map(({ key }) => key)])).toEqual([
      [1, false, []],
      [0, false, ['aa']],
      [0, false, []],
      [0, true, ['a', 'aa']],
      [1, false, []],
    ]);
    bench.run(put('aa', 'later'));
    bench.write();
    bench.restart();
    expect(plain(resultsOf(bench, operation, outcome, 0))).toEqual(plain(results));
  });

  it.each([
    { deleted: ['a', 'b'], counts: [1, 1], readKeys: [] },
    { deleted: ['a', 'absent'], counts: [1, 0], readKeys: ['a', 'absent'] },
    { deleted: ['a', 'a'], counts: [1, 0], readKeys: ['a'] },
  ])('reads deleted keys for its response only if a step changed nothing: $deleted', ({ deleted, ...expected }) => {
    const bench = new Bench();
    bench.runAll([put('a', '1'), put('b', '2')]);
    const operation = txn([], [step(put('c', '3')), ...deleted.map((key) => step(del(key)))]);
    const readKeys: string[] = [];
    const reading = readStepResults(operation, bench.run(operation) as CachedResult, (key, revision) => {
      readKeys.push(key);
      return bench.machine.getWithinBudget(key, revision, 1_000);
    });
    expect({ counts: readAll(bench, reading).map(({ count }) => count), readKeys }).toEqual(expected);
  });

  it('does not credit the keys of a range delete to a delete of a missing key', () => {
    const bench = new Bench();
    bench.run(put('a', '1'));
    const operation = txn([], [step(del('absent')), step(deleteRange('a', 'aa'))]);
    expect(resultsOf(bench, operation, bench.run(operation)).map(({ count }) => count)).toEqual([0, 1]);
  });

  it('counts the keys of its last range delete without reading that range', () => {
    const bench = new Bench();
    bench.runAll(['a1', 'a2', 'b1', 'b2', 'b3', 'b4'].map((key) => put(key, '1')));
    const deletes = [deleteRange('a', 'b'), del('b4'), deleteRange('a2', 'c')].map(step);
    const operation = txn([], [step(put('x', '1')), ...deletes, step(put('y', '1')), count('z'), get('b1')]);
    const reading = readStepResults(operation, bench.run(operation) as CachedResult, (key, revision) =>
      bench.machine.getWithinBudget(key, revision, 1_000),
    );
    const readStarts = [];
    let next = reading.next();
    for (; next.done !== true; next = reading.next(bench.range(next.value))) readStarts.push(next.value.start);
    expect(next.value.map(({ count, records }) => `${count} ${records.length}`)).toEqual([
      '2 0',
      '1 0',
      '3 0',
      '0 1',
      '0 0',
    ]);
    expect(readStarts).toEqual(['a']);
  });

  it('evaluates all compares, including nested ones, against the prior state', () => {
    const bench = new Bench();
    bench.run(put('stock', '1'));
    const isOne: Compare = { kind: 'value', of: 'stock', relation: '=', value: Buffer.from('1') };
    const inner = txn([isOne], [step(put('order', 'made'))], [step(put('order', 'refused'))]);
    const outcome = bench.run(txn([isOne], [step(put('stock', '0')), inner]));
    expect(outcome.path).toBe('\x01\x01');
    expect(Buffer.from(bench.machine.get('order')?.value ?? []).toString()).toBe('made');
  });

  it('is recognized as a retry, whatever its compares would give now', () => {
    const bench = new Bench();
    const absent: Compare = { kind: 'createRevision', of: 'lock', relation: '=', number: 0 };
    const take = command(txn([absent], [step(put('lock', 'mine'))]), 1);
    const first = bench.one(take);
    expect(first.path).toBe('\x01');
    expect(bench.one(take)).toEqual(first);
    bench.write();
    bench.restart();
    expect(bench.one(take)).toEqual(first);
    expect(bench.machine.revision).toBe(1);
  });

  it('applies an increment once, however often it is retried', () => {
    const bench = new Bench();
    const increment = command(txn([], [count('n')]), 1);
    expect(bench.one(increment)).toEqual(bench.one(increment));
    expect(text(bench.machine.get('n'))).toBe('1');
  });

  it('with many writes spans several ticks and is never partly visible', () => {
    const bench = new Bench();
    bench.run(put('k0000', 'old'));
    const steps = Array.from({ length: 2_000 }, (_, n) => step(put(`k${String(n).padStart(4, '0')}`, 'new')));
    const entry = {
      index: bench.machine.appliedIndex + 1,
      term: 1,
      times: { clusterTimeMs: 0, wallTimeMs: 0 },
      commands: [command(txn([], steps), 1)],
    };
    let rounds = 0;
    while (bench.machine.applyEntry(entry).kind !== 'done') {
      rounds++;
      expect(bench.machine.revision).toBe(1);
      expect(Buffer.from(bench.machine.get('k0000')?.value ?? []).toString()).toBe('old');
      expect(bench.count()).toBe(1);
    }
    expect(rounds).toBeGreaterThan(3);
    expect(bench.count()).toBe(2_000);
    expect(bench.machine.revision).toBe(2);
  });

  it('that compares many values yields between them', () => {
    const bench = new Bench();
    bench.runAll(Array.from({ length: 1_000 }, (_, n) => put(`k${n}`, 'same')));
    bench.write();
    const all = { start: 'k', end: 'l' };
    const same: Compare = { kind: 'value', of: all, relation: '=', value: Buffer.from('same') };
    const entry = {
      index: bench.machine.appliedIndex + 1,
      term: 1,
      times: { clusterTimeMs: 0, wallTimeMs: 0 },
      commands: [command(txn([same], [step(put('x', ''))]), 1)],
    };
    let rounds = 0;
    for (;;) {
      const next = bench.machine.applyEntry(entry);
      if (next.kind === 'done') break;
      if (next.kind === 'more') rounds++;
      else {
        bench.store.fetchRange(next.range, (_error, records) => bench.machine.provideRecords(next.range, records));
        bench.store.drain();
      }
    }
    expect(rounds).toBeGreaterThan(3);
    expect(bench.machine.get('x')).toBeDefined();
  });

  it('is rejected without an effect when it would touch or read more than its limits', () => {
    const bench = new Bench();
    const { commandKeysMax, transactionReadBytesMax } = kvLimits;
    for (let part = 0; part < 11; part++) {
      const names = Array.from({ length: 1_000 }, (_, n) => put(`k${part * 1_000 + n}`, ''));
      bench.runAll(names);
    }
    bench.run({ kind: 'put', key: 'large', value: new Uint8Array(transactionReadBytesMax / 2) });
    const { revision } = bench.machine;
    const everything = { start: 'k', end: undefined, limit: 100_000, reverse: false, keysOnly: true };
    const tooLarge = [
      txn([], [step(put('x', '')), step(deleteRange('k', undefined))]),
      txn([], [step(put('x', '')), { kind: 'range', ...everything }]),
      txn([], [step(put('x', '')), get('large'), get('large'), get('large')]),
      txn([{ kind: 'version', of: { start: 'k', end: undefined }, relation: '=', number: 1 }], [step(del('k1'))]),
    ];
    for (const operation of tooLarge) {
      const result = bench.run(operation);
      expect(result.code).toBe('TOO_LARGE');
      expect(result.revision).toBe(revision);
    }
    const few = { ...everything, limit: 3, reverse: true };
    expect(bench.run(txn([], [step(put('x', '')), { kind: 'range', ...few }])).code).toBe('OK');
    expect(commandKeysMax).toBe(10_000);
  });
});

describe('unchanged', () => {
  const span = { start: 'k', end: 'l' };
  const since = (revision: number) => txn([{ kind: 'unchanged', of: span, since: revision }], [step(put('x', ''))]);

  it('sees only writes and deletions in its span, in memory or in the store', () => {
    for (const isWritten of [false, true]) {
      const bench = new Bench();
      bench.runAll([put('k1', '1'), put('k2', '1'), put('a', '1')]);
      const read = bench.machine.revision;
      bench.run(put('a', '2'));
      if (isWritten) bench.write();
      expect(bench.run(since(read)).path).toBe('\x01');
      bench.run(del('k1'));
      if (isWritten) bench.write();
      expect(bench.run(since(read)).path).toBe('\x00');
      expect(bench.run(since(bench.machine.revision)).path).toBe('\x01');
    }
  });

  it('checks the recent writes if the span has too many keys', () => {
    const bench = new Bench();
    for (let part = 0; part < 11; part++) {
      bench.runAll(Array.from({ length: 1_000 }, (_, n) => put(`k${part * 1_000 + n}`, '')));
    }
    bench.write();
    const read = bench.machine.revision;
    bench.run(put('a', ''));
    bench.write();
    bench.run(put('b', ''));
    expect(bench.run(since(read)).path).toBe('\x01');
    bench.run(put('k5', ''));
    bench.write();
    expect(bench.run(since(read)).path).toBe('\x00');
    // There are too many writes to check, so the span counts as changed.
    expect(bench.run(since(1)).path).toBe('\x00');
  });
});

describe('steps of random transactions', () => {
  const keys = fc.constantFrom('a', 'a\x00', 'b', 'c', 'c\xff');
  const spans = fc.record({
    start: fc.constantFrom('', 'a', 'b'),
    end: fc.constantFrom('b', 'd', undefined),
  });
  const transactions = fc.array(transactionOf(keys, spans, fc.nat(6)), { minLength: 1, maxLength: 8 });

  it('match the model’s results and write no key twice', async () => {
    let impossible = 0;
    await fc.assert(
      fc.property(transactions, fc.constantFrom(0, 1_000), (operations, bytesMax) => {
        const bench = new Bench();
        bench.run({ kind: 'grantLease', leaseId: 1, ttlMs: 1_000 });
        const reported: (() => void)[] = [];
        const lastWrites = new Map<string, number>();
        let records = new Map<string, KeyRecord>();
        for (const operation of operations) {
          expect(findDuplicateWrite(operation)).toBeUndefined();
          const { revision } = bench.machine;
          const past = { revision, lastWrites, compactedRevision: 0, leases: new Map([[1, {}]]) };
          const expected = runTransaction(operation, records, past);
          const outcome = bench.run(operation);
          if (expected.refusal !== undefined) {
            const { code, step } = expected.refusal;
            expect(outcome).toMatchObject({ code, count: step, revision });
            impossible++;
            continue;
          }
          const check = (): void => {
            expect(plain(resultsOf(bench, operation, outcome, bytesMax))).toEqual(plain(expected.results));
          };
          check();
          reported.push(check);
          for (const key of expected.written) lastWrites.set(key, bench.machine.revision);
          ({ records } = expected);
        }
        // Results read from history are unaffected by later writes.
        bench.write();
        for (const check of reported) check();
      }),
      { numRuns: iterations(400, 100) },
    );
    expect(impossible).toBeGreaterThan(0);
  });

  it('give the same results without the log if they only read', async () => {
    await fc.assert(
      fc.property(transactions, (operations) => {
        const bench = new Bench();
        bench.runAll([put('a', '1'), put('b', '2'), del('b'), put('c', '3')]);
        const { revision } = bench.machine;
        const readNow = (key: string, at: number) => bench.machine.getWithinBudget(key, at, 1_000);
        for (const operation of operations) {
          const reads = withoutWrites(operation);
          const { path, results } = readAll(bench, readTransaction(reads, revision, readNow));
          const outcome = bench.run(reads);
          expect(path).toBe(outcome.path);
          expect(plain(results)).toEqual(plain(resultsOf(bench, reads, outcome)));
        }
      }),
      { numRuns: iterations(200) },
    );
  });
});

describe('atomic updates', () => {
  const change = (how: MutateStep['how'], operand: string): MutateStep => {
    return { kind: 'mutate', key: 'a', how, operand: bytes(operand) };
  };
  it.each<[string | undefined, MutateStep, string | undefined]>([
    [undefined, change('increment', '5'), '5'],
    ['7', change('increment', '-9'), '-2'],
    ['-1', change('increment', '1'), '0'],
    ['999999999999999999', change('increment', '1'), undefined],
    ['999999999999999998', change('increment', '1'), '999999999999999999'],
    ['1.5', change('increment', '1'), undefined],
    ['+1', change('increment', '1'), undefined],
    ['-0', change('increment', '1'), undefined],
    ['', change('increment', '1'), undefined],
    ['1', change('increment', ' 1'), undefined],
    [undefined, change('min', '-3'), '-3'],
    ['10', change('min', '9'), '9'],
    ['10', change('max', '9'), '10'],
    [undefined, change('append', 'x'), 'x'],
    ['x', change('append', 'yz'), 'xyz'],
    ['x'.repeat(1_048_576), change('append', 'y'), undefined],
  ])('%s', (before, mutation, after) => {
    const bench = new Bench();
    if (before !== undefined) bench.run(put('a', before));
    const outcome = bench.run(txn([], [step(put('b', '1')), mutation]));
    const now = text(bench.machine.get('a'));
    expect(now?.slice(0, 100)).toBe((after ?? before)?.slice(0, 100));
    // All or nothing.
    expect(bench.machine.get('b') !== undefined).toBe(after !== undefined);
    expect(outcome).toMatchObject(after === undefined ? { code: 'INVALID_ARGUMENT', count: 1 } : { count: 2 });
  });

  it('never generate a sequential key that a client has already written', () => {
    const bench = new Bench();
    bench.run(put('e/00000000000000030001', 'by hand'));
    const twice = txn([], [stamp('e/'), stamp('e/')]);
    expect(bench.run(twice).code).toBe('OK');
    expect(bench.run(twice)).toMatchObject({ code: 'INVALID_ARGUMENT', count: 1, revision: 2 });
    expect(bench.count(0, 'e/', 'e0')).toBe(3);
  });
});

describe('a key written twice', () => {
  const a = step(put('a', '1'));
  it.each<[string, TransactionOperation, string | undefined]>([
    ['two puts', txn([], [a, a]), 'a'],
    ['a put and a delete', txn([], [a, step(del('a'))]), 'a'],
    ['a put in a range deleted before', txn([], [step(deleteRange('', 'b')), a]), 'a'],
    ['a put in a range deleted after', txn([], [a, step(deleteRange('a', undefined))]), 'a'],
    ['a put in both branches', txn([], [a], [a]), undefined],
    ['a put, and one in a transaction', txn([], [a, txn([], [], [a])]), 'a'],
    ['a put in both branches of a transaction, and after it', txn([], [txn([], [a], [a]), a]), 'a'],
    ['a key changed where it is, and a put', txn([], [count('a'), a]), 'a'],
    ['a key that is made, and one under its prefix', txn([], [stamp('a'), step(put('ab', '1'))]), 'ab'],
    ['the same the other way round', txn([], [step(del('ab')), stamp('a')]), 'a'],
    ['a key that is made, and a range deleted', txn([], [stamp('b'), step(deleteRange('a', 'b0'))]), 'b'],
    ['keys that are made of one prefix', txn([], [stamp('a'), stamp('a'), stamp('ab')]), undefined],
    ['two deletes', txn([], [step(del('a')), step(deleteRange('', undefined))]), undefined],
  ])('%s', (_name, operation, key) => {
    expect(findDuplicateWrite(operation)).toBe(key);
  });

  it('is detected exactly when two steps on one path conflict', async () => {
    const key = fc.string({ unit: fc.constantFrom('a', 'b', '\xff'), minLength: 1, maxLength: 3 });
    const write = fc.oneof(
      key.map((at) => step(put(at, '1'))),
      key.map((at) => step(del(at))),
      key.map((at) => stamp(at)),
      fc.tuple(key, key).map(([start, more]) => step(deleteRange(start, start + more))),
    );
    const writes = fc.array(write, { maxLength: 3 });
    const nested = fc.tuple(writes, writes).map(([success, failure]) => txn([], success, failure));
    const steps = fc.array(fc.oneof({ arbitrary: write, weight: 3 }, nested), { maxLength: 6 });
    const isFound = (success: TransactionStep[]): boolean =>
      (findDuplicateWrite(txn([], success)) !== undefined) === pathsOf(success).some(hasClash);
    await fc.assert(fc.property(steps, isFound), { numRuns: iterations(3_000) });
  });

  it('is detected among keys and prefixes without a quadratic search', () => {
    const numbered = (make: (name: string) => TransactionStep): TransactionStep[] =>
      Array.from({ length: 5_000 }, (_, at) => make(`${'x'.repeat(150)}${at}/`));
    const puts = numbered((name) => step(put(`key/${name}`, '1')));
    const stamps = numbered((name) => stamp(`log/${name}`));
    const cpuUs = (steps: TransactionStep[]): number => {
      const before = process.cpuUsage();
      expect(findDuplicateWrite(txn([], steps))).toBeUndefined();
      return process.cpuUsage(before).user;
    };
    // 25 million comparisons of these take seconds.
    expect(cpuUs([...puts, ...stamps]) + cpuUs([...stamps, ...puts])).toBeLessThan(1_000_000);
  });
});

function pathsOf(steps: readonly TransactionStep[]): TransactionStep[][] {
  return steps.reduce<TransactionStep[][]>(
    (ways, one) => {
      const next = one.kind === 'transaction' ? [...pathsOf(one.success), ...pathsOf(one.failure)] : [[one]];
      return ways.flatMap((way) => next.map((rest) => [...way, ...rest]));
    },
    [[]],
  );
}

function hasClash(way: readonly TransactionStep[]): boolean {
  const reaches = (one: TransactionStep, key: string): boolean => {
    if (one.kind === 'putStamped') return key.startsWith(one.prefix);
    if (one.kind === 'deleteRange') return key >= one.start && (one.end === undefined || key < one.end);
    return 'key' in one && one.key === key;
  };
  const firstKey = (one: TransactionStep): string =>
    one.kind === 'putStamped' ? one.prefix : 'key' in one ? one.key : 'start' in one ? one.start : '';
  const clashes = (a: TransactionStep, b: TransactionStep): boolean =>
    (a.kind === 'put' || (a.kind === 'putStamped' && b.kind !== 'putStamped')) &&
    (reaches(a, firstKey(b)) || reaches(b, firstKey(a)));
  return way.some((a, at) => way.some((b, other) => at !== other && clashes(a, b)));
}

function withoutWrites({ compare, success, failure }: TransactionOperation): TransactionOperation {
  const reads = (steps: readonly TransactionStep[]): TransactionStep[] =>
    steps.flatMap((one): TransactionStep[] => {
      if (one.kind === 'transaction') return [withoutWrites(one)];
      return one.kind === 'get' || one.kind === 'range' ? [one] : [];
    });
  return txn(
    compare.filter(({ kind }) => kind !== 'unchanged'),
    reads(success),
    reads(failure),
  );
}

/** Buffers and arrays of the same bytes compare as equal. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex');
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plain(field)]));
}
