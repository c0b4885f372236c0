// Heavy reads are charged for their bytes before reading, and long ones run in pieces that yield to others.
// Costs are measured by counters, never by time.

import { describe, expect, test } from 'vitest';
import type { ClientCommand, Command } from '../../../src/kv/commands.js';
import type { ErrorResponse } from '../../../src/wire/clients/responses.js';
import type { CountRequest, GetRequest, LeasesRequest } from '../../../src/wire/clients/requests.js';
import { command, ifRevision, put } from '../../kv/helpers.js';
import { FakeCaller } from './websocket-world.js';
import { HeavyWorld } from './heavy-world.js';

const mebibyte = 1_048_576;
const serializable = { consistency: { kind: 'serializable' }, minRevision: 0 } as const;
const allLeases = { kind: 'leases', after: 0, limit: 1 } as const;

function get(requestId: number, key: string, revision = 0): GetRequest {
  return { kind: 'get', requestId, timeoutMs: 1_000, ...serializable, revision, key };
}

function count(requestId: number, revision: number): CountRequest {
  return { kind: 'count', requestId, timeoutMs: 1_000, ...serializable, revision, start: 'k', end: undefined };
}

function bigPut(sequence: number, key: string, valueBytes: number): Command {
  return command({ kind: 'put', key, value: new Uint8Array(valueBytes) }, sequence);
}

function conflictingWrite(caller: FakeCaller, requestId: number) {
  const decoded = command(put('big', 'v', ifRevision(9_999)), requestId) as ClientCommand;
  return { caller, requestId, encodedCommand: new Uint8Array(0), command: decoded, arrivedMs: 0, timeoutMs: 10_000 };
}

describe('conflicts on a large value', () => {
  const conflict = { code: 'CONFLICT', revision: 1, count: 0 } as const;

  test('read nothing while their send buffer is full', () => {
    const world = new HeavyWorld();
    world.apply(bigPut(1, 'big', mebibyte));
    const caller = new FakeCaller();
    caller.writableBytes = 0;
    for (let id = 1; id <= 32_000; id++) world.requests.respondToWrite(conflictingWrite(caller, id), conflict);
    world.ticks(10);
    expect(world.store.bytesRead).toBeLessThan(32_000 * 100);
    expect(caller.responses).toEqual([]);
    // A client that does not read in time gets a retryable error, and no value is read for it.
    world.time.run(5_100);
    expect(world.store.bytesRead).toBeLessThan(32_000 * 100);
    expect(caller.responses.length).toBe(32_000);
    expect(caller.responses[0]).toMatchObject({ kind: 'error', code: 'OVERLOADED', outcome: 'none' });
    expect(world.machine.pinnedMemtableCount).toBe(0);
  });

  test('are rejected together without creating an error for each', () => {
    const world = new HeavyWorld();
    const errors: unknown[] = [];
    const slow = new FakeCaller();
    const gone = new FakeCaller();
    slow.writableBytes = 0;
    gone.writableBytes = 0;
    for (const caller of [slow, gone]) {
      for (let requestId = 1; requestId <= 1_000; requestId++) {
        const give = (error: Error | undefined): void => void errors.push(error);
        world.reads.readDeferred({
          caller,
          requestId,
          deadlineMs: 1_000,
          key: 'big',
          revision: 1,
          deliver: give,
        });
      }
    }
    gone.isGone = true;
    world.time.run(5_100);
    expect(errors).toHaveLength(2_000);
    expect([...new Set(errors)]).toMatchObject([{ code: 'ABORTED' }, { code: 'OVERLOADED' }]);
  });

  test('return the value, a few at a time, while the send buffer has space', () => {
    const world = new HeavyWorld();
    world.apply(bigPut(1, 'big', mebibyte));
    world.apply(bigPut(2, 'big', 10));
    const caller = new FakeCaller();
    for (let id = 1; id <= 100; id++) world.requests.respondToWrite(conflictingWrite(caller, id), conflict);
    for (let before = 0; caller.responses.length < 100;) {
      world.tick();
      expect(caller.responses.length - before).toBeLessThanOrEqual(4);
      before = caller.responses.length;
    }
    for (const [at, response] of caller.responses.entries()) {
      expect(response).toMatchObject({ kind: 'written', requestId: at + 1, code: 'CONFLICT' });
      // The value at the time the condition was evaluated.
      expect(response.kind === 'written' && response.current?.value.length).toBe(mebibyte);
    }
  });

  test('get an immediate response if the value is small, up to the budget of one tick', () => {
    const world = new HeavyWorld();
    world.apply(bigPut(1, 'big', 16_384));
    const caller = new FakeCaller();
    for (let id = 1; id <= 100; id++) world.requests.respondToWrite(conflictingWrite(caller, id), conflict);
    expect(caller.responses.length).toBe(64);
    world.ticks(200);
    expect(caller.responses.length).toBe(100);
  });
});

