// The snapshot receiver alone: what it rejects, what happens to the staging store, and that it never stops
// the node. The test builds the frames from a store that a real state machine wrote.

import { formatLevels } from '../../../src/kv/format-level.js';
import { describe, expect, test } from 'vitest';
import type { Disk } from '../../../src/base/env.js';
import { KvorumError } from '../../../src/base/errors.js';
import { appliedKey, parseHistoryKey } from '../../../src/kv/records/schema.js';
import type { StoreRecord } from '../../../src/kv/store.js';
import type { SnapshotPart, SnapshotFrame } from '../../../src/wire/snapshots/frames.js';
import { hashChunk } from '../../../src/wire/snapshots/codec.js';
import { EventLog } from '../../../src/server/observability/event-log.js';
import { StagingSpace } from '../../../src/server/snapshots/staging-space.js';
import { VirtualTime } from '../../fake-time.js';
import { dump, World, type Machine } from './snapshot-world.js';

const minuteMs = 60_000;

/** A receiver, and a peer `n1` whose frames the test builds. Responses are collected in `responses`. */
class Fixture {
  readonly world = new World();
  readonly target: Machine;
  readonly source: Machine;
  readonly responses: SnapshotFrame[] = [];
  sendingId = 1;
  sequence = 0;

  constructor(windowBytes = 0) {
    this.world.windowBytes = windowBytes;
    this.source = this.world.machine('n1');
    for (let i = 0; i < 10; i++) this.source.write(3, 100);
    this.target = this.world.machine('n2');
    this.world.send = (from, _to, frame) => {
      if (from === 'n2') this.responses.push(frame);
      return true;
    };
  }

  get records(): readonly StoreRecord[] {
    return this.source.store.snapshot();
  }

  history(): StoreRecord[] {
    return this.records.filter(({ key }) => parseHistoryKey(key) !== undefined);
  }

  sessions(): StoreRecord[] {
    return this.records.filter(({ key }) => key.startsWith('S/'));
  }

  applied(): StoreRecord[] {
    return this.records.filter(({ key }) => key === appliedKey);
  }

  offer(peer = 'n1', sendingId = ++this.sendingId, formatLevel = 1): void {
    this.sequence = 0;
    const facts = { appliedIndex: 10, appliedTerm: 3, revision: 30, formatLevel };
    this.target.receiver.receive(peer, { kind: 'snapshotOffer', sendingId, ...facts });
  }

  /** Sends an offer and runs until the cursor is sent. */
  begin(): void {
    this.offer();
    this.run(50);
  }

  chunk(part: SnapshotPart, records: readonly StoreRecord[], change: object = {}, peer = 'n1'): void {
    const sequence = ++this.sequence;
    const hash = hashChunk(part, sequence, records);
    const { sendingId } = this;
    this.target.receiver.receive(peer, {
      kind: 'snapshotChunk',
      sendingId,
      sequence,
      part,
      records,
      hash,
      ...change,
    });
  }

  /** Sends the whole snapshot, waiting for the response to each chunk. */
  sendAll(): void {
    this.chunk('history', this.history());
    this.run(20);
    this.chunk('tables', this.sessions());
    this.run(20);
    this.chunk('end', this.applied());
    this.run(20);
  }

  run(forMs: number): void {
    this.world.time.run(forMs);
  }

  /** Summaries of the responses since the last call. */
  take(): string[] {
    return this.responses.splice(0).map((frame) => {
      if (frame.kind === 'snapshotCursor') return `cursor ${frame.revision}.${frame.sub}`;
      if (frame.kind === 'snapshotResult') return `${frame.state} ${frame.sequence} ${frame.message}`.trim();
      return frame.kind;
    });
  }

  expectStaged(): void {
    const { staged, stores } = this.target;
    expect(staged.map(({ storeName, index, term }) => [storeName, index, term])).toEqual([
      [this.target.stagingName, 10, 3],
    ]);
    expect(dump(stores.contents.get(this.target.stagingName) ?? [])).toEqual(dump(this.records));
  }
}

test('a transfer goes through offer, cursor, chunks and staged', () => {
  const fixture = new Fixture();
  fixture.offer();
  expect(fixture.take()).toEqual([]);
  fixture.run(50);
  expect(fixture.take()).toEqual(['cursor 0.0']);
  fixture.sendAll();
  expect(fixture.take()).toEqual(['written 1', 'written 2', 'staged 3']);
  fixture.expectStaged();
  expect(fixture.target.receiver.bufferedBytes).toBe(0);
});

