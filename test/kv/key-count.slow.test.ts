// How a transaction's keys count towards its limits, before and after the format levels `distinctKeys` and `shortCompares`.

import { expect, test, vi } from 'vitest';
import type { Compare, TransactionOperation, TransactionStep } from '../../src/kv/commands.js';
import { Memtables } from '../../src/kv/memtables.js';
import { Bench, bytes, machineOf, plainSoftware } from './helpers.js';

const keysOf = (count: number): string[] => Array.from({ length: count }, (_, at) => `k${at}`);
const putOf = (key: string): TransactionStep => ({ kind: 'put', key, value: bytes('') });
const span = { start: 'k', end: 'l' };

function txn(compare: Compare[], success: TransactionStep[]): TransactionOperation {
  return { kind: 'transaction', compare, success, failure: [] };
}

test('a key that is compared and written counts twice until the cluster is upgraded, and once after that', () => {
  const bench = new Bench();
  const software = { formatLevelMax: 2, commandLevels: { ...plainSoftware.commandLevels, distinctKeys: 2 } };
  bench.machine = machineOf(bench.store, software);
  bench.machine.load(() => undefined);
  bench.store.drain();
  const keys = keysOf(5_001);
  const compare = keys.map((of): Compare => ({ kind: 'version', of, relation: '=', number: 0 }));
  // Older nodes put this code and count into their state hash.
  expect(bench.run(txn(compare, keys.map(putOf)))).toMatchObject({ code: 'TOO_LARGE', count: 10_001 });
  bench.entry({ kind: 'raiseFormat', level: 2 });
  expect(bench.run(txn(compare, keys.map(putOf)))).toMatchObject({ code: 'OK', count: 5_001 });
});

test('using the same keys repeatedly is bounded, in work and in the size of the response', () => {
  const bench = new Bench();
  bench.run(txn([], keysOf(2_500).map(putOf)));
  const compares = (count: number): Compare[] =>
    Array.from({ length: count }, () => ({ kind: 'version', of: span, relation: '=', number: 1 }));
  const ranges = (count: number): TransactionStep[] =>
    Array.from({ length: count }, () => ({
      kind: 'range',
      ...span,
      limit: 9_999,
      reverse: false,
      keysOnly: true,
    }));
  const get: TransactionStep = { kind: 'get', key: 'k0' };
  expect(bench.run(txn(compares(12), [])).code).toBe('OK');
  expect(bench.run(txn(compares(12), [putOf('k0')])).code).toBe('TOO_LARGE');
  expect(bench.run(txn([], ranges(4))).code).toBe('OK');
  expect(bench.run(txn([], [...ranges(4), get])).code).toBe('TOO_LARGE');
});

test('after the upgrade, a compare that fails early costs the same in a range of any size', () => {
  const bench = new Bench();
  const software = { formatLevelMax: 2, commandLevels: { ...plainSoftware.commandLevels, shortCompares: 2 } };
  bench.machine = machineOf(bench.store, software);
  bench.machine.load(() => undefined);
  bench.store.drain();
  const allHaveVersion = (number: number): TransactionOperation => ({
    ...txn([{ kind: 'version', of: span, relation: '=', number }], []),
    failure: [{ kind: 'range', ...span, limit: 4, reverse: false, keysOnly: true }],
  });
  bench.run(txn([], keysOf(10_000).map(putOf)));
  bench.run(txn([], [putOf('kz')]));
  expect(bench.run(allHaveVersion(0))).toMatchObject({ code: 'TOO_LARGE', count: 10_001 });
  bench.entry({ kind: 'raiseFormat', level: 2 });
  const merge = vi.spyOn(Memtables.prototype, 'merge');
  expect(bench.run(allHaveVersion(0))).toMatchObject({ code: 'OK', path: '\x00' });
  expect(merge.mock.calls.reduce((sum, [, limit]) => sum + limit, 0)).toBeLessThan(200);
  merge.mockRestore();
  expect(bench.run(allHaveVersion(1))).toMatchObject({ code: 'TOO_LARGE', count: 10_001 });
  bench.run(txn([], [{ kind: 'delete', key: 'k0' }]));
  expect(bench.run(allHaveVersion(1))).toMatchObject({ code: 'OK', path: '\x01' });
  bench.run(txn([], [putOf('kz')]));
  expect(bench.run(allHaveVersion(1))).toMatchObject({ code: 'OK', path: '\x00' });
});
