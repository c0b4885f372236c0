// The logs of 0.6.0 beside a process that sets a retention and deletes streams.

import { beforeAll, expect, test } from 'vitest';
import { log } from '../../src/kit/index.js';
import { LogKeys } from '../../src/kit/log/layout.js';
import { trim, trimAll } from '../../src/kit/log/retention.js';
import { releases } from '../upgrade/builds.js';
import { added, collect, dayMs, errorsOf, fresh, schemas, skipUntil, withNode } from './log-fixture.js';
import { loadKitOf } from './task/model/previous-kit.js';

let oldLog: typeof log;
beforeAll(async () => {
  ({ log: oldLog } = await loadKitOf<{ log: typeof log }>(releases['0.6.0'], 'log/log.ts'));
});

test('old writers and followers keep working while events and streams are deleted', () =>
  withNode(async (kv, cluster) => {
    const [old, current] = [oldLog(cluster.client(), 'log/', schemas), log(kv, 'log/', schemas)];
    const seen = { running: [] as number[], rebuilt: [] as number[] };
    const follow = (name: keyof typeof seen) => old.follow(name, { Added: ({ data }) => seen[name].push(data.n) });
    const running = follow('running');
    const errors = errorsOf(running);
    await old.append('kept', [added(1)], fresh);
    await old.publish(added(2));
    await old.append('done', [added(3)], fresh);
    await current.setRetention(dayMs);
    await current.finish('done', { expected: 1 });
    await cluster.skip(dayMs);
    await skipUntil(cluster, async () => (await kv.count({ prefix: 'log/e/' })) === 1);
    const { position } = await oldLog(kv, 'log/', schemas).append('done', [added(4)], fresh);
    await Promise.all([running.reached(position), follow('rebuilt').reached(position)]);
    expect([seen, errors]).toEqual([{ running: [1, 2, 3, 4], rebuilt: [1, 4] }, []]);
  }));

test('an old trim preserves the retention', () =>
  withNode(async (kv, cluster) => {
    const [owner, options] = [cluster.client(), { keepMs: 2 * dayMs }];
    await log(owner, 'bus/', schemas, options).setRetention(dayMs);
    await owner.close();
    await oldLog(kv, 'bus/', schemas, options).publish(added(1));
    await cluster.skip(2 * dayMs);
    await skipUntil(cluster, async () => (await kv.count({ prefix: 'bus/e/' })) === 0);
    expect(await log(kv, 'bus/', schemas, options).retention()).toBe(dayMs);
  }));

test('an old append to a stream that is half deleted is not lost', () =>
  withNode(async (kv, cluster) => {
    const [old, current, keys] = [oldLog(kv, 'log/', schemas), log(kv, 'log/', schemas), new LogKeys('log/')];
    const half = Array.from({ length: 501 }, () => added(0));
    for (const expected of [0, 501]) await old.append('a', half, { expected });
    await current.finish('a', { expected: 1_002 });
    await cluster.skip(2 * dayMs);
    await current.setRetention(dayMs);
    await trim(kv, keys);
    await old.append('a', [added(1)], { expected: (await collect(old.read('a'))).length });
    await trimAll(kv, keys);
    expect((await collect(current.read('a'))).map(({ version }) => version)).toEqual([1, 2, 3]);
  }));