test('a bounded number of chunks is acknowledged on arrival, and the last one once all are durable', () => {
  const fixture = new Fixture();
  fixture.begin();
  fixture.take();
  const { batches } = fixture.target.stores;
  const history = fixture.history();
  for (let i = 0; i < 10; i++) fixture.chunk('history', history.slice(3 * i, 3 * i + 3));
  const sequences = (first: number, last: number): string[] =>
    Array.from({ length: last - first + 1 }, (_, i) => `written ${first + i}`);
  expect(fixture.take()).toEqual(sequences(1, 8));
  expect(fixture.target.receiver.bufferedBytes).toBeGreaterThan(1_000);
  expect(fixture.target.stores.batches).toBe(batches);
  fixture.run(20);
  // The first chunk was being written when the others arrived.
  expect(fixture.target.stores.batches).toBe(batches + 3);
  expect(fixture.take()).toEqual(sequences(9, 10));
  fixture.chunk('tables', fixture.sessions());
  fixture.chunk('end', fixture.applied());
  expect(fixture.take()).toEqual(['written 11']);
  fixture.run(20);
  expect(fixture.take()).toEqual(['staged 12']);
  fixture.expectStaged();
});

describe('an offer', () => {
  test('of an unsupported format level is rejected, with no effect', () => {
    const fixture = new Fixture();
    const { max } = formatLevels;
    fixture.offer('n1', 5, max + 1);
    fixture.run(50);
    const message = `the snapshot has format level ${max + 1}, but this node supports levels up to ${max}: upgrade this node`;
    expect(fixture.take()).toEqual([`refused 0 ${message}`]);
    expect([...fixture.target.stores.contents.keys()]).not.toContain('db-2');
    fixture.offer('n1', 6, 1);
    fixture.run(50);
    expect(fixture.take()).toEqual(['cursor 0.0']);
  });

  test('that is not needed is rejected', () => {
    const fixture = new Fixture();
    fixture.target.isNeeded = false;
    fixture.begin();
    expect(fixture.take()).toEqual(['refused 0 this node does not need it']);
    expect([...fixture.target.stores.contents.keys()]).toEqual([]);
  });

  test('replaces the previous one, even from another peer, and resumes at its cursor', () => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.chunk('history', fixture.history().slice(0, 4));
    fixture.run(20);
    fixture.chunk('history', fixture.history().slice(4, 6));
    fixture.offer('n3', 77);
    // This write belongs to the ended transfer. The new one waits for it.
    fixture.run(50);
    const refused = 'refused 2 node n3 offered another snapshot';
    expect(fixture.take()).toEqual(['cursor 0.0', 'written 1', 'written 2', refused, 'cursor 6.0']);
    // A late chunk of the first transfer.
    fixture.chunk('history', fixture.history().slice(6, 8), { sequence: 3 });
    expect(fixture.take()).toEqual(['refused 3 this snapshot transfer has ended']);
    fixture.sendingId = 77;
    fixture.sequence = 0;
    fixture.chunk('history', fixture.history().slice(6), {}, 'n3');
    fixture.run(20);
    expect(fixture.take()).toEqual(['written 1']);
    expect(fixture.target.receiver.failedCount).toBe(1);
  });

  test('that is repeated runs one store operation at a time, and the last offer wins', () => {
    const fixture = new Fixture();
    for (let i = 0; i < 20; i++) {
      fixture.offer();
      fixture.run(0.3);
    }
    fixture.run(100);
    expect(fixture.take()).toEqual(['cursor 0.0']);
    fixture.sendAll();
    fixture.expectStaged();
  });

  test('is rejected during an install, and accepted once the store is released', () => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.sendAll();
    fixture.take();
    fixture.begin();
    expect(fixture.take()).toEqual(['refused 0 a snapshot is being installed']);
    fixture.run(20 * minuteMs);
    // The receiver must not remove a store that it has handed over.
    expect(fixture.target.stores.removed).toEqual([]);
    fixture.target.stagingNumber++;
    fixture.target.staged[0]?.released();
    fixture.begin();
    fixture.sendAll();
    expect(fixture.target.staged.map(({ storeName }) => storeName)).toEqual(['db-2', 'db-3']);
  });
});

