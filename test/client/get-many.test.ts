// `getMany`: several keys at one revision, in one request.

import { expect, test } from 'vitest';
import { errorOf } from '../errors.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

test('returns the entries in the order of the keys, with one request', () =>
  withCluster(async (kv, cluster) => {
    await kv.batch(['a', 'b'].map((put) => ({ put, value: put.toUpperCase() })));
    const requests = (): number => cluster.trace().filter((line) => /c1.* (transaction|get "\w*")$/.test(line)).length;
    const before = requests();
    const entries = await kv.getMany(['b', 'none', Buffer.from('a'), 'b']);
    expect(entries.map((entry) => entry?.text())).toEqual(['B', undefined, 'A', 'B']);
    expect(requests() - before).toBe(1);
    expect(await kv.getMany([])).toEqual([]);
  }));

test('reads at the revision that it is given', () =>
  withCluster(async (kv) => {
    const { revision } = await kv.put('a', 'old');
    await kv.batch(['a', 'b'].map((put) => ({ put, value: 'new' })));
    const entries = await kv.getMany(['a', 'b'], { revision, consistency: 'serializable' });
    expect(entries.map((entry) => entry?.text())).toEqual(['old', undefined]);
    await kv.compact(revision + 1);
    expect(await errorOf(kv.getMany(['a'], { revision }))).toMatchObject({
      code: 'COMPACTED',
      details: { operation: 'getMany' },
    });
  }));

test('refuses a single string, and names a key that is wrong', () =>
  withCluster(async (kv) => {
    expect((await errorOf(kv.getMany('ab' as never))).message).toContain('an array of keys');
    expect((await errorOf(kv.getMany(['a', '']))).message).toContain('keys[1] must not be empty');
  }));
