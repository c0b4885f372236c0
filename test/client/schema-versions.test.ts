// A schema changes in two deployments, each of which can run beside the one before.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { withCluster } from '../testing/test-cluster-fixture.js';

const Old = z.object({ euros: z.int() });
const Next = z.object({ cents: z.int() });
const upgrade = (old: unknown) => ({ cents: Old.parse(old).euros * 100 });
const downgrade = ({ cents }: { cents: number }) => ({ euros: Math.round(cents / 100) });

test.each([2, 3])('with downgrade, a collection reads version %i and writes the preceding one', (version) =>
  withCluster(async (kv) => {
    const old = kv.collection(
      'prices/',
      Old,
      version === 2 ? {} : { version: 2, upgrade: (value) => Old.parse(value) },
    );
    const first = kv.collection('prices/', Next, { version, upgrade, downgrade });
    const second = kv.collection('prices/', Next, { version, upgrade });
    await first.put('a', { cents: 200 });
    expect((await old.get('a'))?.value).toEqual({ euros: 2 });
    expect((await second.get('a'))?.value).toEqual({ cents: 200 });
    await second.put('a', { cents: 250 });
    await expect(first.put('b', { cents: 250 })).rejects.toThrow('until downgrade is removed');
    const entry = await first.get('a');
    expect(entry?.value).toEqual({ cents: 250 });
    expect(() => entry?.stored.json()).toThrow(`header of schema version ${version}`);
    expect(() => kv.collection('prices/', Next, { downgrade })).toThrow('needs a version of 2');
  }),
);

test.for(['plain', 'indexed'])(
  'with downgrade, an update of a %s record keeps a version that its value needs',
  (kind) =>
    withCluster(async (kv) => {
      const plain = kv.collection('prices/', Next, { version: 2, upgrade, downgrade });
      const first = kind === 'plain' ? plain : plain.indexed('prices-by/', { cents: { key: ({ cents }) => [cents] } });
      await kv.collection('prices/', Next, { version: 2, upgrade }).put('a', { cents: 250 });
      const add = (cents: number) => (entry) => ({ cents: entry.value.cents + cents });
      await first.update('a', add(1));
      await kv.transact((tx) => first.in(tx).update('a', add(1)));
      expect((await first.get('a'))?.value).toEqual({ cents: 252 });
      await first.update('a', add(48));
      expect((await kv.get('prices/a'))?.json()).toEqual({ euros: 3 });
      await expect(first.update('a', add(1))).rejects.toThrow('until downgrade is removed');
    }),
);