describe('a disk that is nearly full', () => {
  test('rejects offers and chunks, and the transfer resumes once there is space', () => {
    const fixture = new Fixture();
    fixture.target.hasSpace = false;
    fixture.offer();
    expect(fixture.responses.at(-1)).toMatchObject({ kind: 'snapshotResult', state: 'refused' });
    expect(fixture.target.receiver.startedCount).toBe(0);
    fixture.target.hasSpace = true;
    fixture.begin();
    const history = fixture.history();
    fixture.chunk('history', history.slice(0, 10));
    fixture.run(50);
    expect(fixture.responses.at(-1)).toMatchObject({ state: 'written' });
    fixture.target.hasSpace = false;
    fixture.chunk('history', history.slice(10));
    fixture.run(50);
    const refused = { sequence: 2, state: 'refused', message: 'the disk is nearly full' };
    expect(fixture.responses.at(-1)).toMatchObject(refused);
    fixture.target.hasSpace = true;
    fixture.begin();
    const last = history[9]?.key ?? '';
    expect(fixture.responses.at(-1)).toMatchObject({ kind: 'snapshotCursor', ...parseHistoryKey(last) });
  });

  test('stops the writing of chunks that have already arrived', () => {
    const fixture = new Fixture(1_048_576);
    fixture.begin();
    for (const record of fixture.history().slice(0, 20)) fixture.chunk('history', [record]);
    fixture.target.hasSpace = false;
    fixture.run(50);
    expect(fixture.take().at(-1)).toBe('refused 20 the disk is nearly full');
    expect(fixture.target.receiver.bytesWritten).toBeLessThan(500);
  });

  test('is detected by the threshold of the log, and logged once in ten seconds', () => {
    const { clock } = new World().time;
    const disk = { freeBytes: 400, requested: 0 };
    const lines: object[] = [];
    const write = (fields: object, message: string): void => void lines.push({ ...fields, message });
    const time = { ...clock, ms: 0, nowMs: () => time.ms };
    const logger = { debug: write, info: write, warn: write, error: write };
    const log = new EventLog({ logger, clock: time, timers: new VirtualTime().timers });
    const space = new StagingSpace(
      {
        clock: time,
        report: (event) => log.write(event),
        disk: { freeBytes: (done) => done(undefined, disk.freeBytes) } as Disk,
      },
      100,
    );
    const after = (ms: number, freeBytes: number): boolean => {
      time.ms += ms;
      disk.freeBytes = freeBytes;
      space.hasSpace();
      return space.hasSpace();
    };
    expect(after(100, 400)).toBe(true);
    expect(after(100, 399)).toBe(false);
    for (let i = 0; i < 50; i++) expect(after(100, 499)).toBe(false);
    expect(lines).toHaveLength(1);
    expect(after(5_100, 450)).toBe(false);
    expect(lines).toHaveLength(3);
    expect(lines[1]).toMatchObject({ freeBytes: 499, keptFreeBytes: 400, omitted: 50 });
    expect(lines[2]).toMatchObject({ freeBytes: 450, keptFreeBytes: 400 });
    expect(after(100, 500)).toBe(true);
    expect(lines).toHaveLength(4);
  });
});

