// While the store is slow, reads and the applier fetch their records asynchronously, and get the same results as
// on a fast store. The store counts the reads that would have blocked the event loop.

import { describe, expect, test, vi } from 'vitest';
import { assertDefined } from '../../../src/base/assert.js';
import type {
  ClientCommand,
  ClientOperation,
  Command,
  CommandResult,
  TransactionStep,
} from '../../../src/kv/commands.js';
import { currentFormatSupport } from '../../../src/kv/format-level.js';
import { PinnedView } from '../../../src/kv/pinned-view.js';
import { subRevisionMax } from '../../../src/kv/records/schema.js';
import { CurrentVersionFilter } from '../../../src/kv/snapshot/current-versions.js';
import { queuedDiskGetsMax, queuedDiskGetsPerCallerMax } from '../../../src/server/api/disk-gets.js';
import { Applier } from '../../../src/server/replica/applier.js';
import type { GetRequest } from '../../../src/wire/clients/requests.js';
import { VirtualTime } from '../../fake-time.js';
import type { SlowDatabases } from '../../kv/fake-store.js';
import { Bench, bytes, command, del, ifRevision, openMachine, put, text } from '../../kv/helpers.js';
import { HeavyWorld } from './heavy-world.js';
import { FakeCaller } from './websocket-world.js';

const request = { timeoutMs: 1_000, consistency: { kind: 'serializable' }, minRevision: 0 } as const;

function get(requestId: number, key: string, revision = 0): GetRequest {
  return { kind: 'get', requestId, ...request, revision, key };
}

function valuesOf({ responses }: FakeCaller): (string | undefined)[] {
  return responses.map((frame) => {
    if (frame.kind === 'getResponse') return text(frame.record);
    return frame.kind === 'error' ? frame.code : frame.kind;
  });
}

/** The store holds `a` with the values 1 to 20 at those revisions, and then `b`. */
function readWorld(slowDatabases: SlowDatabases, cacheBytesMax = 0): HeavyWorld {
  const world = new HeavyWorld(cacheBytesMax);
  for (let revision = 1; revision <= 20; revision++) world.apply(command(put('a', `${revision}`), revision));
  world.apply(command(put('b', 'b'), 21));
  world.store.slowDatabases = slowDatabases;
  return world;
}

