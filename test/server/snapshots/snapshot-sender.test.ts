// The snapshot sender alone: scheduling, how a transfer ends, what it pins, and invalid responses.

import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { encodeGcProgress, gcProgressKey } from '../../../src/kv/records/schema.js';
import type { SnapshotFrame } from '../../../src/wire/snapshots/frames.js';
import { World, type Machine } from './snapshot-world.js';

/** A sender, and peers whose frames the test builds. Sent frames are collected in `sent`. */
class Fixture {
  readonly world = new World();
  readonly source: Machine;
  readonly sent: { readonly to: string; readonly frame: SnapshotFrame }[] = [];

  constructor(entries = 30) {
    this.source = this.world.machine('n1');
    for (let i = 0; i < entries; i++) this.source.write(3, 360);
    const { send } = this.world;
    this.world.send = (from, to, frame) => {
      if (this.world.full.has(`${from} ${to}`)) return send.call(this.world, from, to, frame);
      if (from === 'n1') this.sent.push({ to, frame });
      return true;
    };
  }

  run(forMs: number): void {
    this.world.time.run(forMs);
  }

  offersTo(peer: string): number {
    return this.sent.filter(({ to, frame }) => to === peer && frame.kind === 'snapshotOffer').length;
  }

  idOf(peer: string): number {
    return this.sent.findLast(({ to }) => to === peer)?.frame.sendingId ?? 0;
  }

  chunks(): number[] {
    return this.sent.flatMap(({ frame }) => (frame.kind === 'snapshotChunk' ? [frame.sequence] : []));
  }

  cursor(peer: string, revision = 0, sub = 0): void {
    this.source.sender.receive(peer, { kind: 'snapshotCursor', sendingId: this.idOf(peer), revision, sub });
  }

  respond(peer: string, sequence: number, state: 'written' | 'staged' | 'refused'): void {
    const message = state === 'refused' ? 'the disk is full' : '';
    const sendingId = this.idOf(peer);
    this.source.sender.receive(peer, { kind: 'snapshotResult', sendingId, sequence, state, message });
  }

  /** Acknowledges everything sent to a peer until the transfer is complete. */
  finish(peer: string): void {
    this.cursor(peer);
    for (let sequence = 1; ; sequence++) {
      this.run(50);
      const last = this.sent.findLast(({ to }) => to === peer)?.frame;
      if (last?.kind === 'snapshotChunk' && last.part === 'end' && last.sequence === sequence) {
        return this.respond(peer, sequence, 'staged');
      }
      this.respond(peer, sequence, 'written');
    }
  }
}

describe('the window', () => {
  test('at most two chunks are in flight', () => {
    const fixture = new Fixture();
    fixture.source.sender.start('n2');
    fixture.run(10);
    expect(fixture.chunks()).toEqual([]);
    fixture.cursor('n2');
    fixture.run(100);
    expect(fixture.chunks()).toEqual([1, 2]);
    fixture.respond('n2', 1, 'written');
    fixture.run(100);
    expect(fixture.chunks()).toEqual([1, 2, 3]);
    expect(fixture.source.sender.bufferedBytes).toBeLessThan(20_000);
  });

  test('concurrent writes do not slow the transfer', () => {
    const chunksWithin10Ms = (isWritten: boolean): number => {
      const fixture = new Fixture(300);
      fixture.source.sender.start('n2');
      fixture.run(10);
      fixture.cursor('n2');
      let answered = 0;
      for (let step = 0; step < 100; step++) {
        fixture.run(0.1);
        if (isWritten) fixture.source.write(1);
        while (answered < fixture.chunks().length) fixture.respond('n2', ++answered, 'written');
      }
      return answered;
    };
    const alone = chunksWithin10Ms(false);
    expect(alone).toBeGreaterThan(15);
    expect(chunksWithin10Ms(true)).toBe(alone);
  });

  test('a full link is retried, and nothing is lost', () => {
    const fixture = new Fixture();
    fixture.world.full.add('n1 n2');
    fixture.source.sender.start('n2');
    fixture.run(500);
    expect(fixture.offersTo('n2')).toBe(0);
    fixture.world.full.clear();
    fixture.run(200);
    expect(fixture.offersTo('n2')).toBe(1);
    fixture.cursor('n2');
    fixture.world.full.add('n1 n2');
    fixture.run(1_000);
    fixture.world.full.clear();
    fixture.run(200);
    expect(fixture.chunks()).toEqual([1, 2]);
  });
});

