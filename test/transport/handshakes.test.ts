// The order of TLS handshakes under overload.

import type { Socket } from 'node:net';
import { afterEach, expect, test, vi } from 'vitest';
import { HandshakeQueue } from '../../src/transport/handshakes.js';

afterEach(() => vi.unstubAllGlobals().useRealTimers());

/** A silent connection never finishes its handshake, and counts until it closes. */
function flood(): { begun: Socket[]; handshakes: HandshakeQueue; from: (address: string) => Socket } {
  vi.useFakeTimers();
  const begun: Socket[] = [];
  const handshakes = new HandshakeQueue({
    startHandshake: (socket) => void begun.push(socket),
    concurrentHandshakesMax: 32,
    isFromMember: ({ remoteAddress }) => remoteAddress === '10.0.0.9',
  });
  return { begun, handshakes, from: (remoteAddress) => ({ remoteAddress }) as Socket };
}

test('a flood from one address does not starve other addresses', () => {
  const { begun, handshakes, from } = flood();
  const silent: Socket[] = [];
  const come = (): void => {
    const socket = from('10.0.0.1');
    silent.push(socket);
    handshakes.accept(socket);
  };
  for (let i = 0; i < 100; i++) come();
  const [guest, member] = [from('10.0.0.2'), from('10.0.0.9')];
  handshakes.accept(guest);
  come();
  handshakes.accept(member);
  // Two flood connections arrive per handshake.
  for (let i = 0; i < 100; i++) {
    come();
    come();
    vi.advanceTimersByTime(3);
  }
  expect(begun.indexOf(member)).toBe(1);
  expect(begun.indexOf(guest)).toBe(2);
  // Within one address, the newest goes first.
  expect(silent.indexOf(begun[3] as Socket)).toBeGreaterThan(100);
  for (const socket of silent) handshakes.onHandshakeEnded(socket);
  const [early, late] = [from('10.0.0.1'), from('10.0.0.1')];
  for (const socket of [early, late]) handshakes.accept(socket);
  vi.advanceTimersByTime(200);
  expect(begun.slice(-2)).toContain(early);
});

test('a flood from the address of a member does not starve others', () => {
  const { begun, handshakes, from } = flood();
  for (let i = 0; i < 100; i++) handshakes.accept(from('10.0.0.9'));
  const guests = [from('10.0.0.2'), from('10.0.0.3')];
  for (const guest of guests) handshakes.accept(guest);
  vi.advanceTimersByTime(12);
  expect(begun.map((socket) => guests.includes(socket))).toEqual([false, true, false, true, false]);
});

test('new connections are accepted before the next handshake, but cannot delay it forever', () => {
  const { begun, handshakes, from } = flood();
  const all: Socket[] = [];
  const due: (() => void)[] = [];
  vi.stubGlobal('setImmediate', (run: () => void) => due.push(run));
  // One per event-loop tick, as Node accepts them.
  while (begun.length < 2 && all.length < 100) {
    const socket = from('10.0.0.1');
    all.push(socket);
    handshakes.onConnectionAccepted();
    handshakes.accept(socket);
    for (const run of due.splice(0)) run();
    vi.advanceTimersByTime(3);
  }
  expect(all.length).toBeGreaterThan(5);
  expect(begun[1]).toBe(all.at(-1));
});

test('after a long tick, the handshakes that it has delayed start together', () => {
  const { begun, handshakes, from } = flood();
  for (let i = 0; i < 100; i++) handshakes.accept(from('10.0.0.1'));
  const now = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 41);
  vi.advanceTimersByTime(3);
  now.mockRestore();
  expect(begun).toHaveLength(11);
});

test('in a reconnect storm, handshakes wait only for the old accept queue, and a new member goes first', () => {
  const { begun, handshakes, from } = flood();
  const due: (() => void)[] = [];
  vi.stubGlobal('setImmediate', (run: () => void) => due.push(run));
  handshakes.setStorm(true);
  const member = from('10.0.0.2');
  handshakes.accept(from('10.0.1.0'));
  handshakes.accept(member, true);
  for (let i = 1; i < 100; i++) handshakes.accept(from(`10.0.1.${i}`));
  handshakes.onConnectionAccepted();
  vi.advanceTimersByTime(3);
  expect(begun).toHaveLength(1);
  for (let i = 0; i < 4_096; i++) handshakes.onConnectionAccepted();
  for (const run of due.splice(0)) run();
  expect([begun.length, begun.indexOf(member)]).toEqual([9, 1]);
});
