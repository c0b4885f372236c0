// The revision of an empty store is accepted wherever a revision is, and later still reads the empty store.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { withCluster } from '../testing/test-cluster-fixture.js';

test('revision 0 reads the empty store', () =>
  withCluster(async (kv) => {
    const { revision } = await kv.getWithRevision('a/1');
    const { position } = await kv.changesSince(revision);
    await kv.put('a/1', '1');
    await kv.compact(revision);
    expect(await kv.getWithRevision('a/1', { revision })).toEqual({ entry: undefined, revision: 0 });
    expect(await kv.getMany(['a/1', 'b'], { revision })).toEqual([undefined, undefined]);
    expect(await kv.countWithRevision({ revision })).toEqual({ count: 0, revision: 0 });
    for (const range of [kv.range({ revision }), kv.collection('a/', z.int()).range({ revision })])
      expect([await range.all(), range.revision]).toEqual([[], 0]);
    expect(await kv.history('a/1', { revision })).toEqual([]);
    expect(await kv.diff(revision, revision)).toEqual([]);
    expect(await kv.diff(revision)).toHaveLength(1);
    expect(await kv.count({ minRevision: revision })).toBe(1);
    expect((await kv.changesSince(position)).events).toHaveLength(1);
  }));
