// Name look-ups with a resolver that hangs or fails. Time is virtual.

import dns, { type LookupAddress } from 'node:dns';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { HostLookup, lookupHost } from '../../src/base/host-lookup.js';
import { systemTimers } from '../../src/server/platform.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function setUp() {
  const running = new Map<string, (error: Error | null, addresses: LookupAddress[]) => void>();
  const begun: string[] = [];
  const { lookup } = new HostLookup({
    resolve: (name, _options, done) => void (running.set(name, done), begun.push(name)),
    setTimer: (delayMs, callback) => {
      const timer = systemTimers.set(delayMs, callback);
      return () => systemTimers.clear(timer);
    },
    threadCount: () => 2,
  });
  const results: unknown[] = [];
  return {
    begun,
    results,
    dial: (name: string, all = false) => lookup(name, { all }, (error, found) => results.push(error?.message ?? found)),
    resolve: (name: string, address: string) => running.get(name)?.(null, [{ address, family: 4 }]),
    fail: (name: string) => running.get(name)?.(new Error('no such name'), []),
  };
}

test('dials of one name share a look-up', () => {
  const { dial, resolve, begun, results } = setUp();
  dial('a');
  vi.advanceTimersByTime(5_000);
  dial('a', true);
  resolve('a', '10.0.0.1');
  expect([begun, results]).toEqual([['a'], ['10.0.0.1', [{ address: '10.0.0.1', family: 4 }]]]);
});

test('the last address stands in for a look-up that fails or is late, until there is a new one', () => {
  const { dial, resolve, fail, results } = setUp();
  dial('a');
  fail('a');
  dial('a');
  resolve('a', '10.0.0.1');
  dial('a');
  fail('a');
  expect(results.splice(0)).toEqual(['no such name', '10.0.0.1', '10.0.0.1']);
  dial('a');
  vi.advanceTimersByTime(250);
  dial('a');
  vi.advanceTimersByTime(1);
  resolve('a', '10.0.0.2');
  dial('a');
  fail('a');
  expect(results).toEqual(['10.0.0.1', '10.0.0.1', '10.0.0.2']);
});

test('slow names leave a thread to the others', () => {
  const { dial, fail, begun, results } = setUp();
  for (const name of ['dead', 'gone']) dial(name);
  vi.advanceTimersByTime(10_000);
  for (const name of ['dead', 'gone']) fail(name);
  for (const name of ['dead', 'gone', 'healthy']) dial(name);
  vi.advanceTimersByTime(1);
  expect([begun.slice(2), results.at(-1)]).toEqual([['dead', 'healthy'], expect.stringContaining('EAI_AGAIN gone')]);
  fail('healthy');
  fail('dead');
  dial('gone');
  expect(begun.at(-1)).toBe('gone');
});

test('a look-up that never ends holds a bounded number of callers', () => {
  const { dial, results } = setUp();
  for (let i = 0; i < 16_385; i++) dial('a');
  expect(results).toEqual([expect.stringContaining('EAI_AGAIN a')]);
});

test('a replacement of dns.lookup may call back at once', async () => {
  const found = [{ address: '127.0.0.1', family: 4 }];
  const respond = (_name: string, _options: unknown, done: (...result: unknown[]) => void): void => done(null, found);
  const replaced = vi.spyOn(dns, 'lookup').mockImplementation(respond as never);
  const result = new Promise((resolve) => lookupHost('static.test', { all: true }, (...all) => resolve(all)));
  replaced.mockRestore();
  expect(await result).toEqual([null, found]);
});
