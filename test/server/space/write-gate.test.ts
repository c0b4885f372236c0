// Which writes a leader holds back, and whose limits count.

import { expect, test } from 'vitest';
import type { ClientOperation } from '../../../src/kv/commands.js';
import { WriteWaits } from '../../../src/server/api/write-waits.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import { WriteGate } from '../../../src/server/space/write-gate.js';
import { decodeClientCommand, encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { VirtualTime } from '../../fake-time.js';
import { command, put } from '../../kv/helpers.js';
import { createProposals } from '../api/create-proposals.js';
import { FakeCaller } from '../api/websocket-world.js';

const large = put('k', 'x'.repeat(10_000));

/** A leader n1 that applies each entry at once. */
function createLeader() {
  const time = new VirtualTime();
  const [appliedAtMs, refused, events]: [Map<number, number>, number[], string[]] = [new Map(), [], []];
  const report = ({ kind }: { readonly kind: string }): void => void events.push(kind);
  let [index, sequence] = [0, 1];
  const flush = (): void => {
    for (const batch of proposals.takeBatches(1, () => ({ clusterTimeMs: 1, wallTimeMs: 1 }))) {
      proposals.onAppended([batch], 1, ++index);
      proposals.onEntryApplied(index, 1, [], ({ requestId }) => appliedAtMs.set(requestId, time.nowMs));
    }
  };
  const gate = new WriteGate({
    env: { clock: time.clock, timers: time.timers, report },
    config: defaultNodeConfig,
    raft: { configuration: { voters: ['n1', 'n2', 'n3'], learners: ['n4'] } },
    scheduleFlush: () => time.timers.atTickEnd(flush),
  });
  const proposals = createProposals({
    gate,
    clock: time.clock,
    waits: new WriteWaits('leader', report),
    refuse: ({ requestId }) => refused.push(requestId),
  });
  const busy = new FakeCaller();
  const add = (operation: ClientOperation, caller = busy, timeoutMs = 60_000): number => {
    const encodedCommand = encodeCommand(command(operation, ++sequence));
    const decoded = decodeClientCommand(encodedCommand);
    proposals.add({ caller, requestId: sequence, encodedCommand, command: decoded, arrivedMs: time.nowMs, timeoutMs });
    flush();
    return sequence;
  };
  return { time, gate, add, appliedAtMs, refused, events };
}

test('a busy writer gets the limit, while its renewal and the write of a quiet caller go first', () => {
  const { time, gate, add, appliedAtMs, events } = createLeader();
  gate.update(100_000, () => true);
  for (let write = 0; write < 200; write++) add(large);
  time.run(10_000);
  expect(appliedAtMs.size).toBeCloseTo(100, -1);
  const [renewal, quiet] = [add({ kind: 'keepLeases', leaseIds: [1] }), add(put('quiet', ''), new FakeCaller())];
  time.run(1_000);
  expect(appliedAtMs.get(renewal)).toBe(10_000);
  expect(appliedAtMs.get(quiet)).toBe(10_000);
  expect(gate.heldMsByCause).toEqual({ gc: expect.closeTo(11_000, -3) as number, apply: 0 });
  expect(events).toEqual(['writesHeldBack']);

  gate.update(Infinity, () => true);
  for (let flush = 0; flush < 10; flush++) add(put('k', ''));
  expect(appliedAtMs.size).toBe(212);
});

test("a quiet caller does not wait for another's large write, and keeps the order of its own", () => {
  const { time, gate, add, appliedAtMs } = createLeader();
  gate.update(100_000, () => true);
  const huge = put('k', 'x'.repeat(1_000_000));
  for (let write = 0; write < 3; write++) add(huge);
  const caller = new FakeCaller();
  for (let write = 0; write < 50; write++) {
    expect(appliedAtMs.get(add(put('quiet', ''), caller))).toBe(time.nowMs);
    time.run(100);
  }
  const ordered = [add(huge, caller), add(put('quiet', ''), caller)];
  time.run(50_000);
  expect([...appliedAtMs.keys()].filter((write) => ordered.includes(write))).toEqual(ordered);
});

test('a crowd of quiet callers gets no more than the limit', () => {
  const { time, gate, add, appliedAtMs } = createLeader();
  gate.update(100_000, () => true);
  for (let write = 0; write < 2_000; write++) {
    add(put('k', 'x'.repeat(1_000)), new FakeCaller());
    time.run(2);
  }
  expect(appliedAtMs.size).toBeLessThan(400);
});

test('a write that is held back beyond its timeout is refused, and not applied late', () => {
  const { time, gate, add, appliedAtMs, refused } = createLeader();
  gate.update(10_000, () => true);
  const writes = Array.from({ length: 10 }, () => add(large, undefined, 2_500));
  time.run(20_000);
  expect([[...appliedAtMs.keys()], refused]).toEqual([writes.slice(0, 3), writes.slice(3)]);
});

test.each([
  { slow: ['n2'], silent: [], isLimited: false },
  { slow: ['n2', 'n4'], silent: [], isLimited: false },
  { slow: ['n2', 'n3'], silent: [], isLimited: true },
  { slow: ['n2'], silent: ['n3'], isLimited: true },
  { slow: ['n2'], silent: ['n2', 'n3'], isLimited: false },
])('only the limits of voters that a commit needs count: %j', ({ slow, silent, isLimited }) => {
  for (const limits of [{ historyBytesPerSecond: 1_000 }, { logBytesPerSecond: 1_000 }]) {
    const { time, gate } = createLeader();
    const none = { historyBytesPerSecond: undefined, logBytesPerSecond: undefined };
    for (const peer of slow) gate.receive(peer, { kind: 'writeLimit', ...none, ...limits });
    gate.update(Infinity, (voter) => !silent.some((name) => name === voter));
    expect(gate.isLimited).toBe(isLimited);
    time.run(defaultNodeConfig.raft.electionTimeoutMsMax + 1);
    gate.update(Infinity, () => true);
    expect(gate.isLimited).toBe(false);
  }
});
