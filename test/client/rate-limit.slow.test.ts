// A client whose writes a rate limit refuses keeps its session, its rate and its renewals.

import { expect, test } from 'vitest';
import { sessionSequenceWindow } from '../../src/client/engine/limits.js';
import { peekCommand } from '../../src/wire/commands/command-codec.js';
import { variants } from '../iterations.js';
import { Harness, putRequest } from './harness.js';

const renewal = { kind: 'write', operation: { kind: 'keepLeases', leaseIds: [1] } } as const;

/** Refuses the writes for which `isRefused` holds, except renewals. Returns the writes that pass. */
function limit(harness: Harness, isRefused: (command: Buffer) => boolean) {
  const passed: ReturnType<typeof peekCommand>[] = [];
  harness.cluster.refuse = (_node, frame) => {
    if (frame.kind !== 'write') return undefined;
    const write = peekCommand(frame.command);
    if (write.kind !== 'keepLeases' && isRefused(Buffer.from(frame.command)))
      return { code: 'OVERLOADED', outcome: 'none' };
    passed.push(write);
    return undefined;
  };
  return passed;
}

test('many callers keep writing at the limit, in one session', () => {
  const harness = new Harness();
  const startMs = harness.engine.nowMs();
  let count = 0;
  const passed = limit(harness, () => count > 2 * (harness.engine.nowMs() - startMs) || (count++, false));
  const repeat = (): void => harness.engine.submit(putRequest('k', 'v'), 10_000, repeat);
  for (let i = 0; i < 400; i++) repeat();
  harness.world.run(5_000);
  expect(count).toBeGreaterThan(8_500);
  expect(passed.filter(({ sequence }) => sequence === 1)).toHaveLength(1);
});

test('a write that is refused again and again holds up no others, and is applied once', () => {
  const harness = new Harness();
  let isLimited = true;
  const passed = limit(harness, (command) => isLimited && command.includes('unlucky'));
  harness.put('first', 'v');
  const unlucky = harness.put('unlucky', 'v', 10_000);
  const others = Array.from({ length: 2 * sessionSequenceWindow }, () => harness.put('k', 'v', 10_000));
  harness.world.run(2_000);
  expect(new Set(others.map(({ verdict }) => verdict))).toEqual(new Set(['OK']));
  isLimited = false;
  harness.world.run(1_000);
  expect(unlucky.verdict).toBe('OK');
  expect(passed).toHaveLength(others.length + 2);
  expect(passed.filter(({ sequence }) => sequence === 1)).toHaveLength(1);
});

test('a refused write keeps its sequence while an earlier copy may take effect', () => {
  const harness = new Harness();
  const sequences = new Set<number>();
  let copies = 0;
  harness.cluster.refuse = (_node, frame) => {
    if (frame.kind !== 'write' || !Buffer.from(frame.command).includes('unlucky')) return undefined;
    sequences.add(peekCommand(frame.command).sequence);
    return ++copies === 1 ? { code: 'UNAVAILABLE', outcome: 'unknown' } : { code: 'OVERLOADED', outcome: 'none' };
  };
  harness.put('first', 'v');
  const unlucky = harness.put('unlucky', 'v', 2_000);
  for (let i = 0; i < sessionSequenceWindow; i++) harness.put('k', 'v', 10_000);
  harness.world.run(2_100);
  expect([...sequences]).toEqual([2]);
  expect(unlucky.verdict).toBe('OVERLOADED unknown');
});

test('a renewal does not wait for a session whose first write is refused', () => {
  const harness = new Harness();
  let isLimited = true;
  limit(harness, () => isLimited);
  const first = harness.put('k', 'v', 10_000);
  harness.world.run(1_000);
  const renewed = harness.submit(renewal);
  harness.world.run(100);
  expect(renewed.verdict).toBe('OK');
  isLimited = false;
  harness.world.run(1_000);
  expect(first.verdict).toBe('OK');
});

test.each(variants(100, 0, 2_000))('renewals overtake thousands of grants at a limit of %i a second', (rate) => {
  const harness = new Harness();
  const startMs = harness.engine.nowMs();
  let count = 0;
  limit(harness, () => count > (rate * (harness.engine.nowMs() - startMs)) / 1_000 || (count++, false));
  for (let leaseId = 1; leaseId <= 10_000; leaseId++)
    harness.submit({ kind: 'write', operation: { kind: 'grantLease', leaseId, ttlMs: 60_000 } }, 30_000);
  for (let i = 0; i < 60; i++) {
    const renewals = Array.from({ length: 20 }, () => harness.submit(renewal));
    harness.world.run(100);
    expect(new Set(renewals.map(({ verdict }) => verdict))).toEqual(new Set(['OK']));
  }
});

test('a refused first write that has no time for another retry holds up no others', () => {
  const harness = new Harness();
  limit(harness, (command) => command.includes('unlucky'));
  const unlucky = harness.put('unlucky', 'v', 2_000);
  const other = harness.put('k', 'v', 10_000);
  harness.world.run(1_999);
  expect(other.verdict).toBe('OK');
  harness.world.run(10);
  expect(unlucky.verdict).toBe('OVERLOADED none');
});
