// Which writes a leader refuses when it has a backlog, and what it reports about them.

import { expect, test } from 'vitest';
import type { ClientOperation } from '../../../src/kv/commands.js';
import { isAtRequestLimit } from '../../../src/server/api/caller.js';
import type { ProposalsOptions } from '../../../src/server/api/proposals.js';
import { WriteFailures } from '../../../src/server/api/write-failures.js';
import { WriteWaits } from '../../../src/server/api/write-waits.js';
import { decodeClientCommand, encodeCommand, peekCommand } from '../../../src/wire/commands/command-codec.js';
import { command, put } from '../../kv/helpers.js';
import { createProposals } from './create-proposals.js';
import { FakeCaller } from './websocket-world.js';

const large = put('k', 'x'.repeat(300_000));
const renewal: ClientOperation = { kind: 'keepLeases', leaseIds: [1] };

/** Writes are identified by their sequence numbers. */
function setUp(options: Partial<ProposalsOptions> = {}) {
  let [nowMs, index] = [0, 0];
  const [applied, refused]: [number[], number[]] = [[], []];
  const proposals = createProposals({
    clock: { nowMs: () => nowMs },
    refuse: ({ requestId }) => refused.push(requestId),
    ...options,
  });
  const bulk = new FakeCaller();
  const add = (requestId: number, operation: ClientOperation = large, timeoutMs = 60_000, caller = bulk) => {
    const encodedCommand = encodeCommand(command(operation, requestId));
    proposals.add({
      caller,
      requestId,
      encodedCommand,
      command: decodeClientCommand(encodedCommand),
      arrivedMs: nowMs,
      timeoutMs,
    });
  };
  const take = () => proposals.takeBatches(1, () => ({ clusterTimeMs: 1, wallTimeMs: 1 }));
  /** Proposes once, and applies each entry in a second. */
  const step = () => {
    for (const batch of take()) {
      proposals.onAppended([batch], 1, ++index);
      nowMs += 1_000;
      proposals.onEntryApplied(index, 1, [], ({ requestId }) => applied.push(requestId));
    }
  };
  const drain = () => {
    while (proposals.hasQueuedWrites) step();
  };
  return { proposals, add, take, step, drain, applied, refused };
}

test("a write that is too late is refused, unless it is a session's first or frees a lease", () => {
  const { add, drain, applied, refused } = setUp();
  for (const sequence of [2, 3, 1]) add(sequence, large, 1_010);
  add(4, { kind: 'revokeLease', leaseId: 1 }, 1_010);
  add(5);
  drain();
  expect({ applied, refused }).toEqual({ applied: [2, 1, 4, 5], refused: [3] });
});

test('without a backlog, no write is refused for its timeout', () => {
  const { add, step, applied } = setUp();
  for (const sequence of [2, 3, 4]) {
    add(sequence, large, 1);
    step();
  }
  expect(applied).toEqual([2, 3, 4]);
});

test.each([
  { pendingCommandsMax: 3, pendingCommandBytesMax: 1e9 },
  { pendingCommandsMax: 100, pendingCommandBytesMax: 1e6 },
])('at the limits %o, only the largest caller is refused, and never its renewal', (limits) => {
  const { add, drain, applied, refused } = setUp({ limits });
  for (const sequence of [2, 3, 4, 5]) add(sequence);
  add(6, large, 60_000, new FakeCaller());
  add(7, renewal);
  drain();
  expect({ applied, refused }).toEqual({ applied: [7, 2, 6, 3], refused: [5, 4] });
});

test('after the loss of leadership, only the proposed writes may still take effect', () => {
  const { proposals, add, take } = setUp();
  for (const sequence of [2, 3]) add(sequence);
  proposals.onAppended(take(), 1, 1);
  const wasSent: boolean[] = [];
  proposals.dropAll((_write, sent) => wasSent.push(sent));
  expect([wasSent, proposals.pendingBytes]).toEqual([[true, false], 0]);
});

test('a write counts as stalled once, after five seconds, and only if it is still pending', () => {
  const { proposals, add, step } = setUp();
  const failures = new WriteFailures();
  const stalledAt = (nowMs: number) => (failures.countStalled(nowMs, proposals), failures.countsByReason.stalled);
  for (const sequence of [2, 3, 4, 5]) add(sequence);
  step();
  add(6);
  expect([4_999, 5_000, 5_999, 6_000, 20_000].map(stalledAt)).toEqual([0, 3, 3, 4, 4]);
});

test('a lasting backlog is reported every five seconds, with its busiest caller', () => {
  const events: unknown[] = [];
  const { add, drain } = setUp({ waits: new WriteWaits('leader', (event) => events.push(event)) });
  const importer = Object.assign(new FakeCaller(), { address: '192.0.2.7' });
  for (let sequence = 2; sequence < 22; sequence++) add(sequence, large, 60_000, importer);
  drain();
  const event = { kind: 'writeBacklog', callers: [{ principal: 'anonymous', address: '192.0.2.7', percent: 100 }] };
  expect(events).toMatchObject([event, event, event]);
});

test("a connection's limit of requests has a bounded reserve for renewals", () => {
  const frameOf = (operation: ClientOperation) =>
    ({ kind: 'write', requestId: 1, timeoutMs: 1, command: encodeCommand(command(operation, 2)) }) as const;
  expect(isAtRequestLimit(10, 10, frameOf(put('k', 'v')))).toBe(true);
  expect([10, 1_033, 1_034].map((count) => isAtRequestLimit(count, 10, frameOf(renewal)))).toEqual([
    false,
    false,
    true,
  ]);
});

test('a guarded renewal is recognized without decoding, and a truncated one does not throw', () => {
  const encoded = encodeCommand({ ...command(renewal, 9), guard: { key: 'lock', createRevision: 1 } });
  expect(peekCommand(encoded)).toEqual({ kind: 'keepLeases', sequence: 9 });
  const kinds = [...encoded.keys()].map((length) => peekCommand(encoded.subarray(0, length)).kind);
  expect(new Set(kinds)).toEqual(new Set([undefined, 'keepLeases']));
});
