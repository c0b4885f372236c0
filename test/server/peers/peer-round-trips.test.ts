// The measurement of the round trip between two members.

import { expect, test } from 'vitest';
import {
  buildAcceptorProof,
  buildHandshakeContext,
  buildHello,
  buildProof,
} from '../../../src/server/peers/local-identity.js';
import { pingIntervalMs, pingTimeoutMs } from '../../../src/server/peers/round-trip-meter.js';
import type { PeerFrame } from '../../../src/wire/peers/frames.js';
import { Bench, memberSide, nonceOf } from './peers-world.js';

const outboundLink = 1;
const inboundLink = 2;

/** Connects n1 and n2 in both directions. The last step of the outbound handshake takes 70 ms. */
function connect(): Bench {
  const bench = new Bench();
  const side = memberSide('n2');
  bench.peers.onLinkDialed(outboundLink, 'n2');
  const acceptor = buildHello(side, 'n1', nonceOf(101));
  const handshake = buildHandshakeContext(side, bench.hello(outboundLink), acceptor);
  bench.time.nowMs += 500;
  bench.receive(outboundLink, { ...acceptor, proof: buildAcceptorProof(side, handshake) });
  expect(bench.peers.roundTripMs('n2')).toBeUndefined();
  bench.time.nowMs += 70;
  bench.receive(outboundLink, buildProof(side, 'acceptor', handshake));
  bench.accept(inboundLink);
  bench.take(outboundLink);
  return bench;
}

function pingsAfter(bench: Bench, waitMs: number): PeerFrame[] {
  bench.time.nowMs += waitMs;
  bench.peers.sendPings();
  bench.peers.flush();
  return bench.take(outboundLink);
}

function respond(bench: Bench, [ping]: PeerFrame[], afterMs: number): void {
  if (ping?.kind !== 'ping') expect.unreachable();
  bench.time.nowMs += afterMs;
  bench.receive(inboundLink, { ...ping, isResponse: true });
}

test('the round trip is the median of the last five pings, and is forgotten with the link', () => {
  const bench = connect();
  const results = [30, 900, 32, 800, 31, 80, 80].map((tookMs) => {
    respond(bench, pingsAfter(bench, pingIntervalMs), tookMs);
    return bench.peers.roundTripMs('n2');
  });
  expect(results).toEqual([30, 30, 32, 32, 32, 80, 80]);
  bench.peers.onLinkClosed(outboundLink);
  expect(bench.peers.roundTripMs('n2')).toBeUndefined();
});

test('a ping without a response is replaced, and late or repeated responses are ignored', () => {
  const bench = connect();
  const lost = pingsAfter(bench, 0);
  expect(pingsAfter(bench, pingTimeoutMs - 1)).toEqual([]);
  const next = pingsAfter(bench, 1);
  respond(bench, lost, 5);
  respond(bench, next, 35);
  respond(bench, next, 100);
  respond(bench, next, 100);
  expect(bench.peers.roundTripMs('n2')).toBe(40);
  expect(pingsAfter(bench, 0)).toEqual([]);
});

test('a member responds to a ping', () => {
  const bench = connect();
  bench.receive(inboundLink, { kind: 'ping', pingId: 7, isResponse: false });
  bench.peers.flush();
  expect(bench.take(outboundLink)).toEqual([{ kind: 'ping', pingId: 7, isResponse: true }]);
});

test('until a ping has returned, the round trip is that of the handshake', () => {
  expect(connect().peers.roundTripMs('n2')).toBe(70);
});
