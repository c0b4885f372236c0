// Taking back a retention that was too short.

import { expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { log } from '../../src/kit/index.js';
import { countDue } from '../../src/kit/log/due.js';
import { LogKeys } from '../../src/kit/log/layout.js';
import { trim, trimAll } from '../../src/kit/log/retention.js';
import { untrim } from '../../src/kit/log/untrim.js';
import { added, collect, dayMs, fresh, keysBelow, schemas, withNode } from './log-fixture.js';

const keys = new LogKeys('log/');
const minuteMs = 60_000;
const open = (kv: Kvorum) => log(kv, keys.prefix, schemas);
const revisionOf = async (kv: Kvorum): Promise<number> => (await kv.getWithRevision('any')).revision;

async function writeFinished(kv: Kvorum, stream: string, n: number): Promise<void> {
  await open(kv).append(stream, [added(n), added(n + 1)], fresh);
  await open(kv).finish(stream, { expected: 2 });
}

test('untrim brings back what trims deleted, keeps later events, and leaves a log that can be trimmed', () =>
  withNode(async (kv, cluster) => {
    const events = open(kv);
    await events.publish(added(1));
    await trimAll(kv, keys);
    await writeFinished(kv, 'a', 2);
    await writeFinished(kv, 'reused', 90);
    await events.publish(added(4));
    await cluster.skip(30 * dayMs);
    const due = (retentionMs: number) => countDue(kv, keys, { floor: '' }, retentionMs);
    expect(await due(12 * minuteMs)).toEqual({ events: 2, streams: 2, more: false });
    expect(await due(31 * dayMs)).toEqual({ events: 0, streams: 0, more: false });

    const from = await revisionOf(kv);
    await events.setRetention(12 * minuteMs);
    await events.publish(added(5));
    await cluster.skip(20 * minuteMs);
    await trimAll(kv, keys);
    expect(await keysBelow(kv, keys.prefix)).toEqual([keys.settingsKey]);
    await events.append('reused', [added(6)], fresh);
    await events.publish(added(7));

    await events.setRetention(365 * dayMs);
    const reused: string[] = [];
    const options = { from, onReused: (stream: string) => void reused.push(stream) };
    expect([await untrim(kv, keys, options), [...reused]]).toEqual([{ events: 3, streams: 1, reused: 1 }, ['reused']]);
    expect(await untrim(kv, keys, options)).toEqual({ events: 0, streams: 0, reused: 1 });
    const seen: number[] = [];
    const follower = events.follow('new', { Added: ({ data }) => void seen.push(data.n) });
    await cluster.waitFor(() => seen.includes(7));
    await follower.close();
    expect([seen, await events.retention()]).toEqual([[1, 2, 3, 4, 5, 6, 7], 365 * dayMs]);

    await events.forget('new');
    await cluster.skip(366 * dayMs);
    await trimAll(kv, keys);
    expect([await kv.count({ prefix: keys.eventsPrefix }), await kv.count({ prefix: keys.finishedPrefix })]).toEqual([
      1, 0,
    ]);
    expect(await collect(events.read('reused'))).toMatchObject([added(6)]);
  }));

test('untrim restores a half-deleted long stream whole, and resumes after an interruption', () =>
  withNode(async (kv, cluster) => {
    const events = open(kv);
    for (const expected of [0, 600]) await events.append('a', Array(600).fill(added(1)), { expected });
    await events.finish('a', { expected: 1_200 });
    await cluster.skip(dayMs);
    const [before, from] = [await keysBelow(kv, keys.prefix), await revisionOf(kv)];
    await events.setRetention(12 * minuteMs);
    await trim(kv, keys);
    await events.setRetention(Infinity);

    const failing = cluster.client();
    const send = failing.txn.bind(failing);
    let partCount = 0;
    failing.txn = (transaction, options) => {
      const isPart = (transaction.success?.length ?? 0) === 501;
      return isPart && ++partCount === 2 ? Promise.reject(new Error('interrupted')) : send(transaction, options);
    };
    const options = { from, onReused: () => expect.unreachable() };
    await expect(untrim(failing, keys, options)).rejects.toThrow('interrupted');
    expect(await collect(events.read('a'))).toEqual([]);
    await expect(events.append('a', [added(2)], { expected: 500 })).rejects.toMatchObject({ code: 'CONFLICT' });

    expect(await untrim(kv, keys, options)).toEqual({ events: 0, streams: 1, reused: 0 });
    expect(await keysBelow(kv, keys.prefix)).toEqual(before);
    await events.append('a', [added(2)], { expected: 1_200 });
  }));

test.for([2, 40])('untrim restores a stream of %i events that was deleted twice as it was last', (length) =>
  withNode(async (kv, cluster) => {
    const events = open(kv);
    await events.append('a', Array(length).fill(added(1)), fresh);
    await events.finish('a', { expected: length });
    await cluster.skip(dayMs);
    const options = { from: await revisionOf(kv), onReused: () => undefined };
    await events.setRetention(12 * minuteMs);
    await trimAll(kv, keys);
    await untrim(kv, keys, options);
    await events.erase('a');
    await trimAll(kv, keys);

    await events.setRetention(Infinity);
    expect(await untrim(kv, keys, options)).toEqual({ events: 0, streams: 1, reused: 0 });
    expect(await collect(events.read('a'))).toMatchObject(Array(length).fill({ erased: true }));
  }),
);
