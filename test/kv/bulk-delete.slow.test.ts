// The key limit of bulk deletes, before and after the format level `largeBulkDelete`.

import { expect, test } from 'vitest';
import type { ClientOperation, TransactionStep } from '../../src/kv/commands.js';
import { commandLevels } from '../../src/kv/format-level.js';
import { Bench, machineOf, plainSoftware } from './helpers.js';

const value = new Uint8Array(0);
const bulkDelete = { kind: 'deleteRange', start: '', end: undefined, bulk: true } as const;
const software = { formatLevelMax: 2, commandLevels: { ...plainSoftware.commandLevels, largeBulkDelete: 2 } };

function transaction(success: TransactionStep[]): ClientOperation {
  return { kind: 'transaction', compare: [], success, failure: [] };
}

function load(bench: Bench): void {
  bench.machine = machineOf(bench.store, software);
  bench.machine.load(() => undefined);
  bench.store.drain();
}

function benchWithKeys(count: number): Bench {
  const bench = new Bench();
  load(bench);
  const puts = Array.from({ length: count }, (_, at) => ({ kind: 'put', key: `k${at}`, value }) as const);
  for (let at = 0; at < count; at += 10_000) bench.run(transaction(puts.slice(at, at + 10_000)));
  return bench;
}

test('a delete of over 100,000 keys fails before the upgrade and succeeds after it', () => {
  expect(commandLevels.largeBulkDelete).toBe(10);
  const bench = benchWithKeys(100_001);
  // Older nodes put this code and count into their state hash.
  expect(bench.run(bulkDelete)).toMatchObject({ code: 'TOO_LARGE', count: 100_001 });
  bench.entry({ kind: 'raiseFormat', level: 2 });
  expect(bench.run(bulkDelete)).toMatchObject({ code: 'OK', count: 100_001 });
});

test('entries before the upgrade keep the old limit when the log is replayed', () => {
  const bench = benchWithKeys(1_000);
  bench.write();
  // The deletes of a transaction share the limit, and each of these finds all keys.
  const deleting = (thousands: number) => transaction(Array.from({ length: thousands }, () => bulkDelete));
  const applyLog = (): unknown[] => {
    const before = bench.run(deleting(101));
    bench.entry({ kind: 'raiseFormat', level: 2 });
    return [before, bench.run(deleting(251)), bench.run(deleting(250))];
  };
  const results = applyLog();
  expect(results).toMatchObject([
    { code: 'TOO_LARGE', count: 100_001 },
    { code: 'TOO_LARGE', count: 250_001 },
    { code: 'OK', count: 1_000 },
  ]);
  bench.restart();
  load(bench);
  expect(applyLog()).toEqual(results);
});