describe('a sender that violates the protocol', () => {
  test('chunks beyond the announced bytes close the link', () => {
    const fixture = new Fixture(2_500);
    fixture.begin();
    expect(fixture.responses).toMatchObject([{ kind: 'snapshotCursor', windowBytes: 2_500 }]);
    // The first eight are acknowledged on arrival. Each counts as 500 bytes.
    const records = [{ key: 'k', value: new Uint8Array(371) }];
    fixture.chunk('history', fixture.history().slice(0, 1));
    for (let i = 1; i < 8 + 5; i++) fixture.chunk('history', records);
    expect(() => fixture.chunk('history', records)).toThrow(/chunk 14 without waiting for acknowledgements/);
  });

  test('chunks before the cursor or beyond the window close the link', () => {
    const early = new Fixture();
    early.offer();
    expect(() => early.chunk('history', early.history())).toThrow(/without waiting for acknowledgements/);
    const greedy = new Fixture();
    greedy.begin();
    for (let i = 0; i < 10; i++) greedy.chunk('history', greedy.history().slice(i, i + 1));
    let error: unknown;
    try {
      greedy.chunk('history', greedy.history().slice(10, 11));
    } catch (thrown) {
      error = thrown;
    }
    expect(KvorumError.is(error, 'PROTOCOL')).toBe(true);
    greedy.run(100);
    // The next transfer resumes after the durable data.
    greedy.take();
    greedy.begin();
    expect(greedy.take()).toEqual(['cursor 1.0']);
    greedy.chunk('history', greedy.history().slice(1));
    greedy.run(20);
    expect(greedy.take()).toEqual(['written 1']);
  });

  test.each<[string, (fixture: Fixture) => void, RegExp]>([
    [
      'a sequence left out',
      (fixture) => fixture.chunk('history', fixture.history(), { sequence: 2 }),
      /expected chunk 1,/,
    ],
    ['a wrong hash', (fixture) => fixture.chunk('history', fixture.history(), { hash: '0'.repeat(16) }), /has hash/],
    ['another part', (fixture) => fixture.chunk('history', fixture.history(), { part: 'tables' }), /has hash/],
    [
      'a gap',
      (fixture) => fixture.chunk('history', fixture.history().slice(2)),
      /V\/3\.0 does not directly follow 0\.0/,
    ],
    ['no end', (fixture) => fixture.chunk('end', fixture.sessions()), /expected exactly one applied record/],
    ['sessions as history', (fixture) => fixture.chunk('history', fixture.sessions()), /is not a history record/],
    ['nothing as the end', (fixture) => fixture.chunk('end', []), /expected exactly one applied record/],
  ])('%s is rejected, and the valid data is kept', (_name, act, message) => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.take();
    act(fixture);
    fixture.run(50);
    // It may have been acknowledged on arrival.
    const [response, ...more] = fixture.take().filter((given) => given !== 'written 1');
    expect(response).toMatch(/^refused/);
    expect(response).toMatch(message);
    expect(more).toEqual([]);
    expect(fixture.target.stores.removed).toEqual([]);
    fixture.begin();
    fixture.sendAll();
    fixture.expectStaged();
  });

  test('history after the tables is rejected, and so is anything after a rejection', () => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.chunk('tables', fixture.sessions());
    fixture.chunk('history', fixture.history());
    fixture.run(20);
    expect(fixture.take()).toEqual([
      'cursor 0.0',
      'written 1',
      'written 2',
      'refused 2 snapshot record V/1.0 arrived after the table records, but history must come first',
    ]);
    fixture.chunk('history', fixture.history());
    expect(fixture.take()).toEqual(['refused 3 this snapshot transfer has ended']);
    fixture.begin();
    fixture.sendAll();
    fixture.expectStaged();
  });

  test('chunks of an unknown transfer are rejected', () => {
    const fixture = new Fixture();
    fixture.chunk('history', fixture.history());
    expect(fixture.take()).toEqual(['refused 1 this snapshot transfer has ended']);
    fixture.run(100);
    expect([...fixture.target.stores.contents.keys()]).toEqual([]);
  });
});

describe('store failures', () => {
  const errors: [string, KvorumError, boolean][] = [
    ['a failed write', new KvorumError('DISK', 'EIO', { details: { errno: 'EIO' } }), false],
    ['a full disk', new KvorumError('DISK', 'full', { details: { errno: 'ENOSPC' } }), true],
    [
      'a full disk, in words',
      new KvorumError('DISK', 'x', { details: { errno: 'IO: No space left on device' } }),
      true,
    ],
    ['a quota', new KvorumError('NO_SPACE', 'over the quota'), true],
    ['damage', new KvorumError('CORRUPT', 'damaged'), true],
  ];

  test.each(errors)('%s while a chunk is written', (_name, error, isRemoved) => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.chunk('history', fixture.history().slice(0, 5));
    fixture.run(20);
    fixture.take();
    fixture.target.stores.batchError = error;
    fixture.chunk('history', fixture.history().slice(5));
    fixture.run(20);
    expect(fixture.take()).toEqual(['written 2', `refused 2 ${error.message}`]);
    expect(fixture.target.stores.removed).toEqual(isRemoved ? ['db-2'] : []);
    fixture.begin();
    expect(fixture.take()).toEqual([isRemoved ? 'cursor 0.0' : 'cursor 5.0']);
    fixture.chunk('history', fixture.history().slice(isRemoved ? 0 : 5));
    fixture.run(20);
    fixture.chunk('tables', fixture.sessions());
    fixture.chunk('end', fixture.applied());
    fixture.run(20);
    expect(fixture.target.staged).toHaveLength(1);
  });

  test.each(errors)('%s while the store is opened', (_name, error, isRemoved) => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.chunk('history', fixture.history().slice(0, 5));
    fixture.run(20);
    fixture.target.restart();
    fixture.take();
    fixture.target.stores.openError = error;
    fixture.begin();
    expect(fixture.take()).toEqual([`refused 0 ${error.message}`]);
    expect(fixture.target.stores.removed).toEqual(isRemoved ? ['db-2'] : []);
    fixture.begin();
    expect(fixture.take()).toEqual([isRemoved ? 'cursor 0.0' : 'cursor 5.0']);
  });

  test('a corrupt staging store is removed, with an error', () => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.chunk('history', fixture.history().slice(0, 5));
    fixture.run(20);
    fixture.target.restart();
    const { contents } = fixture.target.stores;
    contents.set(
      'db-2',
      (contents.get('db-2') ?? []).filter(({ key }) => parseHistoryKey(key)?.revision !== 5),
    );
    fixture.take();
    fixture.begin();
    expect(fixture.take()).toEqual([
      expect.stringMatching(/^refused 0 .*refers to position 5\.0, but history ends at 4\.0/),
    ]);
    expect(fixture.target.lines.join('\n')).toMatch(/error removing the corrupt snapshot staging store/);
    fixture.begin();
    fixture.sendAll();
    fixture.expectStaged();
  });
});