describe('reads of large values', () => {
  test('wait for space in their send buffer, while others overtake them', () => {
    const world = new HeavyWorld();
    world.apply(bigPut(1, 'big', mebibyte), command(put('small', 'v'), 2));
    const [slow, quick] = [new FakeCaller(), new FakeCaller()];
    slow.writableBytes = 0;
    for (let id = 1; id <= 1_000; id++) world.requests.receive(slow, get(id, 'big'));
    world.requests.receive(quick, get(1, 'small'));
    world.requests.receive(quick, get(2, 'big'));
    world.ticks(10);
    expect(slow.responses).toEqual([]);
    expect(quick.responses.map(({ requestId }) => requestId)).toEqual([1, 2]);
    expect(world.store.bytesRead).toBeLessThan(2 * mebibyte);
    slow.writableBytes = 1;
    world.reads.onDrained();
    world.ticks(5);
    expect(slow.responses.length).toBeGreaterThan(0);
  });

  const cacheBytesMax = 48 * mebibyte;

  /** The length of the value, or the code of the error. */
  function lengthOf(world: HeavyWorld, revision = 0): number | string | undefined {
    const caller = new FakeCaller();
    world.requests.receive(caller, get(1, 'big', revision));
    world.ticks(10);
    const [response] = caller.responses;
    return response?.kind === 'getResponse' ? response.record?.value.length : (response as ErrorResponse).code;
  }

  test('are served from the cache the next time, at revisions that had the value', () => {
    const world = new HeavyWorld(cacheBytesMax);
    world.apply(bigPut(1, 'big', 100_000));
    world.apply(bigPut(2, 'big', mebibyte));
    expect([lengthOf(world), lengthOf(world), lengthOf(world, 2)]).toEqual([mebibyte, mebibyte, mebibyte]);
    expect(world.store.bytesRead).toBeLessThan(2 * mebibyte);
    expect([lengthOf(world, 1), lengthOf(world, 3)]).toEqual([100_000, 'FUTURE_REVISION']);
    world.apply(bigPut(3, 'big', 200_000));
    expect([lengthOf(world), lengthOf(world, 2), lengthOf(world)]).toEqual([200_000, mebibyte, 200_000]);
  });

  test('are not cached if their key was written during the read', () => {
    for (let rounds = 1; rounds < 6; rounds++) {
      const world = new HeavyWorld(cacheBytesMax);
      world.apply(bigPut(1, 'big', mebibyte));
      world.requests.receive(new FakeCaller(), get(1, 'big'));
      for (let round = 0; round < rounds; round++) {
        world.store.drain();
        world.time.run(0);
      }
      world.apply(command({ kind: 'put', key: 'big', value: Buffer.alloc(100_000, 1) }, 2));
      world.ticks(10);
      expect(world.machine.get('big')?.value.every((byte) => byte === 1)).toBe(true);
    }
  });

  test.each([
    ['that the cache has', (id: number) => get(id, 'big')],
    ['and of all leases', (id: number): LeasesRequest => ({ ...get(id, ''), ...allLeases })],
  ])('%s stop once their send buffer is full', (_name, requestOf) => {
    const world = new HeavyWorld(cacheBytesMax);
    world.apply(bigPut(1, 'big', mebibyte));
    lengthOf(world);
    const caller = new FakeCaller();
    // Like a real connection, it counts responses only at the end of their tick.
    const response = caller.respond.bind(caller);
    caller.respond = (frame) => {
      response(frame);
      world.time.timers.defer(() => (caller.writableBytes = 0));
    };
    for (let id = 1; id <= 100; id++) world.requests.receive(caller, requestOf(id));
    world.ticks(10);
    expect(caller.responses.length).toBe(4);
  });
});

