// `undo` refuses a revision that is only one part of a large delete, and accepts the deletes that merely resemble one.

import { expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { accessWorld, readWrite } from '../access/world.js';
import { withNode } from '../kit/log-fixture.js';

async function fill(kv: Kvorum, count: number, keyBytes = 0): Promise<void> {
  const steps = Array.from({ length: count }, (_, at) => ({ put: `a/${10_000 + at}`.padEnd(keyBytes), value: '' }));
  while (steps.length > 0) await kv.batch(steps.splice(0, keyBytes > 0 ? 400 : 5_000));
}

const refusal = { code: 'TOO_LARGE', message: expect.stringMatching(/only one part.*nothing was changed.*revert/) };

test('undo refuses each part of a delete, unless its range lies within that part', async () => {
  const { admin, user } = await accessWorld({ nodes: 1 });
  const { kv } = await user('ada', readWrite('a/'));
  await admin.batch(['0', 'b'].map((put) => ({ put, value: '' })));
  await fill(admin, 10_001);
  const { revision: last } = await admin.delete({ prefix: 'a/' });
  for (const revision of [last - 2, last - 1, last]) await expect(admin.undo(revision)).rejects.toMatchObject(refusal);
  await expect(kv.undo(last, { prefix: 'a/' })).rejects.toMatchObject(refusal);
  await expect(admin.undo(last, { start: 'a/19990' })).rejects.toMatchObject(refusal);
  expect(await admin.count({ prefix: 'a/' })).toBe(0);
  expect(await admin.undo(last - 1, { prefix: 'a/150' })).toMatchObject({ keys: 100 });
});

test('undo recognizes the parts between other writes, and after a compaction', () =>
  withNode(async (kv) => {
    await fill(kv, 10_010);
    for (const end of ['a/15000', 'a/20000']) {
      const { revision } = await kv.put('other', '');
      if (end === 'a/15000') await kv.compact(revision);
      await kv.delete({ start: 'a/', end });
      for (let count = 0; count < 20; count++) await kv.put('other', '');
    }
    await kv.put('a/19999', 'created again');
    const { revision } = await kv.delete({ start: 'a/20000', end: 'a0' });
    await expect(kv.undo(revision)).rejects.toMatchObject(refusal);
  }));

test('undo recognizes the smaller parts of a delete of long keys', () =>
  withNode(async (kv) => {
    await fill(kv, 2_110, 4_000);
    await expect(kv.undo((await kv.delete({ prefix: 'a/' })).revision)).rejects.toMatchObject(refusal);
  }));

test.for([5_000, 10_000])('undo accepts a whole delete that follows an adjacent one of %i keys', (count) =>
  withNode(async (kv) => {
    await fill(kv, count + 10);
    await kv.delete({ start: 'a/', end: `a/${10_000 + count}` });
    expect(await kv.undo((await kv.delete({ prefix: 'a/' })).revision)).toMatchObject({ keys: 10 });
  }),
);