test('a newer view with more history removed is skipped, and the transfer finishes on the current one', () => {
  const fixture = new Fixture(60);
  const { source } = fixture;
  source.sender.start('n2');
  fixture.run(10);
  const { views } = source;
  for (let i = 0; i < 20; i++) source.write(1);
  const gcProgress = encodeGcProgress({ startedThroughRevision: 5, doneThroughRevision: 5 });
  source.store.writeBatch([{ type: 'put', key: gcProgressKey, value: gcProgress }], () => undefined);
  fixture.finish('n2');
  expect(source.ended).toEqual([{ peer: 'n2', installed: true }]);
  expect(source.views).toBe(views + 1);
  // The log supplies everything after it.
  expect(source.sender.pinnedIndex).toBe(60);
});

describe('a transfer fails', () => {
  test('after ten seconds without a response, at any point', () => {
    for (const before of ['offer', 'cursor', 'chunk'] as const) {
      const fixture = new Fixture();
      fixture.source.sender.start('n2');
      fixture.run(10);
      if (before !== 'offer') fixture.cursor('n2');
      fixture.run(10);
      if (before === 'chunk') fixture.respond('n2', 1, 'written');
      fixture.run(9_900);
      expect(fixture.source.ended).toEqual([]);
      fixture.run(200);
      expect(fixture.source.ended).toEqual([{ peer: 'n2', installed: false }]);
      expect(fixture.source.lines.join()).toMatch(/no progress for 10000 ms/);
      expect(fixture.source.sender.pinnedIndex).toBeUndefined();
      expect(fixture.source.sender.bufferedBytes).toBe(0);
    }
  });

  test('but not while responses keep arriving', () => {
    const fixture = new Fixture(60);
    fixture.source.sender.start('n2');
    fixture.run(10);
    fixture.cursor('n2');
    for (let sequence = 1; sequence < 8; sequence++) {
      fixture.run(9_000);
      fixture.respond('n2', sequence, 'written');
    }
    expect(fixture.source.ended).toEqual([]);
  });

  test('immediately when the link goes down', () => {
    const fixture = new Fixture();
    fixture.source.sender.start('n2');
    fixture.run(10);
    fixture.source.sender.onLinkDown('n3');
    expect(fixture.source.ended).toEqual([]);
    fixture.source.sender.onLinkDown('n2');
    expect(fixture.source.ended).toEqual([{ peer: 'n2', installed: false }]);
    fixture.run(20_000);
    expect(fixture.source.ended).toHaveLength(1);
  });

  test('when the peer rejects it, and is retried after at least a second', () => {
    const fixture = new Fixture();
    fixture.source.sender.start('n2');
    fixture.run(10);
    fixture.respond('n2', 0, 'refused');
    expect(fixture.source.sender.failedCount).toBe(1);
    fixture.source.sender.start('n2');
    fixture.run(900);
    expect(fixture.offersTo('n2')).toBe(1);
    expect(fixture.source.ended).toEqual([]);
    fixture.run(200);
    expect(fixture.source.ended).toEqual([{ peer: 'n2', installed: false }]);
    fixture.source.sender.start('n2');
    fixture.run(10);
    expect(fixture.offersTo('n2')).toBe(2);
    // Repeated attempts do not flood the log.
    expect(fixture.source.lines.filter((line) => line.includes('sending a snapshot to node n2'))).toHaveLength(1);
    // The link goes down during the backoff, so there is nothing to wait for.
    fixture.respond('n2', 0, 'refused');
    fixture.source.sender.onLinkDown('n2');
    expect(fixture.source.ended).toHaveLength(2);
    fixture.run(5_000);
    expect(fixture.source.ended).toHaveLength(2);
  });

  test('when leadership is lost, with all callbacks deferred', () => {
    const fixture = new Fixture();
    for (const peer of ['n2', 'n3', 'n4']) fixture.source.sender.start(peer);
    fixture.run(10);
    fixture.respond('n3', 0, 'refused');
    fixture.source.sender.cancelAll();
    expect(fixture.source.ended).toEqual([]);
    fixture.run(1);
    expect(fixture.source.ended.map(({ peer }) => peer).sort()).toEqual(['n2', 'n3', 'n4']);
    fixture.cursor('n2');
    fixture.run(30_000);
    expect(fixture.source.ended).toHaveLength(3);
    expect(fixture.chunks()).toEqual([]);
  });

  test('without affecting a new transfer that starts right afterwards', () => {
    const fixture = new Fixture();
    fixture.source.sender.start('n2');
    fixture.source.sender.cancelAll();
    fixture.source.sender.start('n2');
    fixture.run(10);
    expect(fixture.source.ended).toEqual([]);
    fixture.finish('n2');
    expect(fixture.source.ended).toEqual([{ peer: 'n2', installed: true }]);
  });

  test('once the store is suspect, as does every later one', () => {
    const fixture = new Fixture();
    const { sender, ended } = fixture.source;
    sender.start('n2');
    fixture.run(10);
    sender.disable();
    fixture.cursor('n2');
    sender.start('n3');
    fixture.run(1_010);
    expect([fixture.chunks(), fixture.offersTo('n3')]).toEqual([[], 0]);
    expect(ended).toEqual(['n2', 'n3'].map((peer) => ({ peer, installed: false })));
  });

  test('when the store is closed or has no applied record', () => {
    const fixture = new Fixture(0);
    fixture.source.sender.start('n2');
    expect(fixture.source.ended).toEqual([]);
    fixture.run(1_010);
    expect(fixture.source.ended).toEqual([{ peer: 'n2', installed: false }]);
    expect(fixture.source.lines.join()).toMatch(/M\/applied.* is missing/);
  });

  test('when the local store is unreadable, and corruption is reported to the node', () => {
    for (const code of ['DISK', 'CORRUPT'] as const) {
      const fixture = new Fixture();
      const { store } = fixture.source;
      const view = store.openView();
      const error = new KvorumError(code, 'a block is bad');
      store.openView = () => ({
        close: () => undefined,
        getLatest: (key) => view.getLatest(key),
        fetchRange: (range, done) =>
          view.fetchRange(range, (failure, records) => {
            if (range.start.startsWith('V')) done(error, []);
            else done(failure, records);
          }),
      });
      fixture.source.sender.start('n2');
      fixture.run(10);
      fixture.cursor('n2');
      fixture.run(1_010);
      expect(fixture.source.ended).toEqual([{ peer: 'n2', installed: false }]);
      expect(fixture.source.damage).toEqual(code === 'CORRUPT' ? [error] : []);
    }
  });
});