describe('reads on a slow store', () => {
  test.each(['main', 'history', 'both'] as const)('never block, and respond as on a fast one: %s', (slow) => {
    const [expected, found] = (['none', slow] as const).map((slowDatabases) => {
      const world = readWorld(slowDatabases);
      const caller = new FakeCaller();
      for (let revision = 0; revision <= 22; revision++) world.reads.submit(caller, get(revision, 'a', revision));
      world.reads.submit(caller, get(30, 'missing'));
      world.reads.submit(caller, { kind: 'history', requestId: 31, ...request, key: 'a', revision: 9, limit: 5 });
      const span = { start: 'a', end: 'c', limit: 9, reverse: false, keysOnly: false };
      world.reads.submit(caller, { kind: 'range', requestId: 32, ...request, ...span, revision: 3 });
      const conflicting = command(put('a', 'v', ifRevision(99)), 22) as ClientCommand;
      world.requests.respondToWrite(
        {
          caller,
          requestId: 33,
          encodedCommand: new Uint8Array(0),
          command: conflicting,
          arrivedMs: 0,
          timeoutMs: 10_000,
        },
        { code: 'CONFLICT', revision: 12, count: 0 },
      );
      world.ticks(30);
      expect(world.store.blockedReadCount).toBe(0);
      return caller.responses.toSorted((a, b) => a.requestId - b.requestId);
    });
    expect(expected).toHaveLength(27);
    expect(found).toEqual(expected);
  });

  test('the response to a transaction fetches its keys in batches', () => {
    const success = Array.from({ length: 600 }, (_, at): TransactionStep => ({
      kind: at % 2 ? 'get' : 'delete',
      key: `k${at}`,
    }));
    const [expected, found] = (['none', 'both'] as const).map((slowDatabases) => {
      const world = new HeavyWorld(0);
      for (let at = 0; at < 600; at++) world.apply(command(put(`k${at}`, `${at}`), at + 1));
      const write = command({ kind: 'transaction', compare: [], success, failure: [] }, 601) as ClientCommand;
      const entry = { index: 601, term: 1, times: { clusterTimeMs: 0, wallTimeMs: 0 }, commands: [write] };
      while (world.machine.applyEntry(entry).kind === 'more');
      world.settleStore();
      world.store.slowDatabases = slowDatabases;
      const caller = new FakeCaller();
      world.requests.respondToWrite(
        { caller, requestId: 1, encodedCommand: new Uint8Array(0), command: write, arrivedMs: 0, timeoutMs: 10_000 },
        { code: 'OK', revision: 601, count: 300, path: '\x01' },
      );
      world.ticks(40);
      expect(world.store.blockedReadCount).toBe(0);
      expect(world.store.fetches).toBeLessThan(100);
      return caller.responses;
    });
    expect(expected).toMatchObject([{ results: { length: 600, 0: { count: 1 } } }]);
    expect(found).toEqual(expected);
  });

  test('a cached get does not wait for the gets before it', () => {
    const world = readWorld('both', 1_000_000);
    const caller = new FakeCaller();
    world.machine.get('b');
    world.reads.submit(caller, get(1, 'a'));
    world.reads.submit(caller, get(2, 'b'));
    world.time.run(0);
    expect(valuesOf(caller)).toEqual(['b']);
    world.tick();
    expect(valuesOf(caller)).toEqual(['b', '20']);
  });

  test('a fetched head does not hide a write that was flushed during the fetch', () => {
    const world = readWorld('main');
    const { machine, store } = world;
    const caller = new FakeCaller();
    world.reads.submit(caller, get(1, 'a'));
    world.time.run(0);
    const times = { clusterTimeMs: 0, wallTimeMs: 0 };
    machine.applyEntry({ index: 22, term: 1, times, commands: [command(put('a', 'new'), 22)] });
    store.writeBatch(machine.freeze() ?? [], () => machine.onFlushCompleted());
    // The batch completes before the fetch, which has read the old head.
    while (store.waiting > 1) store.step(1);
    expect(machine.durableAppliedIndex).toBe(22);
    world.tick();
    expect(valuesOf(caller)).toEqual(['new']);
    expect(machine.pinnedMemtableCount).toBe(0);
    expect(text(machine.get('a'))).toBe('new');
  });

  test('a get whose revision is compacted during the fetch is rejected', () => {
    const world = readWorld('history');
    const caller = new FakeCaller();
    world.reads.submit(caller, get(1, 'a', 2));
    world.time.run(0);
    world.apply({ kind: 'compactHistory', revision: 21 });
    expect(valuesOf(caller)).toEqual(['COMPACTED']);
  });

  test('a disk that hangs gets few fetches, and its gets are rejected once, in time for a retry', () => {
    const world = readWorld('both');
    const caller = new FakeCaller();
    for (let id = 0; id < 1_000; id++) world.reads.submit(caller, get(id, `key ${id}`));
    world.time.run(600);
    expect(world.store.waiting).toBeLessThanOrEqual(16);
    expect(world.reads.pendingReadCount).toBe(0);
    expect(new Set(valuesOf(caller))).toEqual(new Set(['UNAVAILABLE']));
    world.ticks(5);
    expect(caller.responses).toHaveLength(1_000);
  });

  test('a running get with a long timeout waits 3 s, and a later store failure still stops the node', () => {
    const world = readWorld('both');
    const caller = new FakeCaller();
    const prefetch = vi.spyOn(world.machine, 'prefetch');
    world.reads.submit(caller, { ...get(1, 'a'), timeoutMs: 60_000 });
    world.time.run(2_900);
    expect(valuesOf(caller)).toEqual([]);
    world.time.run(200);
    expect(valuesOf(caller)).toEqual(['UNAVAILABLE']);
    expect(() => prefetch.mock.calls[0]?.[1](new Error('disk failure'))).toThrow('disk failure');
  });

  test('a burst beyond the queue limit is served in full, and does not delay another caller', () => {
    const world = readWorld('both');
    const [busy, other] = [new FakeCaller(), new FakeCaller()];
    const count = queuedDiskGetsMax + 100;
    for (let id = 0; id < count; id++) world.reads.submit(busy, get(id, `key ${id}`));
    world.reads.submit(other, get(1, 'a'));
    world.time.run(0);
    while (other.responses.length === 0 && world.store.waiting > 0) world.store.step();
    expect(valuesOf(other)).toEqual(['20']);
    expect(busy.responses.length).toBeLessThan(queuedDiskGetsPerCallerMax / 2);
    for (let tick = 0; tick < count && world.reads.pendingReadCount > 0; tick++) world.tick();
    expect(valuesOf(busy)).toEqual(new Array(count).fill(undefined));
  });

  test('nothing is sent or fetched for waiting gets after a halt', () => {
    const world = readWorld('both');
    const caller = new FakeCaller();
    for (let id = 0; id < 1_000; id++) world.reads.submit(caller, get(id, `key ${id}`));
    world.time.run(0);
    world.reads.halt();
    world.ticks(5);
    expect(caller.responses).toEqual([]);
    expect(world.store.fetches).toBeLessThanOrEqual(24);
  });
});

