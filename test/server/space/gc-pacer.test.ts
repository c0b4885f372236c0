// The pacer against a model of a store: what bounds its history, and which writers it leaves alone.

import { describe, expect, test } from 'vitest';
import { mebibyte } from '../../../src/base/settings.js';
import { GcPacer } from '../../../src/server/space/core/gc-pacer.js';

const tickMs = 100;
const ticksPerSecond = 1_000 / tickMs;

/** Rates are in MiB a second. */
interface Load {
  readonly offered: number;
  /** History is compacted this often, up to the previous compaction. */
  readonly compactsEverySeconds?: number;
  readonly obstacleAt?: (second: number) => 'view' | 'reclaiming' | undefined;
  /** How many times larger the versions are than the leader estimates. */
  readonly underestimate?: number;
  /** A backup of this duration starts whenever the pacer allows one. */
  readonly backupSeconds?: number;
}

/** Every write overwrites a key, so all that was written is history until it is deleted. */
class Store {
  readonly sizes = { writtenBytes: 0, compactedBytes: 0, collectedBytes: 0 };
  peakBytes = 0;
  heldTicks = 0;
  backupCount = 0;
  private backupEndTick = 0;
  private readonly deletionRate: number;
  readonly pacer = new GcPacer({ ...this.sizes, deletedRecordCount: 0, hasGarbage: false, obstacle: undefined }, 0);
  private ticks = 0;
  private nextCompactionBytes = 0;

  constructor(deletionRate = 10) {
    this.deletionRate = deletionRate;
  }

  get debtBytes(): number {
    return this.sizes.compactedBytes - this.sizes.collectedBytes;
  }

  compactAll(): void {
    this.sizes.compactedBytes = this.nextCompactionBytes = this.sizes.writtenBytes;
  }

  run(
    seconds: number,
    { offered, compactsEverySeconds = Infinity, obstacleAt, underestimate = 1, backupSeconds }: Load,
  ): this {
    const { sizes, pacer } = this;
    for (let tick = 1; tick <= seconds * ticksPerSecond; tick++) {
      if (backupSeconds !== undefined && this.ticks >= this.backupEndTick && !pacer.owesForViews) {
        this.backupEndTick = this.ticks + backupSeconds * ticksPerSecond;
        this.backupCount++;
      }
      const obstacle = this.ticks < this.backupEndTick ? 'view' : obstacleAt?.(tick / ticksPerSecond);
      const allowed = (underestimate * pacer.limitBytesPerSecond()) / mebibyte;
      if (allowed < offered) this.heldTicks++;
      sizes.writtenBytes += (Math.min(offered, allowed) * mebibyte) / ticksPerSecond;
      if (obstacle === undefined)
        sizes.collectedBytes += Math.min(this.debtBytes, (this.deletionRate * mebibyte) / ticksPerSecond);
      if (tick % (compactsEverySeconds * ticksPerSecond) === 0)
        [sizes.compactedBytes, this.nextCompactionBytes] = [this.nextCompactionBytes, sizes.writtenBytes];
      this.peakBytes = Math.max(this.peakBytes, sizes.writtenBytes - sizes.collectedBytes);
      pacer.update(
        { ...sizes, deletedRecordCount: 0, hasGarbage: this.debtBytes > 1, obstacle },
        ++this.ticks * tickMs,
        backupSeconds !== undefined,
      );
    }
    return this;
  }
}

const reclaimsHalfOfTheTime = (second: number) => (second % 8 < 4 ? undefined : 'reclaiming');

