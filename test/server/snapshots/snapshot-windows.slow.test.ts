// Flow control and congestion control of snapshot transfers, over links with a round trip and a bandwidth, in
// virtual time. A transfer fills the link, stays within the receiver's memory, and lets heartbeats through.

import { describe, expect, test } from 'vitest';
import { kibibyte, mebibyte } from '../../../src/base/settings.js';
import { CongestionWindow } from '../../../src/server/snapshots/congestion-window.js';
import { ReceiveWindow } from '../../../src/server/snapshots/receive-window.js';
import { dump, World, type Machine } from './snapshot-world.js';

const heartbeatIntervalMs = 100;
const electionTimeoutMs = 1_000;

interface Link {
  readonly roundTripMs: number;
  readonly bytesPerMs?: number;
  readonly windowBytes?: number;
}

/** A transfer of about `bytes` with the default chunk size. */
class Transfer {
  readonly world = new World();
  readonly source: Machine;
  readonly target: Machine;
  /** The longest time between the arrivals of two heartbeats. */
  heartbeatGapMsMax = 0;

  constructor(bytes: number, { roundTripMs, bytesPerMs = Infinity, windowBytes = 16 * mebibyte }: Link) {
    Object.assign(this.world, { latencyMs: roundTripMs / 2, bytesPerMs, windowBytes, chunkBytesMax: 200 * kibibyte });
    this.source = this.world.machine('n1');
    // About four of five writes are puts.
    for (let written = 0; written < bytes; written += 31 * 8_192) this.source.write(40, 8_192);
    this.target = this.world.machine('n2');
  }

  /** Returns the duration. */
  run(): number {
    const { world, source } = this;
    this.sendHeartbeat(world.latencyMs);
    source.sender.start('n2');
    world.time.run(120_000, () => source.ended.length > 0);
    expect(source.ended).toEqual([{ peer: 'n2', installed: true }]);
    expect(world.violations).toEqual([]);
    return world.time.nowMs;
  }

  private sendHeartbeat(lastArrivalMs: number): void {
    const { time, latencyMs } = this.world;
    const arrivalMs = time.nowMs + this.world.queueDelayMs('n1', 'n2') + latencyMs;
    this.heartbeatGapMsMax = Math.max(this.heartbeatGapMsMax, arrivalMs - lastArrivalMs);
    time.after(heartbeatIntervalMs, () => this.sendHeartbeat(arrivalMs));
  }
}

test('a distant receiver costs a few round trips, not one for every two chunks', () => {
  const transfer = new Transfer(12 * mebibyte, { roundTripMs: 150 });
  expect(transfer.run() / 150).toBeLessThan(9);
  expect(transfer.source.sender.bytesSent).toBeGreaterThan(12 * mebibyte);
});

test('a receiver that announces no window gets two full chunks at a time', () => {
  const transfer = new Transfer(2 * mebibyte, { roundTripMs: 150 });
  const unacknowledgedCounts: number[] = [];
  const recordCounts: number[] = [];
  let acknowledged = 0;
  const { source, world } = transfer;
  const receive = source.receive.bind(source);
  source.receive = (from, frame) => {
    if (frame.kind === 'snapshotResult') acknowledged = frame.sequence;
    receive(from, frame.kind === 'snapshotCursor' ? { ...frame, windowBytes: undefined } : frame);
  };
  world.tamper = (frame) => {
    if (frame.kind !== 'snapshotChunk') return frame;
    unacknowledgedCounts.push(frame.sequence - acknowledged);
    recordCounts.push(frame.records.length);
    return frame;
  };
  transfer.run();
  expect(Math.max(...unacknowledgedCounts)).toBe(2);
  expect(recordCounts[0]).toBeGreaterThan(20);
});

test('the sender stays within a small window', () => {
  const transfer = new Transfer(6 * mebibyte, { roundTripMs: 20, windowBytes: mebibyte });
  transfer.run();
  expect(transfer.world.bytesInFlightMax).toBeGreaterThan(0.6 * mebibyte);
  expect(transfer.world.bytesInFlightMax).toBeLessThanOrEqual(mebibyte);
});

describe('on a link of limited bandwidth', () => {
  test.each([
    { megabits: 1, roundTripMs: 150, bytes: mebibyte },
    { megabits: 8, roundTripMs: 2, bytes: 4 * mebibyte },
    { megabits: 8, roundTripMs: 150, bytes: 6 * mebibyte },
    { megabits: 16, roundTripMs: 300, bytes: 8 * mebibyte },
  ])('heartbeats get through at $megabits Mbit/s and $roundTripMs ms', ({ megabits, roundTripMs, bytes }) => {
    const bytesPerMs = 125 * megabits;
    const transfer = new Transfer(bytes, { roundTripMs, bytesPerMs });
    const tookMs = transfer.run();
    expect(transfer.heartbeatGapMsMax).toBeLessThan(0.7 * electionTimeoutMs);
    expect(tookMs).toBeLessThan((1.02 * transfer.source.sender.bytesSent) / bytesPerMs + 7 * roundTripMs);
  });

  test('a transfer finishes close to the source while writes take a third of the bandwidth', () => {
    const transfer = new Transfer(2 * mebibyte, { roundTripMs: 150, bytesPerMs: 1_000 });
    const { world, source, target } = transfer;
    const write = (): void => {
      source.write(1, 8_192);
      world.time.after(20, write);
    };
    write();
    expect(transfer.run()).toBeLessThan(5_000);
    const index = target.staged[0]?.index ?? 0;
    expect(source.views).toBeGreaterThan(1);
    expect(source.stateMachine.appliedIndex - index).toBeLessThan(50);
    expect(dump(target.stores.contents.get(target.stagingName) ?? [])).toEqual(dump(world.states.get(index) ?? []));
    expect(transfer.heartbeatGapMsMax).toBeLessThan(0.7 * electionTimeoutMs);
  });
});

describe('the congestion window', () => {
  /** Fills the window, acknowledges everything `tookMs` later, and returns the KiB that were sent. */
  function createRounds(): (tookMs: number) => number {
    const window = new CongestionWindow({ roundTripMs: 10, queueDelayMsMax: 250, chunkBytesMax: 16 * kibibyte });
    let nowMs = 0;
    return (tookMs) => {
      let count = 0;
      for (; window.isOpen; count++) window.onSent(window.chunkBytes, nowMs);
      nowMs += tookMs;
      for (let i = 0; i < count; i++) window.onAcknowledged(nowMs);
      return count * 16;
    };
  }

  test('grows at most fourfold in a round trip', () => {
    expect([10, 10, 10].map(createRounds())).toEqual([64, 256, 1_024]);
  });

  test('halves in each slow round trip, down to two chunks, and recovers', () => {
    const kibibytes = [10, 2_000, 2_000, 2_000, 2_000, 2_000, 10, 10].map(createRounds());
    expect(kibibytes).toEqual([64, 256, 128, 64, 32, 32, 32, 128]);
  });
});

test('the receive window counts the memory of small records, and of empty chunks', () => {
  const chunksThatFit = (recordCount: number): number => {
    const records = Array.from({ length: recordCount }, () => ({ key: 'k', value: new Uint8Array(1) }));
    const window = new ReceiveWindow(13_000);
    let count = 0;
    for (; window.fits(records) && count < 1_000; count++) window.add(records);
    return count;
  };
  expect([0, 10, 1_000].map(chunksThatFit)).toEqual([101, 10, 2]);
});
