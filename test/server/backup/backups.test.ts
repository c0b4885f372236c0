// Online backups: when they start, what they hold in memory, and how they end.

import { describe, expect, test } from 'vitest';
import { Backups } from '../../../src/server/backup/backups.js';
import { backupPeriod } from '../../../src/server/backup/periods.js';
import type { StreamSink, StreamSource } from '../../../src/server/api/streams.js';
import { encodeBackupRequest } from '../../../src/wire/clients/backups.js';
import { partsOf, versionsIn } from '../../backup/samples.js';
import { VirtualTime } from '../../fake-time.js';
import { Bench, put } from '../../kv/helpers.js';

/** A reader that pulls frames on demand. */
class Reader implements StreamSink {
  readonly frames: Uint8Array[] = [];
  source: StreamSource | undefined;
  isDry = false;
  ending: string | undefined;

  wake(): void {
    this.isDry = false;
  }

  end(code: string): void {
    this.ending ??= code;
  }

  take(): boolean {
    if (this.isDry || this.ending !== undefined) return false;
    this.isDry = true;
    const frame = this.source?.next();
    if (frame === undefined) return false;
    this.isDry = false;
    this.frames.push(frame);
    return true;
  }
}

class World {
  readonly time = new VirtualTime();
  readonly bench = new Bench();
  readonly failures: Error[] = [];
  /** How often an immediate flush was requested. */
  flushRequests = 0;
  readonly backups: Backups;
  private requested: (() => void)[] = [];

  constructor() {
    const { bench, time } = this;
    this.backups = new Backups(
      {
        env: time,
        nodeId: 'n1',
        bootstrap: { clusterId: 'c', members: [], formatLevel: 4 },
        fail: (error) => void this.failures.push(error),
        stateMachine: bench.machine,
      },
      {
        await: (reached) => {
          const request = (): void => reached(0);
          this.requested.push(request);
          return () => (this.requested = this.requested.filter((other) => other !== request));
        },
      },
      { flushSoon: () => void this.flushRequests++, openView: () => bench.store.openView() },
      'shop',
    );
  }

  open(currentOnly = false): Reader {
    const reader = new Reader();
    reader.source = this.backups.open(encodeBackupRequest({ currentOnly }), reader);
    return reader;
  }

  /** Confirms the pending read barrier. */
  confirm(): void {
    for (const request of this.requested.splice(0)) request();
  }

  settle(): void {
    for (let round = 0; round < 20; round++) {
      this.bench.store.drain();
      this.time.run(5);
    }
  }

  write(): void {
    this.bench.write();
    this.backups.onStoreWritten();
  }
}

const keysOf = ({ frames }: Reader): string[] => versionsIn(partsOf(Buffer.concat(frames))).map(({ key }) => key);

function readAll(world: World, reader: Reader): void {
  for (let quiet = 0; quiet < 5 && reader.ending === undefined; quiet++) {
    world.settle();
    while (reader.take()) quiet = 0;
  }
}

describe('an online backup', () => {
  test('waits for the read barrier, and until the store holds what was applied by then', () => {
    const world = new World();
    world.bench.run(put('a', '1'));
    world.write();
    const reader = world.open();
    world.settle();
    expect(reader.take()).toBe(false);
    world.bench.run(put('b', '1'));
    expect(world.flushRequests).toBe(0);
    world.confirm();
    expect(world.flushRequests).toBe(1);
    world.settle();
    reader.wake();
    expect(reader.take()).toBe(false);
    world.write();
    world.bench.run(put('c', '1'));
    readAll(world, reader);
    expect([reader.ending, keysOf(reader)]).toEqual(['OK', ['a', 'b']]);
  });

  test('does not cover the time in which it waited, because it may lack the writes of that time', () => {
    const world = new World();
    world.bench.nowMs = 0;
    world.bench.run(put('a', '1'));
    world.write();
    world.time.run(1_000);
    const requestedMs = world.time.clock.wallMs();
    const reader = world.open();
    world.time.run(5_000);
    world.confirm();
    readAll(world, reader);
    const [first] = partsOf(Buffer.concat(reader.frames));
    expect(first?.kind === 'header' && backupPeriod(first.header).endMs).toBe(requestedMs);
  });

  test('reads ahead of its reader only by a bounded amount', () => {
    const world = new World();
    for (let i = 0; i < 3_000; i++) world.bench.run(put(`k${i}`, 'v'));
    world.write();
    let pages = 0;
    const { openView } = world.bench.store;
    world.bench.store.openView = () => {
      const view = openView.call(world.bench.store);
      const { fetchRange } = view;
      return { ...view, fetchRange: (range, done) => (pages++, fetchRange(range, done)) };
    };
    const reader = world.open();
    world.confirm();
    world.settle();
    // The applied record, the TTL leases, the revision timestamps and their end, the size, and the start of history.
    expect(pages).toBe(6);
    readAll(world, reader);
    expect(keysOf(reader)).toHaveLength(3_000);
    expect(pages).toBeGreaterThan(7);
  });

  test('stops the node when the store is corrupt', () => {
    const world = new World();
    for (const key of ['a', 'b', 'c']) world.bench.run(put(key, 'value'));
    world.write();
    const [, second = ''] = [...world.bench.store.records.keys()].filter((key) => key.startsWith('V/'));
    const record = Buffer.from(world.bench.store.records.get(second) ?? []);
    record[record.length - 1] = 0;
    world.bench.store.records.set(second, record);
    const reader = world.open();
    world.confirm();
    readAll(world, reader);
    expect(world.failures).toMatchObject([{ code: 'CORRUPT' }]);
    expect(reader.ending).toBeUndefined();
  });

  test('fails when the replica stops, and frees its slot when it is closed', () => {
    const world = new World();
    const readers = [world.open(), world.open()];
    expect(() => world.open()).toThrow(/already serving 2 backups/);
    readers[0]?.source?.close();
    const last = world.open();
    world.backups.halt();
    expect([readers[1]?.ending, last.ending]).toEqual(['UNAVAILABLE', 'UNAVAILABLE']);
    readers[1]?.source?.close();
    expect(() => world.open()).toThrow(/restart the backup/);
  });
});