describe('an unused staging store is removed', () => {
  test('after ten minutes without a chunk from any transfer', () => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.chunk('history', fixture.history().slice(0, 5));
    fixture.run(9 * minuteMs);
    expect(fixture.target.stores.removed).toEqual([]);
    fixture.run(2 * minuteMs);
    expect(fixture.target.stores.removed).toEqual(['db-2']);
    expect(fixture.take()).toEqual(['cursor 0.0', 'written 1', 'refused 1 no data arrived for it']);
    fixture.begin();
    fixture.sendAll();
    fixture.expectStaged();
  });

  test('when its snapshot is no longer needed', () => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.chunk('history', fixture.history().slice(0, 5));
    fixture.run(20);
    fixture.target.receiver.onLinkDown('n1');
    fixture.run(minuteMs);
    expect(fixture.target.stores.removed).toEqual([]);
    fixture.target.isNeeded = false;
    fixture.run(minuteMs);
    expect(fixture.target.stores.removed).toEqual(['db-2']);
  });

  test('when an earlier process left it and no data arrives for it', () => {
    const fixture = new Fixture();
    fixture.begin();
    fixture.chunk('history', fixture.history().slice(0, 5));
    fixture.run(20);
    fixture.target.restart();
    fixture.run(11 * minuteMs);
    expect(fixture.target.stores.removed).toEqual(['db-2']);
    fixture.run(60 * minuteMs);
    expect(fixture.target.stores.removed).toEqual(['db-2']);
  });
});

describe('close', () => {
  test('at any point of a transfer closes the store, and the next process resumes', () => {
    for (let atMs = 0; atMs < 20; atMs += 0.25) {
      const fixture = new Fixture();
      fixture.world.time.after(atMs, () => {
        stagedBefore = fixture.target.staged.length;
        fixture.target.receiver.close(() => {
          closed = true;
          // An open store could be neither reopened nor removed.
          fixture.target.stores.open('db-2', (error) => expect(error).toBeUndefined());
        });
      });
      let closed = false;
      let stagedBefore = 0;
      const steps: [number, () => void][] = [
        [0, () => fixture.offer()],
        [6, () => fixture.chunk('history', fixture.history())],
        [8, () => fixture.chunk('tables', fixture.sessions())],
        [10, () => fixture.chunk('end', fixture.applied())],
      ];
      for (const [dueMs, run] of steps) fixture.world.time.after(dueMs, run);
      fixture.run(100);
      expect(closed).toBe(true);
      expect(fixture.target.staged).toHaveLength(stagedBefore);
      if (fixture.target.staged.length > 0) continue;
      fixture.target.restart();
      fixture.begin();
      const [cursor] = fixture.take().slice(-1);
      expect(['cursor 0.0', `cursor ${fixture.source.stateMachine.revision}.0`]).toContain(cursor);
      if (cursor === 'cursor 0.0') fixture.chunk('history', fixture.history());
      fixture.run(20);
      fixture.chunk('tables', fixture.sessions());
      fixture.run(20);
      fixture.chunk('end', fixture.applied());
      fixture.run(20);
      fixture.expectStaged();
    }
  });

  test('ignores later frames, and leaves no timer', () => {
    const fixture = new Fixture();
    fixture.target.receiver.close(() => undefined);
    fixture.run(10);
    fixture.offer();
    fixture.chunk('history', fixture.history());
    expect(fixture.take()).toEqual([]);
    fixture.run(60 * minuteMs);
    expect(fixture.target.stores.removed).toEqual([]);
  });
});