describe('applying on a slow store', () => {
  const keys = Array.from({ length: 700 }, (_, at) => `key/${at}`);
  const leaseId = 7;

  function transaction(success: readonly TransactionStep[]): ClientOperation {
    return { kind: 'transaction', compare: [], success, failure: [] };
  }

  /**
   * Applies one entry per list of operations, with an empty cache over a store that holds `keys` under a lease.
   * The store becomes slow with the given read. With `flushEvery`, each time that many entries are flushed.
   */
  function apply(
    entries: readonly (readonly ClientOperation[])[],
    slow: SlowDatabases,
    slowFromRead = 0,
    flushEvery = Infinity,
  ) {
    const bench = new Bench();
    bench.run({ kind: 'grantLease', leaseId, ttlMs: 60_000 });
    bench.runAll(keys.map((key) => ({ kind: 'put', key, value: bytes('1'), leaseId })));
    bench.write();
    const { store } = bench;
    const machine = openMachine(store, 0);
    const firstSlowRead = store.getSyncCount + slowFromRead;
    Object.defineProperty(store, 'slowDatabases', { get: () => (store.getSyncCount >= firstSlowRead ? slow : 'none') });
    const first = machine.appliedIndex + 1;
    let sequence = 0;
    const commands = entries.map((operations): Command[] => operations.map((each) => command(each, ++sequence)));
    const results: CommandResult[] = [];
    const stats = { fetchRounds: 0, blockedPerTickMax: 0, slicesBetweenEntries: 0, pinnedMax: 0, decodedEntries: 0 };
    const fetchMany = vi.spyOn(store, 'fetchMany');
    const isFlushDue = (): boolean => machine.appliedIndex - machine.durableAppliedIndex >= flushEvery;
    const time = new VirtualTime();
    const applier: Applier = new Applier(
      {
        env: time,
        config: { sliceMs: 2 },
        formatSupport: currentFormatSupport,
        stateMachine: machine,
        store,
        fail: (error) => expect.unreachable(error.message),
      },
      {
        proposedEntries: {
          findBatch: (index) => {
            stats.decodedEntries++;
            const writes = (commands[index - first] ?? []).map((each) => ({ command: each as ClientCommand }));
            return { times: { clusterTimeMs: 0, wallTimeMs: 0 }, writes };
          },
        },
        isStoreBehind: isFlushDue,
        onEntryApplied: (_index, _term, each) => results.push(...each),
        onSliceApplied: () => void (stats.slicesBetweenEntries += applier.isMidEntry ? 0 : 1),
      },
    );
    applier.enqueue(entries.map((_, at) => ({ index: first + at, term: 1, kind: 'command', payload: bytes('') })));
    while (results.length < sequence) {
      const before = store.blockedReadCount;
      let ticks = 0;
      time.run(0, () => ticks++ === 1);
      stats.blockedPerTickMax = Math.max(stats.blockedPerTickMax, store.blockedReadCount - before);
      if (store.waiting > 0) stats.fetchRounds++;
      for (let left = store.waiting; left > 0; left--) store.step();
      if (!isFlushDue()) continue;
      store.writeBatch(machine.freeze() ?? [], () => machine.onFlushCompleted());
      store.drain();
      stats.pinnedMax = Math.max(stats.pinnedMax, machine.pinnedMemtableCount);
      applier.resume();
    }
    const blockedReads = store.blockedReadCount;
    store.writeBatch(machine.freeze() ?? [], () => machine.onFlushCompleted());
    store.drain();
    expect(machine.pinnedMemtableCount).toBe(0);
    const fetchedRecords = fetchMany.mock.calls.flatMap(([storeKeys]) => storeKeys).length;
    return { outcome: { results, stateHash: machine.stateHash }, blockedReads, fetchedRecords, ...stats };
  }

  const increments = keys.map((key): TransactionStep => ({
    kind: 'mutate',
    key,
    how: 'increment',
    operand: bytes('1'),
  }));
  const workloads: [string, ClientOperation[][]][] = [
    ['puts and deletes', [keys.flatMap((key, at) => [at % 2 === 0 ? put(key, '2') : del(key), put(`new/${at}`, '')])]],
    ['an entry per put', keys.slice(0, 300).map((key) => [put(key, '2', ifRevision(3))])],
    ['atomic updates', [[transaction(increments)]]],
    ['a range delete in a transaction', [[transaction([{ kind: 'deleteRange', start: 'key/', end: 'key0' }])]]],
    ['the end of a lease', [[{ kind: 'revokeLease', leaseId }]]],
  ];

  test.each(workloads)('%s: keys are fetched in batches, with the same outcome', (_name, entries) => {
    const { outcome } = apply(entries, 'none');
    for (const [slow, slowFromRead] of [
      ['both', 0],
      ['history', 0],
      ['both', 9],
    ] as const) {
      const found = apply(entries, slow, slowFromRead);
      expect(found.outcome).toEqual(outcome);
      // A read blocks when the store becomes slow, and before a command knows the keys of its range or lease.
      expect(found.blockedReads).toBeLessThanOrEqual(3);
      expect(found.fetchRounds).toBeLessThan(30);
    }
  });

  const compareValues: ClientOperation = {
    kind: 'transaction',
    compare: [{ kind: 'value', of: { start: 'key/10', end: 'key/11' }, relation: '=', value: bytes('1') }],
    success: [],
    failure: [],
  };

  test('lookups that cannot be prefetched run one per tick, and leave moments for a flush', () => {
    const entries = [[compareValues], [compareValues], [compareValues]];
    const found = apply(entries, 'both');
    expect(found.outcome).toEqual(apply(entries, 'none').outcome);
    expect(found).toMatchObject({ blockedReads: 33, blockedPerTickMax: 1, slicesBetweenEntries: 3 });
  });

  test('long entries that follow each other leave moments for a flush on a fast store too', () => {
    const entries = [[transaction(increments)], [{ kind: 'revokeLease', leaseId }]] as const;
    expect(apply(entries, 'none')).toMatchObject({ slicesBetweenEntries: 2 });
  });

  test('a prefetch is renewed after a flush, so that flushed memtables do not accumulate', () => {
    const entries = Array.from({ length: 305 }, (_, at) => [transaction(increments.slice(at % 7, (at % 7) + 2))]);
    const found = apply(entries, 'both', 0, 10);
    expect(found.outcome).toEqual(apply(entries, 'none').outcome);
    expect(found).toMatchObject({ pinnedMax: 1, decodedEntries: 305, blockedReads: 0 });
  });

  test('the keys that a transaction writes are not fetched again and again while it is planned', () => {
    const entries = [[transaction([{ kind: 'deleteRange', start: 'key/2', end: 'key/5' }, compareValues])]];
    const found = apply(entries, 'both');
    expect(found.outcome).toEqual(apply(entries, 'none').outcome);
    expect(found.fetchedRecords).toBeLessThan(keys.length);
  });

  test('a transaction that fails in two ways has the same result as on a fast store', () => {
    const failing = transaction([
      ...new Array<TransactionStep>(100).fill({ kind: 'deleteRange', start: 'key/1', end: 'key0', bulk: true }),
      { kind: 'putStamped', prefix: 'queue/', value: bytes('') },
      { kind: 'put', key: 'key/0', value: bytes(''), keepValue: true, leaseId: 8 },
    ]);
    const { outcome } = apply([[failing]], 'none');
    expect(outcome.results).toMatchObject([{ code: 'TOO_LARGE' }]);
    expect(apply([[failing]], 'both', 1).outcome).toEqual(outcome);
  });
});

