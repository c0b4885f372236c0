// The snapshot sender alone: scheduling, how a transfer ends, what it pins, and invalid responses.

import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import { encodeGcProgress, gcProgressKey } from '../../src/kv/records/schema.js';
import type { SnapshotFrame } from '../../src/wire/snapshots/frames.js';
import { World, type Machine } from './snapshot-world.js';

/** A sender, and peers whose frames the test builds. Sent frames are collected in `sent`. */
class Stage {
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

  answer(peer: string, sequence: number, state: 'written' | 'staged' | 'refused'): void {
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
        return this.answer(peer, sequence, 'staged');
      }
      this.answer(peer, sequence, 'written');
    }
  }
}

describe('the window', () => {
  test('at most two chunks are in flight', () => {
    const stage = new Stage();
    stage.source.sender.start('n2');
    stage.run(10);
    expect(stage.chunks()).toEqual([]);
    stage.cursor('n2');
    stage.run(100);
    expect(stage.chunks()).toEqual([1, 2]);
    stage.answer('n2', 1, 'written');
    stage.run(100);
    expect(stage.chunks()).toEqual([1, 2, 3]);
    expect(stage.source.sender.bytesHeld).toBeLessThan(20_000);
  });

  test('nearly half of the time is left to concurrent writes', () => {
    const chunksWithin10Ms = (isWritten: boolean): number => {
      const stage = new Stage(300);
      stage.source.sender.start('n2');
      stage.run(10);
      stage.cursor('n2');
      let answered = 0;
      for (let step = 0; step < 100; step++) {
        stage.run(0.1);
        if (isWritten) stage.source.write(1);
        while (answered < stage.chunks().length) stage.answer('n2', ++answered, 'written');
      }
      return answered;
    };
    const alone = chunksWithin10Ms(false);
    expect(alone).toBeGreaterThan(15);
    expect(chunksWithin10Ms(true) / alone).toBeCloseTo(0.57, 1);
  });

  test('a full link is retried, and nothing is lost', () => {
    const stage = new Stage();
    stage.world.full.add('n1 n2');
    stage.source.sender.start('n2');
    stage.run(500);
    expect(stage.offersTo('n2')).toBe(0);
    stage.world.full.clear();
    stage.run(200);
    expect(stage.offersTo('n2')).toBe(1);
    stage.cursor('n2');
    stage.world.full.add('n1 n2');
    stage.run(1_000);
    stage.world.full.clear();
    stage.run(200);
    expect(stage.chunks()).toEqual([1, 2]);
  });
});

test('a newer view with more history removed is skipped, and the transfer finishes on the current one', () => {
  const stage = new Stage(60);
  const { source } = stage;
  source.sender.start('n2');
  stage.run(10);
  const { views } = source;
  for (let i = 0; i < 20; i++) source.write(1);
  const removal = encodeGcProgress({ begun: 5, done: 5 });
  source.store.writeBatch([{ type: 'put', key: gcProgressKey, value: removal }], () => undefined);
  stage.finish('n2');
  expect(source.ended).toEqual([{ peer: 'n2', installed: true }]);
  expect(source.views).toBe(views + 1);
  // The log supplies everything after it.
  expect(source.sender.pinnedIndex).toBe(60);
});

