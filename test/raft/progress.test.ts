// A leader's progress for one follower: the three modes, the in-flight limits, and convergence despite lost,
// duplicated and reordered messages.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { OutstandingBatches } from '../../src/raft/byte-window.js';
import { Progress } from '../../src/raft/progress.js';

const limits = { inFlightBytesMax: 30, inFlightMessagesMax: 3 };

type Event =
  | { kind: 'send'; bytes: number }
  | { kind: 'answer'; position: number; keep: boolean }
  | { kind: 'lose'; position: number }
  | { kind: 'heartbeat' }
  | { kind: 'linkDown' }
  | { kind: 'linkUp' }
  | { kind: 'truncate'; index: number }
  | { kind: 'snapshotEnds'; installed: boolean }
  | { kind: 'logLost'; matches: number };

const event: fc.Arbitrary<Event> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ kind: fc.constant('send' as const), bytes: fc.nat(40) }) },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('answer' as const), position: fc.nat(20), keep: fc.boolean() }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('lose' as const), position: fc.nat(20) }) },
  { weight: 1, arbitrary: fc.constantFrom({ kind: 'heartbeat' as const }, { kind: 'linkDown' as const }) },
  { weight: 1, arbitrary: fc.constant({ kind: 'linkUp' as const }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('truncate' as const), index: fc.nat(40) }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('snapshotEnds' as const), installed: fc.boolean() }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('logLost' as const), matches: fc.nat(8) }) },
);

/** A follower whose log agrees with the leader's through `matches`; every message is one entry of `bytes`. */
class Exchange {
  readonly progress: Progress;
  readonly log: { baseIndex: number; lastIndex: number };
  private matches: number;
  private network: { prev: number; last: number }[] = [];
  private matchBefore = 0;

  constructor(lastIndex: number, matches: number) {
    this.log = { baseIndex: 0, lastIndex };
    this.progress = new Progress('n2', this.log, 0);
    this.matches = Math.min(matches, lastIndex);
  }

  run(step: Event): void {
    const { progress } = this;
    const wasSnapshot = progress.mode === 'snapshot';
    this.act(step);
    const isResponse = wasSnapshot || step.kind === 'answer';
    holds(progress.mode !== 'snapshot' || isResponse, 'a snapshot only for its own answer');
    this.check();
  }

  private act(step: Event): void {
    const { progress } = this;
    if (step.kind === 'send') this.send(step.bytes);
    else if (step.kind === 'answer') this.response(step.position, step.keep);
    else if (step.kind === 'lose') this.network.splice(step.position % (this.network.length || 1), 1);
    else if (step.kind === 'linkDown') progress.pause();
    else if (step.kind === 'linkUp') progress.becomeProbe();
    else if (step.kind === 'truncate') this.truncate(step.index);
    else if (step.kind === 'snapshotEnds') this.snapshotEnds(step.installed);
    else if (step.kind === 'logLost') this.logLost(step.matches);
    else if (progress.mode === 'probe') progress.resumeProbe();
  }

  private truncate(index: number): void {
    this.log.baseIndex = Math.max(this.log.baseIndex, Math.min(index, this.log.lastIndex));
    this.progress.onLogTruncated();
  }

  private snapshotEnds(installed: boolean): void {
    const wasSnapshot = this.progress.mode === 'snapshot';
    if (installed && wasSnapshot) this.matches = Math.max(this.matches, this.log.baseIndex);
    const { mode, nextIndex } = this.progress;
    this.progress.onSnapshotEnded(installed);
    if (!wasSnapshot) expect([this.progress.mode, this.progress.nextIndex]).toEqual([mode, nextIndex]);
    else expect(this.progress.canSend(1, limits), 'asks at once, or when heard').toBe(installed);
  }

  private logLost(matches: number): void {
    this.matches = Math.min(this.matches, matches);
    this.matchBefore = 0;
    this.network = [];
    this.progress.reset();
    expect(this.progress.matchIndex).toBe(0);
  }

