// A client stays below the node's limit of new sessions, whatever delays or fails its writes.

import { expect, test } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import { sessionSequenceWindow, type ClientLimits } from '../../src/client/engine/limits.js';
import { usesSlot } from '../../src/kv/commands.js';
import type { Caller } from '../../src/server/api/caller.js';
import { SessionLimiter } from '../../src/server/api/session-limiter.js';
import { decodeClientCommand } from '../../src/wire/commands/command-codec.js';
import { iterations } from '../iterations.js';
import type { Refusal } from './fake-cluster.js';
import { Harness, type Call } from './harness.js';

const renewal = { kind: 'write', operation: { kind: 'keepLeases', leaseIds: [1] } } as const;
const verdictsOf = (calls: Call[]): string[] => [...new Set(calls.map(({ verdict }) => verdict))];

/** A cluster with the node's limiter. A key says what happens to its write: `slow`, `lost` or `invalid`. */
function limited(limits: Partial<ClientLimits> = {}) {
  const harness = new Harness({ limits });
  const limiter = new SessionLimiter({ clock: harness.world.env.clock, sessionsPerAddressPercent: 100 });
  const caller = { address: '' } as Caller;
  const counts = { opened: 0, refused: 0 };
  let key = '';
  harness.cluster.commitMs = () => (key === 'slow' ? 200 : 1);
  harness.cluster.refuse = (_node, frame): Refusal | undefined => {
    if (frame.kind !== 'write') return undefined;
    const command = decodeClientCommand(new Uint8Array(frame.command));
    const { session, operation } = command;
    try {
      if (session.sequence === 1 && !usesSlot(session)) {
        limiter.admitSession(caller, session.sessionId);
        counts.opened++;
      }
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      counts.refused++;
      return { code: error.code, outcome: 'none' };
    }
    key = operation.kind === 'put' ? operation.key : '';
    if (key !== 'invalid') return key === 'lost' ? 'drop' : undefined;
    harness.cluster.apply(command);
    return { code: 'INVALID_ARGUMENT', outcome: 'none' };
  };
  const fillWindow = (): Call[] => Array.from({ length: sessionSequenceWindow + 1 }, () => harness.put('k', 'v'));
  return { harness, counts, fillWindow };
}

test.for([2, iterations(20, 5)])('%i slow responses hold up no other write, and take two sessions', (count) => {
  const { harness, counts, fillWindow } = limited();
  harness.put('first', 'v');
  for (let round = 0; round < count; round++) {
    const [slow, others] = [harness.put('slow', 'v'), fillWindow()];
    harness.world.run(150);
    expect([slow.isDone, verdictsOf(others)]).toEqual([false, ['OK']]);
    harness.world.run(100);
  }
  expect(counts).toEqual({ opened: 2, refused: 0 });
});

test('once unanswered writes hold all sessions, writes wait for their timeout and renewals go on', () => {
  const { harness, counts, fillWindow } = limited();
  harness.put('first', 'v');
  const puts: Call[] = [];
  for (let round = 0; round < 8; round++) {
    harness.put('lost', 'v', 5_000);
    puts.push(...fillWindow());
    harness.world.run(100);
  }
  expect([counts.opened, puts.at(-1)?.isDone]).toEqual([8, false]);
  const renewed = harness.submit(renewal);
  harness.world.run(100);
  expect(renewed.verdict).toBe('OK');
  harness.world.run(5_000);
  expect([verdictsOf(puts), counts]).toEqual([['OK'], { opened: 8, refused: 0 }]);
});

test('renewals that have used up the reserve of all held sessions get another', () => {
  const { harness, counts, fillWindow } = limited();
  harness.put('first', 'v');
  for (let round = 0; round < 8; round++) {
    harness.put('lost', 'v', 60_000);
    fillWindow();
    harness.world.run(100);
  }
  for (let round = 0; round < 18; round++) {
    const renewals = Array.from({ length: 500 }, () => harness.submit(renewal));
    harness.world.run(100);
    expect(verdictsOf(renewals)).toEqual(['OK']);
  }
  expect(counts).toEqual({ opened: 9, refused: 0 });
});

test('a renewal does not wait for the unanswered first write of a session', () => {
  const { harness } = limited();
  harness.put('lost', 'v');
  harness.world.run(100);
  const renewed = harness.submit(renewal);
  harness.world.run(100);
  expect(renewed.verdict).toBe('OK');
});

test('a session that has become idle is not used again', () => {
  const { harness, counts, fillWindow } = limited();
  harness.put('first', 'v');
  for (let round = 0; round < 2; round++) {
    harness.put('slow', 'v');
    fillWindow();
    for (let second = 0; second < 70; second++) {
      harness.world.run(1_000);
      harness.put('k', 'v');
    }
  }
  harness.world.run(100);
  expect(counts.opened).toBe(3);
  expect(harness.cluster.applied).toHaveLength(1 + 2 * (sessionSequenceWindow + 72));
});

test.for([
  { cause: 'first writes that the state machine rejects', key: 'invalid', limits: {} },
  { cause: 'first writes without a response', key: 'lost', limits: {} },
  { cause: 'a short sessionIdleMs', key: 'k', limits: { sessionIdleMs: 100 } },
])('the limit is not reached by $cause', ({ key, limits }) => {
  const { harness, counts } = limited(limits);
  for (let round = 0; round < 300; round++) {
    harness.put(key, 'v', 100);
    harness.world.run(500);
  }
  expect(counts.refused).toBe(0);
  expect(counts.opened).toBeGreaterThanOrEqual(8);
});