describe('an unreadable local disk', () => {
  test('is retried with a backoff of up to a minute, which resets after a success', () => {
    const fixture = new Fixture();
    const { sender, store, ended } = fixture.source;
    const openView = store.openView.bind(store);
    let isBroken = true;
    store.openView = () => {
      if (isBroken) throw new KvorumError('DISK', 'EIO');
      return openView();
    };
    const pause = (): number => {
      const beganMs = fixture.world.time.nowMs;
      ended.splice(0);
      sender.start('n2');
      fixture.world.time.run(100_000, () => ended.length > 0);
      return Math.round((fixture.world.time.nowMs - beganMs) / 1_000);
    };
    expect(Array.from({ length: 9 }, pause)).toEqual([1, 2, 4, 8, 16, 32, 60, 60, 60]);
    isBroken = false;
    sender.start('n2');
    fixture.run(10);
    fixture.finish('n2');
    isBroken = true;
    expect(pause()).toBe(1);
    expect(fixture.source.lines.filter((line) => line.includes('EIO')).length).toBeLessThan(9);
  });
});

describe('scheduling', () => {
  test('two transfers run at once, and the others wait in order', () => {
    const fixture = new Fixture();
    const peers = ['n2', 'n3', 'n4', 'n5'];
    for (const peer of peers) fixture.source.sender.start(peer);
    fixture.run(10);
    expect(peers.map((peer) => fixture.offersTo(peer))).toEqual([1, 1, 0, 0]);
    fixture.source.sender.onLinkDown('n3');
    fixture.run(10);
    expect(peers.map((peer) => fixture.offersTo(peer))).toEqual([1, 1, 1, 0]);
    fixture.finish('n2');
    fixture.run(10);
    expect(peers.map((peer) => fixture.offersTo(peer))).toEqual([1, 1, 1, 1]);
    expect(fixture.source.sender.startedCount).toBe(4);
  });

  test('responses for other transfers and peers are ignored', () => {
    const fixture = new Fixture();
    fixture.source.sender.start('n2');
    fixture.run(10);
    const sendingId = fixture.idOf('n2');
    const cursor = { kind: 'snapshotCursor' as const, revision: 0, sub: 0 };
    fixture.source.sender.receive('n3', { ...cursor, sendingId });
    fixture.source.sender.receive('n2', { ...cursor, sendingId: sendingId - 1 });
    fixture.run(100);
    expect(fixture.chunks()).toEqual([]);
    fixture.finish('n2');
    expect(fixture.source.sender.installedCount).toBe(1);
  });
});