  /**
   * Stops losing messages and runs until the follower has `lastIndex`, with occasional heartbeat responses.
   */
  settle(lastIndex: number): void {
    for (let round = 0; round < 2_000 && this.progress.matchIndex < lastIndex; round++) {
      if (this.progress.mode === 'snapshot') this.snapshotEnds(true);
      else if (this.network.length > 0) this.response(0, false);
      else if (this.progress.mode === 'probe') this.progress.resumeProbe();
      else if (this.progress.hasUnacknowledged) {
        this.network.push({ prev: this.progress.nextIndex - 1, last: this.progress.nextIndex - 1 });
      }
      if (this.progress.nextIndex <= lastIndex) this.send(1);
      this.check();
    }
  }

  private send(bytes: number): void {
    const { progress } = this;
    if (!progress.canSend(bytes, limits)) return;
    const index = progress.nextIndex;
    this.log.lastIndex = Math.max(this.log.lastIndex, index);
    this.network.push({ prev: index - 1, last: index });
    progress.onEntriesSent(index, bytes);
  }

  private response(position: number, keep: boolean): void {
    const at = position % (this.network.length || 1);
    const message = this.network[at];
    if (message === undefined) return;
    if (!keep) this.network.splice(at, 1);
    if (message.prev > this.matches) {
      this.progress.onRejected(message.prev, this.matches);
      return;
    }
    this.matches = Math.max(this.matches, message.last);
    this.progress.onAcknowledged(message.last);
  }

  private check(): void {
    const { matchIndex, nextIndex, inFlight, mode } = this.progress;
    holds(matchIndex >= this.matchBefore, 'matchIndex must not decrease');
    holds(matchIndex <= this.matches, 'the peer has what it is believed to have');
    holds(nextIndex > matchIndex, 'what was acknowledged is not sent again');
    holds(inFlight.count <= limits.inFlightMessagesMax, 'messages in flight');
    holds(inFlight.count <= 1 || inFlight.bytes <= limits.inFlightBytesMax, 'bytes in flight');
    holds(mode === 'replicate' || inFlight.count === 0, 'nothing is sent ahead without agreement');
    holds(nextIndex > this.log.baseIndex === (mode !== 'snapshot'), 'what is to be sent is in the log');
    holds(mode !== 'snapshot' || !this.progress.canSend(1, limits), 'nothing is sent before the snapshot');
    this.matchBefore = matchIndex;
  }
}

/** Called very often: an `expect` each time would be most of the test. */
function holds(condition: boolean, rule: string): void {
  if (!condition) expect.fail(rule);
}

describe('progress', () => {
  it('never overestimates the follower, respects its limits, and eventually catches up', async () => {
    await fc.assert(
      fc.property(fc.nat(8), fc.nat(8), fc.array(event, { maxLength: 80 }), (last, matches, events) => {
        const exchange = new Exchange(last, matches);
        for (const step of events) exchange.run(step);
        const goal = last + 100;
        exchange.settle(goal);
        expect(exchange.progress.matchIndex).toBe(goal);
      }),
      { numRuns: 500 },
    );
  });

  it('sends one message while probing, and more when the logs are known to agree', () => {
    const progress = new Progress('n2', { baseIndex: 0, lastIndex: 4 }, 0);
    expect(progress.canSend(1, limits)).toBe(true);
    progress.onEntriesSent(5, 1);
    expect(progress.canSend(1, limits)).toBe(false);
    progress.onAcknowledged(5);
    expect(progress.mode).toBe('replicate');
    progress.onEntriesSent(6, 10);
    progress.onEntriesSent(7, 10);
    expect(progress.canSend(11, limits), 'bytes in flight').toBe(false);
    progress.onEntriesSent(8, 10);
    expect(progress.canSend(0, limits), 'messages in flight').toBe(false);
    progress.onAcknowledged(7);
    expect(progress.inFlight.count).toBe(1);
    expect(progress.canSend(20, limits)).toBe(true);
  });

  it('sends one entry larger than the window when nothing is in flight', () => {
    const progress = new Progress('n2', { baseIndex: 0, lastIndex: 0 }, 0);
    progress.onAcknowledged(0);
    expect(progress.canSend(1_000, limits)).toBe(true);
  });

  it('ignores a stale rejection', () => {
    const progress = new Progress('n2', { baseIndex: 0, lastIndex: 9 }, 0);
    expect(progress.onRejected(5, 4), 'another probe').toBe(false);
    expect(progress.onRejected(9, 6)).toBe(true);
    expect(progress.nextIndex).toBe(7);
    progress.onAcknowledged(8);
    expect(progress.onRejected(8, 2), 'acknowledged').toBe(false);
    expect(progress.mode).toBe('replicate');
    progress.onEntriesSent(9, 1);
    expect(progress.onRejected(9, 2)).toBe(true);
    expect(progress.nextIndex, 'never to or below what it acknowledged').toBe(9);
  });
});

