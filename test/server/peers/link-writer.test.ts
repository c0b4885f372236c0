// How appends, relayed frames and small messages share a slow link between members.

import { expect, test } from 'vitest';
import type { Message } from '../../../src/raft/messages.js';
import { pausedAppendBytesMax, unsentAppendBytesMax } from '../../../src/server/peers/link-writer.js';
import { Bench } from './peers-world.js';

const link = 1;
const header = { from: 'n1', to: 'n2', term: 5, leaderCommit: 0 };
const payload = new Uint8Array(unsentAppendBytesMax);

function append(index: number): Message {
  const entries = [{ index, term: 5, kind: 'command', payload } as const];
  return { kind: 'appendEntries', ...header, prevLogIndex: index - 1, prevLogTerm: 5, entries };
}

/** A link that sends nothing until `drain` is called. */
class SlowLink extends Bench {
  constructor() {
    super();
    this.dial(link);
    this.accept(2);
    this.take(link);
    this.buffersSentBytes = true;
  }

  send(...messages: Message[]): void {
    for (const message of messages) this.peers.send(message);
    this.peers.flush();
  }

  relay(): boolean {
    return this.peers.sendRelay('n2', { kind: 'relayResponses', message: payload }, payload.length);
  }

  /** Returns what the socket held: the indexes of appends, and the kinds of other frames. */
  drain(): (string | number)[] {
    const frames = this.take(link).map((frame) => (frame.kind === 'raft' ? frame.message : frame));
    this.bufferedBytes = 0;
    this.time.run(10);
    return frames.map((frame) => (frame.kind === 'appendEntries' ? frame.prevLogIndex + 1 : frame.kind));
  }
}

test('relayed frames and heartbeats overtake paused appends, which follow in order', () => {
  const slow = new SlowLink();
  slow.send(append(11), append(12));
  expect(slow.relay()).toBe(true);
  slow.send(append(13), { kind: 'heartbeat', ...header, round: 1 });
  expect(slow.drain()).toEqual([11, 'relayResponses', 'heartbeat']);
  expect([slow.drain(), slow.drain(), slow.drain()]).toEqual([[12], [13], []]);
});

test('relayed frames have their own limit, and do not pause appends', () => {
  const slow = new SlowLink();
  expect([slow.relay(), slow.relay()]).toEqual([true, false]);
  slow.send(append(11));
  expect(slow.drain()).toEqual(['relayResponses', 11]);
  expect(slow.relay()).toBe(true);
});

test('appends do not pause on a link that keeps up', () => {
  const fast = new SlowLink();
  fast.buffersSentBytes = false;
  fast.send(append(11), append(12), append(13));
  expect(fast.drain()).toEqual([11, 12, 13]);
});

test('paused appends are bounded, and are dropped with their link', () => {
  const slow = new SlowLink();
  for (let index = 11; index < 60; index++) slow.send(append(index));
  const pausedBytes = slow.peers.stats.waitingBytes - slow.bufferedBytes;
  expect(pausedBytes).toBeGreaterThan(pausedAppendBytesMax / 2);
  expect(pausedBytes).toBeLessThanOrEqual(pausedAppendBytesMax);
  slow.peers.onLinkClosed(link);
  expect([slow.drain(), slow.drain()]).toEqual([[11], []]);
});
