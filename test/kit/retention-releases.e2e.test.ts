// The logs of 0.6.0 beside a process that sets a retention and deletes streams, and the trims of 0.8.0 beside today's.

import { beforeAll, expect, test } from 'vitest';
import { log } from '../../src/kit/index.js';
import { LogKeys } from '../../src/kit/log/layout.js';
import { trim, trimAll } from '../../src/kit/log/retention.js';
import { releases } from '../upgrade/builds.js';
import {
  added,
  collect,
  dayMs,
  errorsOf,
  fresh,
  Gate,
  keysBelow,
  schemas,
  skipUntil,
  withNode,
} from './log-fixture.js';
import { loadKitOf } from './task/model/previous-kit.js';

let oldLog: typeof log;
let oldTrim: typeof trim;
beforeAll(async () => {
  ({ log: oldLog } = await loadKitOf<{ log: typeof log }>(releases['0.6.0'], 'log/log.ts'));
  ({ trim: oldTrim } = await loadKitOf<{ trim: typeof trim }>(releases['0.8.0'], 'log/retention.ts'));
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

test.for(['0.8.0', 'this release'])(
  'a paused trim of %s deletes nothing that was written after the other trimmed',
  (paused) =>
    withNode(async (kv, cluster) => {
      const [events, keys] = [log(kv, 'log/', schemas), new LogKeys('log/')];
      const [pausedTrim, otherTrim] = paused === '0.8.0' ? [oldTrim, trim] : [trim, oldTrim];
      await events.append('a', [added(1)], fresh);
      await events.finish('a', { expected: 1 });
      await cluster.skip(2 * dayMs);
      await events.setRetention(dayMs);
      const [gate, slow] = [new Gate(), cluster.client()];
      const send = slow.txn.bind(slow);
      slow.txn = (...given) => gate.wait().then(() => send(...given));
      const trimming = pausedTrim(slow, keys);
      await cluster.waitFor(() => gate.isAwaited);
      await otherTrim(kv, keys);
      await events.append('a', [added(2)], fresh);
      gate.open();
      expect(await trimming).toBe('waiting');
      expect(await collect(events.read('a'))).toMatchObject([{ data: { n: 2 } }]);
    }),
);

test.for(['in turn', 'at once'])('trims of both releases that run %s delete exactly what has expired', (order) =>
  withNode(async (kv, cluster) => {
    const [events, keys] = [log(kv, 'log/', schemas), new LogKeys('log/')];
    const write = async (stream: string, length: number): Promise<void> => {
      for (let expected = 0; expected < length; expected += 700) {
        const part = Array.from({ length: Math.min(700, length - expected) }, () => added(0));
        await Promise.all([events.append(stream, part, { expected }), events.publish(added(0))]);
      }
      await events.finish(stream, { expected: length });
    };
    await events.append('open', [added(1)], fresh);
    for (const length of [1_100, 2_100, 300]) await write(`long-${length}`, length);
    await Promise.all(Array.from({ length: 1_200 }, (_, at) => write(`short-${at}`, 1 + (at % 3))));
    await cluster.skip(2 * dayMs);
    const before = new Set(await keysBelow(kv, keys.prefix));
    await write('recent', 2);
    const recent = (await keysBelow(kv, keys.prefix)).filter((key) => !before.has(key));
    const [openHeader = ''] = await keysBelow(kv, keys.eventsPrefix);
    await events.setRetention(dayMs);
    const [old, current] = [cluster.client(), cluster.client()];
    for (let outcomes = ['trimmed']; outcomes.includes('trimmed');) {
      const first = oldTrim(old, keys);
      if (order === 'in turn') await first;
      outcomes = await Promise.all([first, trim(current, keys)]);
    }
    const kept = [keys.settingsKey, openHeader, keys.streamEventKey('open', 1), ...recent];
    expect(await keysBelow(kv, keys.prefix)).toEqual(kept.sort());
  }),
);