describe('a transfer fails', () => {
  test('after ten seconds without a response, at any point', () => {
    for (const before of ['offer', 'cursor', 'chunk'] as const) {
      const stage = new Stage();
      stage.source.sender.start('n2');
      stage.run(10);
      if (before !== 'offer') stage.cursor('n2');
      stage.run(10);
      if (before === 'chunk') stage.answer('n2', 1, 'written');
      stage.run(9_900);
      expect(stage.source.ended).toEqual([]);
      stage.run(200);
      expect(stage.source.ended).toEqual([{ peer: 'n2', installed: false }]);
      expect(stage.source.lines.join()).toMatch(/no progress for 10000 ms/);
      expect(stage.source.sender.pinnedIndex).toBeUndefined();
      expect(stage.source.sender.bytesHeld).toBe(0);
    }
  });

  test('but not while responses keep arriving', () => {
    const stage = new Stage(60);
    stage.source.sender.start('n2');
    stage.run(10);
    stage.cursor('n2');
    for (let sequence = 1; sequence < 8; sequence++) {
      stage.run(9_000);
      stage.answer('n2', sequence, 'written');
    }
    expect(stage.source.ended).toEqual([]);
  });

  test('immediately when the link goes down', () => {
    const stage = new Stage();
    stage.source.sender.start('n2');
    stage.run(10);
    stage.source.sender.linkDown('n3');
    expect(stage.source.ended).toEqual([]);
    stage.source.sender.linkDown('n2');
    expect(stage.source.ended).toEqual([{ peer: 'n2', installed: false }]);
    stage.run(20_000);
    expect(stage.source.ended).toHaveLength(1);
  });

  test('when the peer rejects it, and is retried after at least a second', () => {
    const stage = new Stage();
    stage.source.sender.start('n2');
    stage.run(10);
    stage.answer('n2', 0, 'refused');
    expect(stage.source.sender.failed).toBe(1);
    stage.source.sender.start('n2');
    stage.run(900);
    expect(stage.offersTo('n2')).toBe(1);
    expect(stage.source.ended).toEqual([]);
    stage.run(200);
    expect(stage.source.ended).toEqual([{ peer: 'n2', installed: false }]);
    stage.source.sender.start('n2');
    stage.run(10);
    expect(stage.offersTo('n2')).toBe(2);
    // Repeated attempts do not flood the log.
    expect(stage.source.lines.filter((line) => line.includes('sending a snapshot to node n2'))).toHaveLength(
      1,
    );
    // The link goes down during the backoff, so there is nothing to wait for.
    stage.answer('n2', 0, 'refused');
    stage.source.sender.linkDown('n2');
    expect(stage.source.ended).toHaveLength(2);
    stage.run(5_000);
    expect(stage.source.ended).toHaveLength(2);
  });

  test('when leadership is lost, with all callbacks deferred', () => {
    const stage = new Stage();
    for (const peer of ['n2', 'n3', 'n4']) stage.source.sender.start(peer);
    stage.run(10);
    stage.answer('n3', 0, 'refused');
    stage.source.sender.cancelAll();
    expect(stage.source.ended).toEqual([]);
    stage.run(1);
    expect(stage.source.ended.map(({ peer }) => peer).sort()).toEqual(['n2', 'n3', 'n4']);
    stage.cursor('n2');
    stage.run(30_000);
    expect(stage.source.ended).toHaveLength(3);
    expect(stage.chunks()).toEqual([]);
  });

  test('without affecting a new transfer that starts right afterwards', () => {
    const stage = new Stage();
    stage.source.sender.start('n2');
    stage.source.sender.cancelAll();
    stage.source.sender.start('n2');
    stage.run(10);
    expect(stage.source.ended).toEqual([]);
    stage.finish('n2');
    expect(stage.source.ended).toEqual([{ peer: 'n2', installed: true }]);
  });

  test('when the store is closed or has no applied record', () => {
    const stage = new Stage(0);
    stage.source.sender.start('n2');
    expect(stage.source.ended).toEqual([]);
    stage.run(1_010);
    expect(stage.source.ended).toEqual([{ peer: 'n2', installed: false }]);
    expect(stage.source.lines.join()).toMatch(/M\/applied.* is missing/);
  });

  test('when the local store is unreadable, and corruption is reported to the node', () => {
    for (const code of ['DISK', 'CORRUPT'] as const) {
      const stage = new Stage();
      const { store } = stage.source;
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
      stage.source.sender.start('n2');
      stage.run(10);
      stage.cursor('n2');
      stage.run(1_010);
      expect(stage.source.ended).toEqual([{ peer: 'n2', installed: false }]);
      expect(stage.source.damage).toEqual(code === 'CORRUPT' ? [error] : []);
    }
  });
});

describe('an unreadable local disk', () => {
  test('is retried with a backoff of up to a minute, which resets after a success', () => {
    const stage = new Stage();
    const { sender, store, ended } = stage.source;
    const openView = store.openView.bind(store);
    let isBroken = true;
    store.openView = () => {
      if (isBroken) throw new KvorumError('DISK', 'EIO');
      return openView();
    };
    const pause = (): number => {
      const beganMs = stage.world.time.nowMs;
      ended.splice(0);
      sender.start('n2');
      stage.world.time.run(100_000, () => ended.length > 0);
      return Math.round((stage.world.time.nowMs - beganMs) / 1_000);
    };
    expect(Array.from({ length: 9 }, pause)).toEqual([1, 2, 4, 8, 16, 32, 60, 60, 60]);
    isBroken = false;
    sender.start('n2');
    stage.run(10);
    stage.finish('n2');
    isBroken = true;
    expect(pause()).toBe(1);
    expect(stage.source.lines.filter((line) => line.includes('EIO')).length).toBeLessThan(9);
  });
});

describe('scheduling', () => {
  test('two transfers run at once, and the others wait in order', () => {
    const stage = new Stage();
    const peers = ['n2', 'n3', 'n4', 'n5'];
    for (const peer of peers) stage.source.sender.start(peer);
    stage.run(10);
    expect(peers.map((peer) => stage.offersTo(peer))).toEqual([1, 1, 0, 0]);
    stage.source.sender.linkDown('n3');
    stage.run(10);
    expect(peers.map((peer) => stage.offersTo(peer))).toEqual([1, 1, 1, 0]);
    stage.finish('n2');
    stage.run(10);
    expect(peers.map((peer) => stage.offersTo(peer))).toEqual([1, 1, 1, 1]);
    expect(stage.source.sender.begun).toBe(4);
  });

  test('responses for other transfers and peers are ignored', () => {
    const stage = new Stage();
    stage.source.sender.start('n2');
    stage.run(10);
    const sendingId = stage.idOf('n2');
    const cursor = { kind: 'snapshotCursor' as const, revision: 0, sub: 0 };
    stage.source.sender.receive('n3', { ...cursor, sendingId });
    stage.source.sender.receive('n2', { ...cursor, sendingId: sendingId - 1 });
    stage.run(100);
    expect(stage.chunks()).toEqual([]);
    stage.finish('n2');
    expect(stage.source.sender.installed).toBe(1);
  });
});

