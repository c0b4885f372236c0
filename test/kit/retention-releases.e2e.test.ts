// The trims of the previous release beside today's.

import { beforeAll, expect, test } from 'vitest';
import { log } from '../../src/kit/index.js';
import { LogKeys } from '../../src/kit/log/layout.js';
import { trim } from '../../src/kit/log/retention.js';
import { previousRelease, releases } from '../upgrade/builds.js';
import { added, collect, dayMs, fresh, Gate, keysBelow, schemas, withNode } from './log-fixture.js';
import { loadKitOf } from './task/model/previous-kit.js';

let oldTrim: typeof trim;
beforeAll(async () => {
  ({ trim: oldTrim } = await loadKitOf<{ trim: typeof trim }>(releases[previousRelease], 'log/retention.ts'));
});

test.for(['the previous release', 'this release'])(
  'a paused trim of %s deletes nothing that was written after the other trimmed',
  (paused) =>
    withNode(async (kv, cluster) => {
      const [events, keys] = [log(kv, 'log/', schemas), new LogKeys('log/')];
      const [pausedTrim, otherTrim] = paused === 'this release' ? [trim, oldTrim] : [oldTrim, trim];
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