describe('the log is pinned', () => {
  test('after the oldest view, until the peer resumes replication', () => {
    const fixture = new Fixture();
    expect(fixture.source.sender.pinnedIndex).toBeUndefined();
    fixture.source.sender.start('n2');
    // Until the view is read, the pin is the durable index.
    expect(fixture.source.sender.pinnedIndex).toBe(30);
    fixture.run(10);
    for (let i = 0; i < 5; i++) fixture.source.write(1);
    fixture.source.sender.start('n3');
    fixture.run(10);
    expect(fixture.source.sender.pinnedIndex).toBe(30);
    fixture.finish('n2');
    expect(fixture.source.sender.pinnedIndex).toBe(30);
    fixture.source.sender.onLinkDown('n3');
    fixture.source.matchIndex = 29;
    expect(fixture.source.sender.pinnedIndex).toBe(30);
    fixture.source.matchIndex = 30;
    expect(fixture.source.sender.pinnedIndex).toBeUndefined();
  });

  test('except for a peer that has lost its data', () => {
    const fixture = new Fixture();
    fixture.source.sender.start('n2');
    fixture.run(10);
    fixture.finish('n2');
    fixture.source.sender.onLinkDown('n2');
    expect(fixture.source.sender.pinnedIndex).toBe(30);
    fixture.source.sender.onPeerReset('n2');
    expect(fixture.source.sender.pinnedIndex).toBeUndefined();
  });

  test('for at most a minute after a transfer, and only while this node leads', () => {
    const fixture = new Fixture();
    fixture.source.sender.start('n2');
    fixture.run(10);
    fixture.finish('n2');
    fixture.run(59_000);
    expect(fixture.source.sender.pinnedIndex).toBe(30);
    fixture.run(2_000);
    expect(fixture.source.sender.pinnedIndex).toBeUndefined();
    fixture.source.sender.start('n2');
    fixture.run(10);
    fixture.finish('n2');
    fixture.source.sender.cancelAll();
    expect(fixture.source.sender.pinnedIndex).toBeUndefined();
  });
});

describe('the receiver is ahead of this store', () => {
  test('the transfer waits until the store has caught up', () => {
    const fixture = new Fixture(10);
    fixture.source.sender.start('n2');
    fixture.run(10);
    const { revision } = fixture.source.stateMachine;
    fixture.cursor('n2', revision + 4, 0);
    fixture.run(3_000);
    expect(fixture.chunks()).toEqual([]);
    fixture.source.write(2);
    fixture.run(1_000);
    expect(fixture.chunks()).toEqual([]);
    for (let i = 0; i < 4; i++) fixture.source.write(2);
    fixture.run(1_000);
    expect(fixture.chunks()).toEqual([1, 2]);
    const first = fixture.sent.find(({ frame }) => frame.kind === 'snapshotChunk')?.frame;
    expect(first).toMatchObject({ part: 'history' });
  });

  test('the transfer fails after ten seconds', () => {
    const fixture = new Fixture(10);
    fixture.source.sender.start('n2');
    fixture.run(10);
    fixture.cursor('n2', 2 ** 53 - 1, 2 ** 32 - 1);
    fixture.run(11_000);
    expect(fixture.source.ended).toEqual([{ peer: 'n2', installed: false }]);
  });
});

describe('invalid responses end the transfer with PROTOCOL', () => {
  test.each<[string, (fixture: Fixture) => void]>([
    ['a second cursor', (fixture) => fixture.cursor('n2')],
    ['a chunk that was not sent', (fixture) => fixture.respond('n2', 3, 'written')],
    ['a chunk out of order', (fixture) => fixture.respond('n2', 2, 'written')],
    ['the offer as a chunk', (fixture) => fixture.respond('n2', 0, 'written')],
    ['staged before the end', (fixture) => fixture.respond('n2', 1, 'staged')],
    [
      'the same chunk twice',
      (fixture) => {
        fixture.respond('n2', 1, 'written');
        fixture.respond('n2', 1, 'written');
      },
    ],
  ])('%s', (_name, act) => {
    const fixture = new Fixture();
    fixture.source.sender.start('n2');
    fixture.run(10);
    fixture.cursor('n2');
    fixture.run(50);
    expect(() => act(fixture)).toThrow(/node n2 sent an invalid snapshot response/);
    expect(fixture.source.ended).toEqual([{ peer: 'n2', installed: false }]);
    expect(fixture.source.sender.bufferedBytes).toBe(0);
  });

  test('a cursor before the offer belongs to no transfer', () => {
    const fixture = new Fixture();
    fixture.source.sender.start('n2');
    expect(() => fixture.cursor('n2')).not.toThrow();
    fixture.run(50);
    expect(fixture.chunks()).toEqual([]);
  });

  test('the final chunk acknowledged as written instead of staged', () => {
    const fixture = new Fixture(1);
    fixture.source.sender.start('n2');
    fixture.run(10);
    fixture.cursor('n2');
    fixture.run(50);
    fixture.respond('n2', 1, 'written');
    fixture.run(50);
    fixture.respond('n2', 2, 'written');
    fixture.run(50);
    expect(fixture.chunks()).toEqual([1, 2, 3]);
    expect(() => fixture.respond('n2', 3, 'written')).toThrow(/PROTOCOL|invalid snapshot response/);
  });
});