describe('progress of a peer that needs a snapshot', () => {
  function needing(log = { baseIndex: 5, lastIndex: 9 }): Progress {
    const progress = new Progress('n2', log, 0);
    expect(progress.onRejected(9, 3)).toBe(true);
    expect([progress.mode, progress.nextIndex]).toEqual(['snapshot', 4]);
    return progress;
  }

  it('starts with its rejection, even if the needed entry is the base itself', () => {
    needing();
    const progress = new Progress('n2', { baseIndex: 5, lastIndex: 9 }, 0);
    expect(progress.onRejected(9, 5)).toBe(true);
    expect([progress.mode, progress.nextIndex], 'the entry after the base is there').toEqual(['probe', 6]);
    expect(progress.onRejected(5, 4)).toBe(true);
    expect([progress.mode, progress.nextIndex]).toEqual(['snapshot', 5]);
  });

  it('is not changed by late rejections, heartbeats or low acknowledgements', () => {
    const progress = needing();
    expect(progress.onRejected(9, 2)).toBe(false);
    expect(progress.onRejected(8, 7)).toBe(false);
    progress.resumeProbe();
    progress.pause();
    expect(progress.onAcknowledged(4)).toBe(true);
    expect([progress.mode, progress.matchIndex, progress.nextIndex]).toEqual(['snapshot', 4, 5]);
    expect([progress.canSend(1, limits), progress.hasUnacknowledged]).toEqual([false, false]);
    expect(() => progress.onEntriesSent(6, 1)).toThrow(/needs a snapshot first/);
  });

  it('resumes replication once the peer acknowledges the base', () => {
    const progress = needing();
    progress.onAcknowledged(5);
    expect([progress.mode, progress.nextIndex]).toEqual(['replicate', 6]);
  });

  it('probes at the end of the log after the transfer, immediately or at the next response', () => {
    for (const installed of [true, false]) {
      const log = { baseIndex: 5, lastIndex: 9 };
      const progress = needing(log);
      log.lastIndex = 12;
      progress.onSnapshotEnded(installed);
      expect([progress.mode, progress.nextIndex]).toEqual(['probe', 13]);
      expect(progress.canSend(1, limits)).toBe(installed);
      progress.resumeProbe();
      expect(progress.canSend(1, limits)).toBe(true);
    }
  });
});

describe('byte window', () => {
  it('sums the outstanding batches across any releases', async () => {
    const steps = fc.array(fc.record({ bytes: fc.nat(9), release: fc.nat(300) }), { maxLength: 300 });
    await fc.assert(
      fc.property(steps, (pieces) => {
        const window = new OutstandingBatches();
        let twin: { lastIndex: number; bytes: number }[] = [];
        for (const [position, { bytes, release }] of pieces.entries()) {
          window.push(position, bytes);
          twin.push({ lastIndex: position, bytes });
          if (release > position) continue;
          window.releaseThrough(release);
          twin = twin.filter(({ lastIndex }) => lastIndex > release);
          expect(window.count).toBe(twin.length);
          expect(window.bytes).toBe(twin.reduce((sum, piece) => sum + piece.bytes, 0));
        }
      }),
    );
  });
});