describe('the log is pinned', () => {
  test('after the oldest view, until the peer resumes replication', () => {
    const stage = new Stage();
    expect(stage.source.sender.pinnedIndex).toBeUndefined();
    stage.source.sender.start('n2');
    // Until the view is read, the pin is the durable index.
    expect(stage.source.sender.pinnedIndex).toBe(30);
    stage.run(10);
    for (let i = 0; i < 5; i++) stage.source.write(1);
    stage.source.sender.start('n3');
    stage.run(10);
    expect(stage.source.sender.pinnedIndex).toBe(30);
    stage.finish('n2');
    expect(stage.source.sender.pinnedIndex).toBe(30);
    stage.source.sender.linkDown('n3');
    stage.source.matchIndex = 29;
    expect(stage.source.sender.pinnedIndex).toBe(30);
    stage.source.matchIndex = 30;
    expect(stage.source.sender.pinnedIndex).toBeUndefined();
  });

  test('except for a peer that has lost its data', () => {
    const stage = new Stage();
    stage.source.sender.start('n2');
    stage.run(10);
    stage.finish('n2');
    stage.source.sender.linkDown('n2');
    expect(stage.source.sender.pinnedIndex).toBe(30);
    stage.source.sender.peerReset('n2');
    expect(stage.source.sender.pinnedIndex).toBeUndefined();
  });

  test('for at most a minute after a transfer, and only while this node leads', () => {
    const stage = new Stage();
    stage.source.sender.start('n2');
    stage.run(10);
    stage.finish('n2');
    stage.run(59_000);
    expect(stage.source.sender.pinnedIndex).toBe(30);
    stage.run(2_000);
    expect(stage.source.sender.pinnedIndex).toBeUndefined();
    stage.source.sender.start('n2');
    stage.run(10);
    stage.finish('n2');
    stage.source.sender.cancelAll();
    expect(stage.source.sender.pinnedIndex).toBeUndefined();
  });
});

describe('the receiver is ahead of this store', () => {
  test('the transfer waits until the store has caught up', () => {
    const stage = new Stage(10);
    stage.source.sender.start('n2');
    stage.run(10);
    const { revision } = stage.source.stateMachine;
    stage.cursor('n2', revision + 4, 0);
    stage.run(3_000);
    expect(stage.chunks()).toEqual([]);
    stage.source.write(2);
    stage.run(1_000);
    expect(stage.chunks()).toEqual([]);
    for (let i = 0; i < 4; i++) stage.source.write(2);
    stage.run(1_000);
    expect(stage.chunks()).toEqual([1, 2]);
    const first = stage.sent.find(({ frame }) => frame.kind === 'snapshotChunk')?.frame;
    expect(first).toMatchObject({ part: 'history' });
  });

  test('the transfer fails after ten seconds', () => {
    const stage = new Stage(10);
    stage.source.sender.start('n2');
    stage.run(10);
    stage.cursor('n2', 2 ** 53 - 1, 2 ** 32 - 1);
    stage.run(11_000);
    expect(stage.source.ended).toEqual([{ peer: 'n2', installed: false }]);
  });
});

describe('invalid responses end the transfer with PROTOCOL', () => {
  test.each<[string, (stage: Stage) => void]>([
    ['a second cursor', (stage) => stage.cursor('n2')],
    ['a chunk that was not sent', (stage) => stage.answer('n2', 3, 'written')],
    ['a chunk out of order', (stage) => stage.answer('n2', 2, 'written')],
    ['the offer as a chunk', (stage) => stage.answer('n2', 0, 'written')],
    ['staged before the end', (stage) => stage.answer('n2', 1, 'staged')],
    [
      'the same chunk twice',
      (stage) => {
        stage.answer('n2', 1, 'written');
        stage.answer('n2', 1, 'written');
      },
    ],
  ])('%s', (_name, act) => {
    const stage = new Stage();
    stage.source.sender.start('n2');
    stage.run(10);
    stage.cursor('n2');
    stage.run(50);
    expect(() => act(stage)).toThrow(/node n2 sent an invalid snapshot response/);
    expect(stage.source.ended).toEqual([{ peer: 'n2', installed: false }]);
    expect(stage.source.sender.bytesHeld).toBe(0);
  });

  test('a cursor before the offer belongs to no transfer', () => {
    const stage = new Stage();
    stage.source.sender.start('n2');
    expect(() => stage.cursor('n2')).not.toThrow();
    stage.run(50);
    expect(stage.chunks()).toEqual([]);
  });

  test('the final chunk acknowledged as written instead of staged', () => {
    const stage = new Stage(1);
    stage.source.sender.start('n2');
    stage.run(10);
    stage.cursor('n2');
    stage.run(50);
    stage.answer('n2', 1, 'written');
    stage.run(50);
    stage.answer('n2', 2, 'written');
    stage.run(50);
    expect(stage.chunks()).toEqual([1, 2, 3]);
    expect(() => stage.answer('n2', 3, 'written')).toThrow(/PROTOCOL|invalid snapshot response/);
  });
});