describe('history is no larger after ten times as many writes', () => {
  test.each<[string, number, Load]>([
    ['at twice the rate of deletion', 10, { offered: 20, compactsEverySeconds: 5 }],
    ['slightly above that rate', 10, { offered: 11, compactsEverySeconds: 5 }],
    ['on a store that hardly deletes', 0.1, { offered: 20, compactsEverySeconds: 5 }],
    ['with rare compactions', 10, { offered: 20, compactsEverySeconds: 60 }],
    ['beside the reclaimer', 10, { offered: 20, compactsEverySeconds: 5, obstacleAt: reclaimsHalfOfTheTime }],
    ['if small commands write large versions', 10, { offered: 50, compactsEverySeconds: 5, underestimate: 100 }],
    [
      'with a backup in every minute',
      10,
      { offered: 20, compactsEverySeconds: 5, obstacleAt: (second) => (second % 60 > 50 ? 'view' : undefined) },
    ],
  ])('%s', (_name, deletionRate, load) => {
    const [short, long] = [600, 6_000].map((seconds) => new Store(deletionRate).run(seconds, load)) as [Store, Store];
    expect(long.sizes.writtenBytes).toBeGreaterThan(2 * short.sizes.writtenBytes);
    expect(long.peakBytes).toBeLessThan(1.1 * short.peakBytes);
  });
});

test('saturating writers get all that the collector deletes', () => {
  const { sizes } = new Store(10).run(1_000, { offered: 30, compactsEverySeconds: 5 });
  expect(sizes.writtenBytes).toBeGreaterThan(0.99 * 1_000 * 10 * mebibyte);
});

test.each([5, 9.9, 30])('repeated backups go on and do not add up while %d MiB a second are offered', (offered) => {
  const store = new Store(10).run(3_000, { offered, compactsEverySeconds: 1, backupSeconds: 20 });
  // The history of one backup, the retained history and the allowance.
  expect(store.peakBytes / mebibyte).toBeLessThan(offered * (20 + 2) + 4 * 16);
  expect(store.backupCount).toBeGreaterThan(10);
});

describe('no write is held back', () => {
  test('on a node that keeps up', () => {
    expect(new Store(10).run(600, { offered: 9.5, compactsEverySeconds: 60 }).heldTicks).toBe(0);
  });

  test('if large values wait for the reclaimer', () => {
    const load = { offered: 100, compactsEverySeconds: 1, obstacleAt: reclaimsHalfOfTheTime };
    const store = new Store(5_000).run(60, load);
    const heldAtStart = store.heldTicks;
    expect(store.run(600, load).heldTicks).toBe(heldAtStart);
  });

  test('in a burst after one large compaction', () => {
    const store = new Store(10).run(100, { offered: 20 });
    store.compactAll();
    store.run(20, { offered: 1, compactsEverySeconds: 5 }).run(30, { offered: 100 });
    expect(store.debtBytes).toBeGreaterThan(0);
    expect(store.heldTicks).toBe(0);
  });

  test('in a burst or in ordinary load after the reclaimer has delayed the collection of one large compaction', () => {
    const store = new Store(5).run(100, { offered: 20 });
    store.compactAll();
    const obstacleAt = (second: number) => (second % 50 > 30 ? 'reclaiming' : undefined);
    store.run(130, { offered: 2, compactsEverySeconds: 1, obstacleAt }).run(10, { offered: 50 });
    expect(store.debtBytes).toBeGreaterThan(0);
    expect(store.heldTicks).toBe(0);
  });

  test('during a long backup, or in ordinary load and a burst after it', () => {
    const store = new Store(10).run(60, { offered: 5, compactsEverySeconds: 5 });
    store.run(600, { offered: 5, compactsEverySeconds: 5, obstacleAt: () => 'view' });
    store.run(60, { offered: 5, compactsEverySeconds: 5 }).run(10, { offered: 100 });
    expect(store.debtBytes).toBeGreaterThan(0);
    expect(store.heldTicks).toBe(0);
  });

  test('while a view blocks the collector, however far it is behind', () => {
    const store = new Store(10).run(60, { offered: 30, compactsEverySeconds: 5 });
    const heldBefore = store.heldTicks;
    expect(heldBefore).toBeGreaterThan(0);
    // The first tick ends before the pacer sees the view.
    expect(store.run(60, { offered: 30, obstacleAt: () => 'view' }).heldTicks).toBe(heldBefore + 1);
  });

  test('once the garbage is gone', () => {
    const store = new Store(10).run(60, { offered: 30, compactsEverySeconds: 5 }).run(100, { offered: 0 });
    const heldBefore = store.heldTicks;
    expect(store.run(10, { offered: 100 }).heldTicks).toBe(heldBefore);
  });
});
