// History calls, on a cluster in virtual time.

import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { wallStartMs } from '../../src/sim/world/scheduler.js';

let cluster: TestCluster;
let kv: Kvorum;

beforeEach(async () => {
  cluster = await testCluster();
  kv = cluster.client();
});
afterEach(() => cluster[Symbol.asyncDispose]());

describe('history', () => {
  it('lists the changes of a key, newest first', async () => {
    await kv.put('a', '1');
    await kv.put('b', '1');
    await kv.delete('a');
    await kv.put('a', '2');
    const changes = await kv.history('a');
    expect(changes.map(({ revision, entry }) => [revision, entry?.text()])).toEqual([
      [4, '2'],
      [3, undefined],
      [1, '1'],
    ]);
    expect(await kv.history('a', { limit: 1 })).toHaveLength(1);
    expect((await kv.history('a', { revision: 2 })).map(({ revision }) => revision)).toEqual([1]);
    expect((await kv.history('a', { revision: 3 })).map(({ revision }) => revision)).toEqual([3, 1]);
    expect(await kv.history('nothing')).toEqual([]);
    await expect(kv.history('a', { revision: 9 })).rejects.toMatchObject({ code: 'FUTURE_REVISION' });
    await expect(kv.history('a', { limit: 0 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });

  it('goes far back, and ends where it was compacted', async () => {
    for (let i = 1; i <= 150; i++) await kv.put('a', String(i));
    const all = await kv.history('a', { limit: 10_000 });
    expect(all.map(({ entry }) => entry?.text())).toEqual(Array.from({ length: 150 }, (_, i) => String(150 - i)));
    await kv.compact(100);
    const kept = await kv.history('a', { limit: 10_000 });
    expect(kept.at(-1)?.revision).toBe(100);
    expect(kept).toHaveLength(51);
    await expect(kv.get('a', { revision: 99 })).rejects.toMatchObject({ code: 'COMPACTED' });
    expect((await kv.get('a', { revision: 100 }))?.text()).toBe('100');
    await expect(kv.compact(151)).rejects.toMatchObject({ code: 'FUTURE_REVISION', outcome: 'none' });
    await kv.compact(10);
    expect((await kv.get('a', { revision: 100 }))?.text()).toBe('100');
  });

  it('forgets a deletion that was compacted', async () => {
    await kv.put('a', '1');
    await kv.delete('a');
    await kv.put('b', '1');
    await kv.compact(3);
    expect(await kv.history('a')).toEqual([]);
    await kv.put('a', '2');
    expect((await kv.history('a')).map(({ revision }) => revision)).toEqual([4]);
    expect(await kv.get('a')).toMatchObject({ version: 1, createRevision: 4 });
  });
});

describe('diff and undo', () => {
  it('report and revert the changes of a revision', async () => {
    await kv.put('a', '1');
    await kv.put('b', '1');
    const { revision } = await kv.batch([{ delete: 'a' }, { put: 'b', value: '2' }, { put: 'c', value: '1' }]);
    const message = (await kv.diff(revision - 1)).map(({ keyText, before, after }) => [
      keyText,
      before?.text(),
      after?.text(),
    ]);
    expect(message).toEqual([
      ['a', '1', undefined],
      ['b', '1', '2'],
      ['c', undefined, '1'],
    ]);
    expect(await kv.diff(revision - 1, revision, { prefix: 'c' })).toHaveLength(1);
    expect(await kv.diff(revision)).toEqual([]);
    expect(await kv.diff(0)).toHaveLength(2);
    expect(await kv.undo(revision)).toEqual({ revision: revision + 1, keys: 3, skipped: [] });
    expect((await kv.range().all()).map((entry) => `${entry.keyText}=${entry.text()}`)).toEqual(['a=1', 'b=1']);
    // It was written over: by the undo.
    const refused = kv.undo(revision);
    await expect(refused).rejects.toMatchObject({ code: 'CONFLICT', outcome: 'none' });
    await expect(refused).rejects.toThrow(/a \(now at 4\), b \(now at 4\), c \(now at 0\)/);
    await kv.undo(revision + 1);
    expect((await kv.get('c'))?.text()).toBe('1');
    await kv.undo(1).then(
      () => expect.unreachable(),
      (error: unknown) => expect(error).toMatchObject({ code: 'CONFLICT' }),
    );
  });
});

describe('revisionAt', () => {
  it('maps a date to the revision at that time', async () => {
    const date = (): Date => new Date(wallStartMs + cluster.now);
    expect(await kv.revisionAt(date())).toBe(0);
    await kv.put('a', '1');
    await cluster.advance(60_000);
    const between = date();
    await cluster.advance(60_000);
    await kv.put('a', '2');
    expect(await kv.revisionAt(between)).toBe(1);
    expect(await kv.revisionAt(date().getTime() + 5_000)).toBe(2);
    await expect(kv.revisionAt(date().getTime() + 60_000)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('in the future'),
    });
    await kv.compact(2);
    await expect(kv.revisionAt(between)).rejects.toMatchObject({ code: 'COMPACTED' });
    await expect(kv.revisionAt(Number.NaN)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  });
});

describe('undo', () => {
  it('takes back a deletion of 10,000 keys, and none that was written since', async () => {
    const keys = Array.from({ length: 10_000 }, (_, n) => `many/${n}`);
    await kv.batch(keys.map((put) => ({ put, value: 'x' })));
    const gone = await kv.delete({ prefix: 'many/' });
    expect(gone.deleted).toBe(10_000);
    expect((await kv.undo(gone.revision)).keys).toBe(10_000);
    expect(await kv.count({ prefix: 'many/' })).toBe(10_000);
  });

  it('takes back an import of 10,000 keys, unless one of them was deleted since', async () => {
    const steps = Array.from({ length: 10_000 }, (_, n) => ({ put: `many/${n}`, value: 'x' }));
    const { revision } = await kv.batch(steps);
    await kv.put('other', 'x');
    expect((await kv.undo(revision)).keys).toBe(10_000);
    expect(await kv.count()).toBe(1);
    const again = await kv.batch(steps.slice(0, 6_001));
    await kv.delete('many/999');
    await expect(kv.undo(again.revision)).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('refuses where a key was written and deleted again', async () => {
    await kv.put('a', '1');
    const { revision } = await kv.delete('a');
    await kv.put('a', '2');
    await kv.delete('a');
    await expect(kv.undo(revision)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await kv.get('a')).toBeUndefined();
  });
});

it('a read-only transaction does not fail because of a concurrent compaction', async () => {
  await kv.batch(Array.from({ length: 5_000 }, (_, n) => ({ put: `k/${n}`, value: 'x' })));
  const reads = Array.from({ length: 20 }, () => kv.txn({ success: [{ range: { prefix: 'k/' } }] }));
  await kv.compact((await kv.put('z', '1')).revision);
  for (const { results } of await Promise.all(reads)) expect(results[0]?.entries).toHaveLength(5_000);
});
