// The relay between two members, without Raft: what a relayed request carries, and how it fails.

import { expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import { commandLevels, currentFormatSupport } from '../../../src/kv/format-level.js';
import type { Caller, Principal, ResponseFrame } from '../../../src/server/api/caller.js';
import type { RequestFrame } from '../../../src/server/api/dispatcher.js';
import { relaySenderLimits } from '../../../src/server/relay/sender.js';
import { Relay } from '../../../src/server/relay/relay.js';
import { encodeClientFrames } from '../../../src/wire/clients/request-codec.js';
import { encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { decodePeerFrames, encodePeerFrames } from '../../../src/wire/peers/codec.js';
import type { RelayFrame } from '../../../src/wire/peers/relay-frames.js';
import { FakeWorld } from '../../client/fake-world.js';
import { command } from '../../kv/helpers.js';

const limits = { requestsMax: 100, streamsMax: 0 };
const write = (requestId: number, bytes = 1): RequestFrame => ({
  kind: 'write',
  requestId,
  timeoutMs: 1_000,
  command: new Uint8Array(bytes),
});
const written = (requestId: number, revision: number): ResponseFrame => ({
  kind: 'written',
  requestId,
  code: 'OK',
  revision,
  count: 0,
  current: undefined,
});

/** The follower `f` and the leader `l`. */
class Pair {
  readonly world = new FakeWorld();
  isLinked = true;
  isLinkFull = false;
  peerFormatLevelMax = currentFormatSupport.formatLevelMax;
  readonly served: { caller: Caller; frame: RequestFrame }[] = [];
  readonly responses: ResponseFrame[] = [];
  readonly leader = this.relayOf('l', 1);
  follower = this.relayOf('f', 2);

  relayOf(nodeId: string, seed: number): Relay {
    const { clock, timers } = this.world.env;
    const random = new Prng(seed);
    const sendRelay = (peer: string, frame: RelayFrame): boolean => {
      if (this.isLinkFull) return false;
      const [sent] = decodePeerFrames(encodePeerFrames([frame])) as [RelayFrame];
      timers.set(1, () => (peer === 'l' ? this.leader : this.follower).receive(nodeId, sent));
      return true;
    };
    const relay: Relay = new Relay({
      nodeId,
      clock,
      timers,
      limits,
      entropy: { bytes: (length) => random.bytes(length) },
      links: {
        canRelayTo: () => this.isLinked,
        sendRelay,
        peerFormatLevelMax: () => this.peerFormatLevelMax,
      },
      formatSupport: currentFormatSupport,
      callers: { handleRequest: (caller, frame) => this.served.push({ caller, frame }), release: () => undefined },
      leaderId: () => 'l',
      leaderTimeMs: () => 900,
      onDrained: () => undefined,
      scheduleFlush: () => timers.defer(() => relay.flush()),
    });
    return relay;
  }

  caller(principal: Principal = { name: 'anonymous' }, address = ''): Caller {
    return {
      principal,
      limits,
      address,
      supportsSlots: true,
      isGone: false,
      writableBytes: Infinity,
      isCancelled: () => false,
      respond: (response) => this.responses.push(response),
    };
  }

  send(frame: RequestFrame, caller = this.caller()): void {
    this.follower.tryRelay(caller, frame);
    this.world.run(5);
  }

  respond(index: number, revision: number): void {
    const { caller, frame } = this.served[index] ?? {};
    caller?.respond(written(frame?.requestId ?? 0, revision));
    this.world.run(5);
  }
}

test("a relayed request carries its caller's principal, token and address", () => {
  const pair = new Pair();
  const [ada, bob] = [pair.caller({ name: 'ada', tokenId: 't1' }, '192.0.2.1'), pair.caller({ name: 'bob' })];
  for (const caller of [ada, bob, ada]) pair.follower.tryRelay(caller, write(7));
  pair.send(write(8), bob);
  expect(pair.served.map(({ caller }) => [caller.principal, caller.address])).toEqual([
    [ada.principal, '192.0.2.1'],
    [ada.principal, '192.0.2.1'],
    [bob.principal, ''],
    [bob.principal, ''],
  ]);
  pair.send(write(9), ada);
  // Limits per connection count on one caller for each connection.
  expect(new Set(pair.served.map(({ caller }) => caller)).size).toBe(2);
  pair.respond(3, 42);
  expect(pair.responses).toMatchObject([{ requestId: 8, revision: 42 }]);
});

test('while the link is down, a write fails with the outcome none', () => {
  const pair = new Pair();
  pair.isLinked = false;
  pair.send(write(1));
  expect(pair.responses).toMatchObject([
    { code: 'UNAVAILABLE', outcome: 'none', message: expect.stringMatching(/not connected to node l/) },
  ]);
  expect(pair.served).toEqual([]);
});

test('only a write that the leader is too old to decode fails with UNSUPPORTED', () => {
  const pair = new Pair();
  const grant = (requestId: number, mark: { holdsTtlKeys?: true }): RequestFrame => ({
    kind: 'write',
    requestId,
    timeoutMs: 1_000,
    command: encodeCommand(command({ kind: 'grantLease', leaseId: 1, ttlMs: 5_000, ...mark }, requestId)),
  });
  pair.send(grant(1, { holdsTtlKeys: true }));
  pair.peerFormatLevelMax = commandLevels.ttlLease - 1;
  for (const frame of [grant(2, { holdsTtlKeys: true }), grant(3, {}), write(4)]) pair.send(frame);
  expect(pair.responses).toMatchObject([{ requestId: 2, code: 'UNSUPPORTED', outcome: 'none' }]);
  expect(pair.served).toHaveLength(3);
});

test('a relayed write without a response fails once, with the outcome unknown', () => {
  const ends: ((pair: Pair) => void)[] = [
    ({ follower }) => follower.onLinkLost('l'),
    ({ follower }) => follower.onLeaderChanged('other'),
    ({ follower }) => follower.closeAll('stopping'),
    ({ world }) => world.run(2_000),
  ];
  for (const end of ends) {
    const pair = new Pair();
    pair.send(write(1));
    pair.send({ kind: 'members', requestId: 2, timeoutMs: 1_000 });
    end(pair);
    pair.respond(0, 42);
    expect(pair.responses).toMatchObject([
      { requestId: 1, kind: 'error', outcome: 'unknown' },
      { requestId: 2, kind: 'error', outcome: 'none' },
    ]);
  }
});

test('a response to an earlier process of the node is not matched to a request of the current one', () => {
  const pair = new Pair();
  pair.send(write(1));
  pair.follower = pair.relayOf('f', 3);
  pair.send(write(1));
  pair.respond(0, 41);
  pair.respond(1, 42);
  expect(pair.responses).toMatchObject([{ revision: 42 }]);
});

test('requests wait in order while the link is full, up to a limit', () => {
  const pair = new Pair();
  pair.isLinkFull = true;
  const large = write(0, 2 * 1_048_576);
  const count = relaySenderLimits.bytesMax / (2 * 1_048_576);
  const caller = pair.caller();
  for (let i = 0; i <= count; i++) pair.follower.tryRelay(caller, { ...large, requestId: i });
  expect(pair.responses).toMatchObject([{ requestId: count, code: 'OVERLOADED', outcome: 'none' }]);
  pair.follower.onLinkLost('l');
  for (const bytes of [1, 2, 3]) pair.send(write(bytes, bytes));
  expect(pair.served).toEqual([]);
  pair.isLinkFull = false;
  pair.world.run(10);
  expect(pair.served.map(({ frame }) => frame.kind === 'write' && frame.command.length)).toEqual([1, 2, 3]);
});

test('a member may relay only requests', () => {
  const { leader } = new Pair();
  const caller = { callerId: 1, principal: 'ada', tokenId: undefined, address: undefined };
  const batch = { kind: 'relayRequests', ...caller, supportsSlots: true, supportsHealth: true } as const;
  for (const message of [encodeClientFrames([{ kind: 'relay', requestId: 1 }]), Uint8Array.of(0xc1)])
    expect(() => leader.receive('f', { ...batch, message })).toThrow(expect.objectContaining({ code: 'PROTOCOL' }));
});

test('a backlog stays in the relay, where renewals and quiet callers pass it, and other callers take turns', () => {
  const pair = new Pair();
  const bulk = pair.caller();
  for (let id = 1; id <= 10; id++) pair.send(write(id, 1_048_576), bulk);
  const renewal = encodeCommand(command({ kind: 'keepLeases', leaseIds: [1] }, 2));
  pair.send({ kind: 'write', requestId: 11, timeoutMs: 1_000, command: renewal }, bulk);
  pair.send(write(12, 70_000));
  pair.send(write(13, 7));
  const sizes = () => pair.served.map(({ frame }) => frame.kind === 'write' && frame.command.length);
  expect(sizes()).toEqual([1_048_576, renewal.length, 7]);
  pair.respond(0, 1);
  expect(pair.served[3]?.frame).toMatchObject({ command: { length: 70_000 }, timeoutMs: 989 });
  pair.follower.onLinkLost('l');
  const unknown = pair.responses.filter((response) => response.kind === 'error' && response.outcome === 'unknown');
  expect([unknown.length, pair.responses.length]).toEqual([pair.served.length - 1, 13]);
});

test('the cluster time arrives over a link that takes seconds', () => {
  const pair = new Pair();
  const times: (number | undefined)[] = [];
  pair.isLinkFull = true;
  pair.follower.fetchClusterTime(pair.caller(), (timeMs) => times.push(timeMs));
  pair.world.run(4_000);
  pair.isLinkFull = false;
  pair.world.run(10);
  expect(times).toEqual([900]);
});