describe('previous values for watchers on a slow store', () => {
  /** Two keys were overwritten at revisions 3 and 4, and a watcher has asked for the previous value of the first. */
  function watchedBench(): Bench {
    const bench = new Bench();
    bench.runAll([put('watched/a', '1'), put('other/a', '1'), put('watched/a', '2'), put('other/a', '2')]);
    bench.run(put('last', ''));
    const [version] = bench.machine.recentRevisions(2)?.versions ?? [];
    bench.write();
    bench.store.slowDatabases = 'history';
    bench.machine.previousRecord(assertDefined(version, 'the change'));
    bench.store.blockedReadCount = 0;
    return bench;
  }

  test('are prefetched with history and with writes, only where they have been requested', () => {
    const { machine, store } = watchedBench();
    const values: (string | undefined)[] = [];
    machine.readRevisions({ revision: 2, sub: subRevisionMax }, 5, (_error, { versions }) => {
      values.push(...versions.map((version) => `${text(machine.previousRecord(version))} ${store.blockedReadCount}`));
    });
    store.drain();
    expect(values).toEqual(['1 0', '1 1']);
    expect(machine.lookupsFor([command(put('watched/b', ''), 1), command(put('third/a', ''), 2)])).toHaveLength(1);
    const many = Array.from({ length: 100 }, (_, at) => command(put(`watched/${at}`, ''), at + 1));
    expect(machine.lookupsFor(many).length).toBeLessThan(10);
  });

  test('history that is compacted during the prefetch is not delivered', () => {
    const bench = watchedBench();
    const done = vi.fn();
    bench.machine.readRevisions({ revision: 2, sub: subRevisionMax }, 5, done);
    const prefetches = vi.spyOn(bench.store, 'fetchMany');
    while (bench.store.waiting > 0 && prefetches.mock.calls.length === 0) bench.store.step();
    bench.one({ kind: 'compactHistory', revision: 4 });
    bench.store.drain();
    expect(done.mock.calls).toMatchObject([[{ code: 'COMPACTED' }, { versions: [] }]]);
  });
});

