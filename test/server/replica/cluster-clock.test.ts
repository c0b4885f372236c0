import { describe, expect, test } from 'vitest';
import { ClusterClock } from '../../../src/server/replica/cluster-clock.js';

class ManualClock {
  now = 1_000;
  wall = 5_000;
  nowMs(): number {
    return this.now;
  }
  wallMs(): number {
    return this.wall;
  }
}

const beginning = { clusterTimeMs: 0, wallTimeMs: 0 };

describe('cluster time', () => {
  test('stands still on a follower', () => {
    const clock = new ManualClock();
    const cluster = new ClusterClock(clock, 150, { clusterTimeMs: 40, wallTimeMs: 0 });
    clock.now += 10_000;
    cluster.advance();
    expect(cluster.timeMs).toBe(40);
  });

  test('a leader continues from the largest timestamp in its log', () => {
    const clock = new ManualClock();
    const cluster = new ClusterClock(clock, 150, beginning);
    cluster.recordAppended(1, { clusterTimeMs: 700, wallTimeMs: 0 });
    cluster.recordAppended(2, { clusterTimeMs: 300, wallTimeMs: 0 });
    cluster.startLeading();
    clock.now += 100;
    expect(cluster.nextEntryTimes().clusterTimeMs).toBe(800);
  });

  // A leader whose log had an earlier time has renewed leases since. They must not expire early.
  test('a timestamp that was truncated from the log does not count', () => {
    const clock = new ManualClock();
    const cluster = new ClusterClock(clock, 150, beginning);
    cluster.recordAppended(1, { clusterTimeMs: 700, wallTimeMs: 0 });
    cluster.recordAppended(2, { clusterTimeMs: 900, wallTimeMs: 0 });
    cluster.recordAppended(3, { clusterTimeMs: 5_000, wallTimeMs: 0 });
    cluster.commitThrough(1);
    cluster.truncateFrom(2);
    cluster.startLeading();
    expect(cluster.nextEntryTimes().clusterTimeMs).toBe(700);
    cluster.truncateFrom(1);
    expect(cluster.msSinceLoggedTimestamp).toBe(0);
  });

  test('a new leader adds only the time it heard its predecessor after the newest timestamp', () => {
    const clock = new ManualClock();
    const cluster = new ClusterClock(clock, 150, beginning);
    const receive = (afterMs: number): void => cluster.advance((clock.now += afterMs));
    receive(100);
    clock.now += 60;
    cluster.recordAppended(1, { clusterTimeMs: 700, wallTimeMs: 0 });
    receive(40);
    receive(100);
    const lastContactMs = clock.now;
    clock.now += 5_000;
    cluster.advance(lastContactMs);
    expect(cluster.timeMs).toBe(700);
    cluster.startLeading();
    expect(cluster.nextEntryTimes().clusterTimeMs).toBe(840);
  });

  test('a re-elected leader keeps its unlogged time, but not the time between its terms', () => {
    const clock = new ManualClock();
    const cluster = new ClusterClock(clock, 150, beginning);
    cluster.startLeading();
    clock.now += 100;
    cluster.advance();
    expect(cluster.msSinceLoggedTimestamp).toBe(100);
    cluster.stopLeading();
    clock.now += 100;
    cluster.advance();
    cluster.startLeading();
    expect(cluster.timeMs).toBe(100);
  });

  test('a leader that is deposed by an entry adds nothing from before it', () => {
    const clock = new ManualClock();
    const cluster = new ClusterClock(clock, 150, beginning);
    cluster.startLeading();
    clock.now += 100;
    cluster.recordAppended(1, { clusterTimeMs: 700, wallTimeMs: 0 });
    cluster.stopLeading();
    cluster.advance(clock.now);
    cluster.startLeading();
    expect(cluster.timeMs).toBe(700);
  });

  test('one step is capped, so that a paused leader expires nothing on waking', () => {
    const clock = new ManualClock();
    const cluster = new ClusterClock(clock, 150, beginning);
    cluster.startLeading();
    clock.now += 60_000;
    expect(cluster.nextEntryTimes().clusterTimeMs).toBe(150);
  });

  test('never runs faster than the monotonic clock, however often it is read', () => {
    const clock = new ManualClock();
    const cluster = new ClusterClock(clock, 150, beginning);
    cluster.startLeading();
    for (let step = 0; step < 1_000; step++) {
      clock.now += 0.5;
      cluster.advance();
      cluster.nextEntryTimes();
    }
    expect(cluster.timeMs).toBe(500);
  });

  test('wall time never goes back, also when the clock does', () => {
    const clock = new ManualClock();
    const cluster = new ClusterClock(clock, 150, { clusterTimeMs: 0, wallTimeMs: 9_000 });
    expect(cluster.nextEntryTimes().wallTimeMs).toBe(9_000);
    clock.wall = 9_500.7;
    expect(cluster.nextEntryTimes().wallTimeMs).toBe(9_500);
    clock.wall = 1;
    expect(cluster.nextEntryTimes().wallTimeMs).toBe(9_500);
  });
});