describe('a read at an old revision', () => {
  const keys = 40;
  const valueBytes = 100_000;

  /** Keys at revision 1, each then written often, with large values. */
  function history(): HeavyWorld {
    const world = new HeavyWorld(32_768);
    let sequence = 0;
    for (let round = 0; round < 5; round++) {
      for (let key = 0; key < keys; key++) world.apply(bigPut(++sequence, `k${key}`, valueBytes));
    }
    // These long keys overflow the count cache's journal, so a count at an earlier revision must read history.
    for (const letter of 'abcde') world.apply(command(put(letter.repeat(4_000), 'v'), ++sequence));
    return world;
  }

  test('reads in bounded pieces, pins no memtable between them, and returns the old values', () => {
    const world = history();
    const caller = new FakeCaller();
    world.requests.receive(caller, count(1, keys));
    let rounds = 0;
    for (; caller.responses.length === 0; rounds++) {
      world.tick();
      // Applied meanwhile: its memtable is freed once flushed, despite reads in progress.
      world.apply(command(put('other', 'v'), 1_000 + rounds));
      expect(world.machine.pinnedMemtableCount).toBe(0);
    }
    expect(rounds).toBeGreaterThan(10);
    expect(world.store.bytesAtOnceMax).toBeLessThanOrEqual(mebibyte + valueBytes);
    expect(caller.responses).toEqual([{ kind: 'counted', requestId: 1, revision: keys, count: keys }]);
  });

  test('shares a byte budget with concurrent reads', () => {
    const world = history();
    const callers = Array.from({ length: 8 }, () => new FakeCaller());
    for (const caller of callers) {
      world.requests.receive(caller, count(1, keys));
      world.requests.receive(caller, count(2, keys));
    }
    let atOnceMax = 0;
    while (callers.some(({ responses }) => responses.length < 2)) {
      const { bytesRead } = world.store;
      world.tick();
      atOnceMax = Math.max(atOnceMax, world.store.bytesRead - bytesRead);
    }
    expect(atOnceMax).toBeGreaterThan(mebibyte);
    expect(atOnceMax).toBeLessThan(2.5 * mebibyte);
    for (const { responses } of callers) {
      const counted = { kind: 'counted', revision: keys, count: keys };
      expect(responses.toSorted((a, b) => a.requestId - b.requestId)).toEqual(
        [1, 2].map((requestId) => ({ ...counted, requestId })),
      );
    }
  });

  test('is aborted between two pieces when it is cancelled or times out', () => {
    for (const end of [
      (_world: HeavyWorld, caller: FakeCaller): void => void (caller.isGone = true),
      (_world: HeavyWorld, caller: FakeCaller): void => void caller.cancelled.add(1),
      (world: HeavyWorld): void => void world.time.run(1_000),
    ]) {
      const world = history();
      const caller = new FakeCaller();
      world.requests.receive(caller, count(1, keys));
      world.ticks(4);
      const { fetches } = world.store;
      expect(fetches).toBeGreaterThan(0);
      end(world, caller);
      world.ticks(20);
      expect(world.store.fetches - fetches).toBeLessThanOrEqual(1);
      expect(caller.responses).toMatchObject([{ kind: 'error', requestId: 1 }]);
      expect([world.reads.pendingReadCount, world.machine.pinnedMemtableCount]).toEqual([0, 0]);
    }
  });

  test('delays other reads by at most one slice', () => {
    const world = history();
    const [heavy, light] = [new FakeCaller(), new FakeCaller()];
    for (let id = 1; id <= 100; id++) world.requests.receive(heavy, count(id, keys));
    world.ticks(4);
    world.requests.receive(light, get(1, 'k0', 1));
    world.requests.receive(light, count(2, 0));
    world.ticks(8);
    expect(heavy.responses).toEqual([]);
    expect(light.responses.map(({ kind, requestId }) => [kind, requestId])).toContainEqual(['counted', 2]);
  });

  test('of a frequently written key runs in steps and returns the old value', () => {
    const world = new HeavyWorld();
    for (let round = 1; round <= 500; round++) world.apply(command(put('hot', `v${round}`), round));
    const caller = new FakeCaller();
    const before = world.store.getSyncCount;
    world.requests.receive(caller, get(1, 'hot', 3));
    world.reads.flush();
    world.time.run(0, () => world.store.getSyncCount > before);
    expect(world.store.getSyncCount - before).toBeLessThan(20);
    expect(caller.responses).toEqual([]);
    world.ticks(20);
    const [response] = caller.responses;
    expect(response?.kind === 'getResponse' && Buffer.from(response.record?.value ?? []).toString()).toBe('v3');
  });
});
