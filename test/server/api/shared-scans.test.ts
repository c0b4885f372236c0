// Which ranges share a scan.

import { expect, test, vi } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import type { ScanRequest } from '../../../src/server/api/scans.js';
import { SharedScans } from '../../../src/server/api/shared-scans.js';
import { Bench, command, put } from '../../kv/helpers.js';

function createScans() {
  const bench = new Bench();
  bench.entry(...Array.from({ length: 600 }, (_, at) => command(put(`k${at}`, 'v'), at + 1)));
  const scans = new SharedScans(bench.machine);
  const pauses: (() => void)[] = [];
  const results: Record<number, unknown> = {};
  const start = (requestId: number, fields: object = {}, failure?: Error): void => {
    const frame = {
      kind: 'range',
      requestId,
      start: 'k',
      limit: 1_000,
      revision: 0,
      reverse: false,
      keysOnly: false,
      ...fields,
    };
    scans.run(
      frame as ScanRequest,
      (proceed) => pauses.push(() => proceed(failure)),
      (error, response) =>
        (results[response.requestId] = error ?? (response.kind === 'page' && response.records.length)),
    );
  };
  const finish = (): typeof results => {
    for (bench.store.drain(); pauses.length > 0; bench.store.drain()) pauses.shift()?.();
    return results;
  };
  return { bench, start, finish, range: vi.spyOn(bench.machine, 'range') };
}

test('only identical ranges share a scan, and only while it runs', () => {
  const { start, finish, range } = createScans();
  [{}, {}, { limit: 200 }, { revision: 300 }, { end: 'k1' }].forEach((fields, at) => start(at, fields));
  expect(finish()).toEqual({ 0: 600, 1: 600, 2: 200, 3: 300, 4: 1 });
  start(5);
  expect(range).toHaveBeenCalledTimes(5);
});

test('a range does not join a scan from before a write', () => {
  const { bench, start, finish } = createScans();
  start(0);
  bench.one(command(put('k', 'v'), 601));
  start(1);
  expect(finish()).toEqual({ 0: 600, 1: 601 });
});

test("one caller's timeout does not fail the others", () => {
  const { start, finish } = createScans();
  const timeout = new KvorumError('TIMEOUT', 'too late');
  [timeout, undefined, timeout].forEach((failure, at) => start(at, {}, failure));
  expect(finish()).toEqual({ 0: timeout, 1: 600, 2: timeout });
});