test('a backup of the current versions fetches the heads that it then reads synchronously', () => {
  const bench = new Bench();
  bench.run(put('a', '1'));
  const versions = bench.machine.recentRevisions(0)?.versions ?? [];
  bench.write();
  const { store } = bench;
  store.slowDatabases = 'main';
  const [fetchMany, done] = [vi.spyOn(store, 'fetchMany'), vi.fn()];
  new CurrentVersionFilter(new PinnedView(store, []), 1).select(versions, done);
  expect(fetchMany.mock.calls.flatMap(([keys]) => keys)).toEqual(['L/a']);
  expect(done).not.toHaveBeenCalled();
  store.drain();
  expect(done).toHaveBeenCalledWith(undefined, versions);
});

test('garbage collection on a slow store fetches the records that it then reads synchronously', () => {
  const bench = new Bench();
  bench.runAll([put('a', '1'), del('a'), put('b', '1')]);
  bench.one({ kind: 'compactHistory', revision: 3 });
  bench.write();
  const { store, machine } = bench;
  store.slowDatabases = 'history';
  const [fetchMany, getSync] = [vi.spyOn(store, 'fetchMany'), vi.spyOn(store, 'getSync')];
  machine.gc.readSlice(() => store.writeBatch(machine.gc.takeDeletions(), () => undefined));
  store.drain();
  expect(getSync).toHaveBeenCalledTimes(2);
  expect(fetchMany.mock.calls.flatMap(([keys]) => keys)).toEqual(getSync.mock.calls.flat());
});

test('garbage collection fetches each record once when it needs several rounds', () => {
  const bench = new Bench();
  const keys = Array.from({ length: 300 }, (_, at) => `key/${at}`);
  bench.runAll([...keys.flatMap((key) => [put(key, '1'), del(key)]), put('last', '')]);
  bench.one({ kind: 'compactHistory', revision: 601 });
  bench.write();
  const { store, machine } = bench;
  store.slowDatabases = 'history';
  const [fetchMany, getSync] = [vi.spyOn(store, 'fetchMany'), vi.spyOn(store, 'getSync')];
  machine.gc.readSlice(() => store.writeBatch(machine.gc.takeDeletions(), () => undefined));
  store.drain();
  expect(getSync).toHaveBeenCalledTimes(600);
  expect(fetchMany.mock.calls.flatMap(([each]) => each).toSorted()).toEqual(getSync.mock.calls.flat().toSorted());
});
