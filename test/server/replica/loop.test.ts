// The Raft loop: which messages are delayed or dropped, and how late timers are handled.

import { expect, test } from 'vitest';
import type { DoneCallback } from '../../../src/base/env.js';
import { defaultRaftConfig } from '../../../src/raft/config.js';
import type { Message } from '../../../src/raft/messages.js';
import { Raft } from '../../../src/raft/raft.js';
import { RaftLoop, type RaftOutputHandler } from '../../../src/server/replica/loop.js';
import type { Wal } from '../../../src/storage/wal/wal.js';
import { VirtualTime } from '../../fake-time.js';

/** Member n2 of three in term 1. The test decides when a WAL write is durable. */
class Follower {
  readonly time = new VirtualTime();
  readonly sent: Message[] = [];
  readonly units: (() => void)[] = [];
  readonly raft: Raft;
  readonly loop: RaftLoop;

  constructor() {
    const hardState = { currentTerm: 1, votedFor: undefined, commitIndex: 0 };
    const log = { baseIndex: 0, baseTerm: 0, lastIndex: 0, termRuns: [], recentEntries: [] };
    this.raft = new Raft({
      nodeId: 'n2',
      config: defaultRaftConfig,
      configuration: { voters: ['n1', 'n2', 'n3'], learners: [] },
      recoveredState: { hardState, log },
      appliedIndex: 0,
      seed: 1,
      nowMs: 0,
    });
    const ignore = (): void => undefined;
    const wal = {
      recordCommitIndex: ignore,
      append: (_unit: unknown, done: DoneCallback) => void this.units.push(() => done(undefined)),
    };
    this.loop = new RaftLoop({
      raft: this.raft,
      wal: wal as unknown as Wal,
      ...this.time,
      outputHandler: new Proxy({}, { get: () => ignore }) as RaftOutputHandler,
      peers: { send: (message) => void this.sent.push(message) },
      timerLateThresholdMs: 50,
    });
  }

  receive(from: string, term: number, message: object): void {
    this.loop.step({ kind: 'message', message: { from, to: 'n2', term, ...message } as Message });
  }

  kindsSent(): string[] {
    return this.sent.splice(0).map(({ kind, term }) => `${kind} ${term}`);
  }
}

const heartbeat = { kind: 'heartbeat', leaderCommit: 0, round: 1 };
const entry = { index: 1, term: 1, kind: 'noop', payload: new Uint8Array() };
const append = { kind: 'appendEntries', prevLogIndex: 0, prevLogTerm: 0, entries: [entry], leaderCommit: 0 };

test('an acknowledgement waits for the disk', () => {
  const follower = new Follower();
  follower.receive('n1', 1, append);
  expect(follower.kindsSent()).toEqual([]);
  follower.units.shift()?.();
  expect(follower.kindsSent()).toEqual(['appendEntriesResult 1']);
});

test('a WAL write that completes out of order stops the node before it acknowledges', () => {
  const follower = new Follower();
  follower.receive('n1', 1, append);
  follower.receive('n1', 1, { ...append, prevLogIndex: 1, prevLogTerm: 1, entries: [{ ...entry, index: 2 }] });
  expect(follower.units).toHaveLength(2);
  expect(follower.units[1]).toThrow('WAL writes must complete once each, in order');
  expect(follower.kindsSent()).toEqual([]);
});

test('an acknowledgement is dropped if its term ends before the write is durable', () => {
  const follower = new Follower();
  follower.receive('n1', 1, append);
  follower.receive('n3', 2, heartbeat);
  follower.sent.length = 0;
  for (const done of follower.units.splice(0)) done();
  expect(follower.kindsSent().filter((sent) => sent.endsWith(' 1'))).toEqual([]);
});

test('after a stall, no election starts before pending input is processed', () => {
  const [deaf, receiving] = [new Follower(), new Follower()];
  for (const { time } of [deaf, receiving]) time.nowMs = 60_000;
  // Node fires timers before it reads sockets.
  receiving.time.timers.defer(() => receiving.receive('n1', 1, heartbeat));
  for (const { time } of [deaf, receiving]) time.run(1);
  expect(deaf.kindsSent()).toContain('preVote 2');
  expect(receiving.kindsSent()).toEqual(['heartbeatResult 1']);
});
