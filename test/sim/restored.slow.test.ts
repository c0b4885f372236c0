// Destroys clusters under load and restores them, from an earlier online backup or from the best surviving
// disk. Clients, lock holders and watches continue across the restore.

import { describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { rankBackups } from '../../src/backup/ranking.js';
import { type KvorumClient, KvorumError, type Lock, type Watch } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { iterations } from '../iterations.js';
import { saveDirectoryOf } from './offline-backup.js';
import { injectFaults, injectFault } from './random-faults.js';
import { raisedByMin, raiseOf, type Restored, WriteLedger } from './write-ledger.js';

/** Set `KVORUM_SEEDS` to run more. */
const seeds = Math.max(iterations(12, 6), Number(process.env['KVORUM_SEEDS'] ?? 0));
const keys = ['data/a', 'data/b', 'data/c', 'data/d'];

/** The clients of a scenario and what they observed. */
interface Load {
  readonly c: TestCluster;
  readonly ledger: WriteLedger;
  isOver: boolean;
  readonly wrong: string[];
  /** Each holder's lock handle. */
  readonly held: Lock[];
}

async function write(load: Load, random: Prng, name: string): Promise<void> {
  const { c, ledger } = load;
  const kv = c.client({ timeoutMs: random.pick([100, 1_000, 5_000]) });
  for (let i = 0; !load.isOver; i++) {
    const key = random.pick(keys);
    const noted = { key, calledMs: c.now, token: undefined };
    if (random.chance(0.1)) {
      await ledger.note({ ...noted, value: undefined }, async () => {
        const { deleted, revision } = await kv.delete(key);
        return deleted > 0 ? revision : undefined;
      });
    } else {
      const value = `${name}-${i}`;
      await ledger.note({ ...noted, value }, async () => (await kv.put(key, value)).revision);
    }
    await c.advance(random.integer(1, 60));
  }
}

/** Repeatedly acquires the lock and makes guarded writes. */
async function hold(load: Load, random: Prng, name: string): Promise<void> {
  const { c, ledger, held, wrong } = load;
  const kv = c.client({ timeoutMs: 1_000 });
  for (let i = 0; !load.isOver; i++) {
    await c.advance(10);
    const lock = await kv.lock('job', { ttlMs: 2_000, waitMs: 1_000 }).catch(ignoreFailure);
    if (lock === undefined) continue;
    const { token } = lock;
    // A holder from the old cluster may not know that it is gone. Only its guarded writes are safe then.
    const other = held.find((one) => one.isHeld && one.token > raisedByMin === token > raisedByMin);
    if (other !== undefined) wrong.push(`${c.now}: ${token} has the lock, and ${other.token} still has it`);
    held.push(lock);
    for (let j = 0; j < 4 && !load.isOver; j++) {
      const value = `${name}-${i}-${j}`;
      const noted = { key: 'data/held', value, calledMs: c.now, token };
      await ledger.note(noted, async () => (await kv.put(noted.key, value, { guard: lock })).revision);
      await c.advance(random.integer(1, 300));
    }
    await lock.release().catch(ignoreFailure);
  }
}

interface Watcher {
  /** The entries as the watcher knows them. */
  readonly entries: Map<string, string>;
  /** The reason for each resync, and the cluster in which it happened. */
  readonly resyncs: string[];
}

async function watch(changes: Watch, watcher: Watcher): Promise<void> {
  const { entries, resyncs } = watcher;
  for await (const { kind, isFirst, reason, revision, events } of changes) {
    if (kind === 'resync' && isFirst) {
      resyncs.push(`${reason} ${revision > raisedByMin ? 'new' : 'old'}`);
      entries.clear();
    }
    for (const { keyText, entry } of events) {
      if (entry === undefined) entries.delete(keyText);
      else entries.set(keyText, entry.text());
    }
  }
}

function isStored({ node }: TestCluster['machines'][number]): boolean {
  const state = node?.stateMachine;
  return state?.durableAppliedIndex === state?.appliedIndex;
}

function ignoreFailure(error: unknown): undefined {
  if (!KvorumError.is(error)) throw error;
}

/** Takes an online backup, lets the cluster run for a while, and then destroys it. */
async function loseAll(c: TestCluster, random: Prng, operator: KvorumClient): Promise<Restored> {
  await injectFault(c, random, c.now + random.integer(500, 4_000));
  const making = save(c, operator);
  await injectFaults(c, random, c.now + random.integer(200, 2_000));
  const { pieces, revision } = await making;
  await injectFault(c, random, c.now + random.integer(0, 2_000));
  c.heal();
  const restored = { atMs: c.now, through: revision, isAll: true };
  await c.restore(pieces);
  return restored;
}

async function save(c: TestCluster, kv: KvorumClient): Promise<{ pieces: Uint8Array[]; revision: number }> {
  for (;;) {
    try {
      const pieces = [];
      const backup = await kv.backup({ timeoutMs: 1_000 });
      for await (const piece of backup) pieces.push(piece);
      return { pieces, revision: backup.header.revision };
    } catch (error) {
      ignoreFailure(error);
      await c.advance(100);
    }
  }
}

/** All nodes are lost, but some disks survive. */
async function rescue(c: TestCluster, random: Prng): Promise<Restored> {
  await injectFault(c, random, c.now + random.integer(500, 5_000));
  const left = c.nodes.filter(() => random.chance(0.5));
  const survivors = left.length > 0 ? left : [random.pick(c.nodes)];
  // Anything that a survivor applied was committed. If a majority survives, one of them has every committed
  // entry.
  const applied = survivors.map((node) => c.status(node).revision ?? 0);
  const through = 2 * survivors.length > c.nodes.length ? Infinity : Math.max(...applied);
  const restored = { atMs: c.now, through, isAll: false };
  for (const node of c.nodes) if (c.status(node).state !== 'down') c.kill(node);
  const saved = [];
  for (const node of survivors) saved.push(await saveDirectoryOf(c, node));
  c.heal();
  await c.restore(rankBackups(saved)[0]?.[0]?.pieces ?? []);
  return restored;
}

async function scenario(seed: number): Promise<{ load: Load; watchers: Watcher[] }> {
  const random = new Prng(seed);
  await using c = await testCluster({ nodes: random.pick([3, 3, 4, 5]), seed });
  const load: Load = { c, ledger: new WriteLedger(), isOver: false, wrong: [], held: [] };
  const { ledger, wrong } = load;
  const working = [
    ...['a', 'b', 'c'].map((name, i) => write(load, new Prng(10 * seed + i), name)),
    ...['x', 'y'].map((name, i) => hold(load, new Prng(10 * seed + 5 + i), name)),
  ];
  const watchers = [1, 2].map((): Watcher => ({ entries: new Map(), resyncs: [] }));
  const readers = watchers.map(() => c.client());
  const watches = readers.map((kv) => kv.watch({ prefix: 'data/' }));
  const watching = watchers.map((watcher, i) => watch(watches[i] as Watch, watcher));
  const operator = c.client({ timeoutMs: 10_000 });
  await ledger.note({ key: 'data/a', value: 'first', calledMs: 0, token: undefined }, async () => {
    return (await operator.put('data/a', 'first')).revision;
  });
  // A watch that started only in the new cluster would need no resync.
  await Promise.all(watches.map(({ started }) => started));
  ledger.restored = await (random.chance(0.5) ? loseAll(c, random, operator) : rescue(c, random));
  await c.advance(random.integer(0, 5_000));
  load.isOver = true;
  await Promise.all(working);
  await c.waitFor(() => new Set(c.nodes.map((node) => c.status(node).stateHash)).size === 1);
  await c.waitFor(() => c.machines.every(isStored));
  wrong.push(...ledger.verify(c));
  const entries: string[] = [];
  for await (const entry of operator.range({ prefix: 'data/' })) {
    entries.push(`${entry.keyText}=${entry.text()}`);
  }
  const isNotified = ({ entries: reported }: Watcher): boolean =>
    [...reported]
      .map(([key, value]) => `${key}=${value}`)
      .sort()
      .join() === entries.join();
  await c.waitFor(() => watchers.every(isNotified)).catch((error: unknown) => wrong.push(String(error)));
  c.check();
  await Promise.all(readers.map((kv) => kv.close()));
  await Promise.all(watching);
  return { load, watchers };
}

describe('a cluster that was lost and restored', () => {
  const done: Load[] = [];

  test.each(Array.from({ length: seeds }, (_, i) => i + 1))(
    'has each saved write once, and notifies every client: seed %i',
    async (seed) => {
      const { load, watchers } = await scenario(seed);
      expect(load.wrong).toEqual([]);
      expect(watchers.map(({ resyncs }) => resyncs)).toEqual([['restored new'], ['restored new']]);
      // Each result retains its whole cluster, so thousands would not fit in memory.
      if (seed <= 12) done.push(load);
    },
  );

  test('was under load, and was lost in both ways', () => {
    const writes = done.flatMap(({ ledger }) => ledger.writes);
    expect(writes.filter(({ outcome }) => outcome === 'done').length).toBeGreaterThan(250 * done.length);
    expect(writes.filter(({ outcome }) => outcome === 'unknown').length).toBeGreaterThan(done.length);
    expect(new Set(done.map(({ ledger }) => ledger.restored?.isAll)).size).toBe(2);
  });

  test('recovers from its directories a write that no disk recorded as committed', async () => {
    await using c = await testCluster({ seed: 1 });
    const { revision } = await c.client().put('a', 'acknowledged');
    for (const node of c.nodes) c.kill(node);
    const saved = [];
    for (const node of c.nodes) saved.push(await saveDirectoryOf(c, node));
    const best = rankBackups(saved)[0]?.[0]?.header;
    expect(best?.revision).toBe(revision);
    expect(best?.commitIndex).toBeLessThan(best?.index ?? 0);
  });

  test('reverts lost writes in a live view, and gives a saved position the reason', async () => {
    await using c = await testCluster({ seed: 1 });
    const kv = c.client();
    await kv.batch([
      { put: 'a', value: 'saved' },
      { put: 'b', value: 'saved' },
    ]);
    const { pieces } = await save(c, kv);
    await using view = await kv.live();
    const shown = (): string =>
      [...view]
        .map((entry) => `${entry.keyText}=${entry.text()}`)
        .sort()
        .join();
    const lost = await kv.batch([{ put: 'a', value: 'lost' }, { delete: 'b' }, { put: 'c', value: 'lost' }]);
    await c.waitFor(() => shown() === 'a=lost,c=lost');
    await c.restore(pieces);
    await c.waitFor(() => shown() === 'a=saved,b=saved');
    const first = await kv.put('d', 'first');
    await kv.put('d', 'second');
    await kv.compact((await kv.put('d', 'new')).revision);
    await c.waitFor(() => shown() === 'a=saved,b=saved,d=new');
    // It never knew the old cluster.
    const late = c.client();
    const reasons = [];
    for (const from of [{ startAfter: lost.revision }, { startAfter: first.revision }, { current: true }]) {
      await using reported = late.watch({ ...from, readFrom: 'leader' });
      reasons.push((await reported.next()).value?.reason);
    }
    expect(reasons).toEqual(['restored', 'compacted', 'current']);
  });

  test('accepts no write in a session of the lost cluster', async () => {
    await using c = await testCluster({ nodes: 1, seed: 1 });
    const kv = c.client();
    await kv.put('a', '1');
    await c.restore((await save(c, kv)).pieces);
    await kv.get('a').catch(ignoreFailure);
    await kv.get('a');
    const applied = (): number => c.machines[0]?.node?.stateMachine?.appliedIndex ?? NaN;
    const before = applied();
    await kv.put('a', '2');
    // A write in the old session would also add an entry, and then be rejected.
    expect(applied() - before).toBe(1);
  });

  test('can be replaced by another restore, which clients follow', async () => {
    await using c = await testCluster({ nodes: 1, seed: 1 });
    const kv = c.client();
    await kv.put('a', 'right');
    const right = await save(c, kv);
    await kv.put('a', 'wrong');
    const wrong = await save(c, kv);
    await using view = await kv.live();
    const shown = (): string => [...view].map((entry) => `${entry.keyText}=${entry.text()}`).join();
    await c.restore(wrong.pieces);
    await kv.get('a').catch(ignoreFailure);
    const lost = await kv.put('b', 'lost');
    await c.waitFor(() => shown() === 'a=wrong,b=lost');
    await c.advance(2_000);
    await c.restore(right.pieces);
    await c.waitFor(() => shown() === 'a=right');
    expect((await kv.put('c', '1')).revision).toBeGreaterThan(lost.revision);
    c.check();
  });

  test('can be restored repeatedly, and needs a complete backup', async () => {
    await using c = await testCluster({ nodes: 2, seed: 1 });
    const kv = c.client();
    await kv.put('a', '1');
    const raises = [0];
    for (let sessions = 1; sessions <= 3; sessions++) {
      const { pieces } = await save(c, kv);
      await kv.put('b', '1');
      await expect(c.restore(pieces.slice(0, -1))).rejects.toMatchObject({ code: 'CORRUPT' });
      expect((await kv.get('b'))?.text()).toBe('1');
      const waiting = kv.put('c', '1', { timeoutMs: 60_000 }).catch((error: unknown) => error);
      await c.restore(pieces);
      expect(await waiting).toMatchObject({ code: 'UNAVAILABLE', outcome: 'unknown' });
      expect(await kv.get('c')).toBeUndefined();
      raises.push(raiseOf(c));
      expect(raises[sessions]).toBeGreaterThanOrEqual((raises[sessions - 1] ?? NaN) + raisedByMin);
      expect([(await kv.get('a'))?.modRevision, await kv.get('b')]).toEqual([raiseOf(c) + 1, undefined]);
    }
    // @ts-expect-error: one piece is no array of pieces.
    await expect(c.restore(new Uint8Array(3))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    c.check();
  });
});
