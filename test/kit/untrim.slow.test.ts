// Taking back a retention that was too short.

import { expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { log } from '../../src/kit/index.js';
import { countDue } from '../../src/kit/log/due.js';
import { LogKeys } from '../../src/kit/log/layout.js';
import { trim, trimAll } from '../../src/kit/log/retention.js';
import { discardSealedStream } from '../../src/kit/log/sealed-streams.js';
import type { UntrimStep } from '../../src/kit/log/untrim-plan.js';
import { untrim as untrimWithStorage, type UntrimOptions } from '../../src/kit/log/untrim.js';
import type { TestCluster } from '../../src/testing/index.js';
import { compactAll } from './faults.js';
import { added, collect, dayMs, fresh, keysBelow, schemas, withNode } from './log-fixture.js';

const keys = new LogKeys('log/');
const minuteMs = 60_000;
const open = (kv: Kvorum) => log(kv, keys.prefix, schemas);
const revisionOf = async (kv: Kvorum): Promise<number> => (await kv.getWithRevision('any')).revision;

function untrim(kv: Kvorum, logKeys: LogKeys, options: Omit<UntrimOptions, 'storage'>) {
  const steps: UntrimStep[] = [];
  const storage = { append: async (some: readonly UntrimStep[]) => void steps.push(...some), read: () => steps };
  return untrimWithStorage(kv, logKeys, { ...options, storage });
}

/** A client that calls `hook` before it sends its nth transaction that writes 500 events or more. */
function clientWithHook(cluster: TestCluster, nth: number, hook: () => Promise<unknown>): Kvorum {
  const client = cluster.client();
  const send = client.txn.bind(client);
  let count = 0;
  client.txn = async (transaction, options) => {
    if ((transaction.success?.length ?? 0) >= 500 && ++count === nth) await hook();
    return send(transaction, options);
  };
  return client;
}

const interrupt = () => Promise.reject(new Error('interrupted'));

/** Writes the stream `a` of 1,200 events, and deletes it with a wrong retention. */
async function trimLongStream(kv: Kvorum, cluster: TestCluster, trimSome = trimAll) {
  const events = open(kv);
  for (const expected of [0, 600]) await events.append('a', Array(600).fill(added(1)), { expected });
  await events.finish('a', { expected: 1_200 });
  await cluster.skip(dayMs);
  const [before, from] = [await keysBelow(kv, keys.prefix), await revisionOf(kv)];
  await events.setRetention(12 * minuteMs);
  await trimSome(kv, keys);
  await events.setRetention(Infinity);
  return { events, before, options: { from, onReused: () => expect.unreachable() } };
}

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
    const { events, before, options } = await trimLongStream(kv, cluster, trim);
    const partialStreams = new Set<string>();
    const failing = clientWithHook(cluster, 2, interrupt);
    await expect(untrim(failing, keys, { ...options, partialStreams })).rejects.toThrow('interrupted');
    expect([...partialStreams]).toEqual(['a']);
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

test('untrim outlasts a compaction, and another untrim', () =>
  withNode(async (kv, cluster) => {
    const { before, options } = await trimLongStream(kv, cluster);
    const other = clientWithHook(cluster, 1, () => compactAll(kv));
    await untrim(
      clientWithHook(cluster, 2, () => untrim(other, keys, options)),
      keys,
      options,
    );
    expect(await keysBelow(kv, keys.prefix)).toEqual(before);
  }));

test('a partial stream is discarded with its seal last, and its name can be used again', () =>
  withNode(async (kv, cluster) => {
    const { events, options } = await trimLongStream(kv, cluster);
    const failing = cluster.client();
    const send = failing.txn.bind(failing);
    failing.txn = (transaction) => (transaction.success?.length === 201 ? interrupt() : send(transaction));
    await expect(untrim(failing, keys, options)).rejects.toThrow('interrupted');
    await compactAll(kv);
    await expect(untrim(kv, keys, options)).rejects.toMatchObject({ code: 'COMPACTED' });
    await expect(events.append('a', [added(2)], fresh)).rejects.toThrow('kvorum log discard-partial log/ a');

    await expect(discardSealedStream(clientWithHook(cluster, 2, interrupt), keys, 'a')).rejects.toThrow('interrupted');
    expect([await kv.count({ prefix: keys.streamsPrefix }), await collect(events.read('a'))]).toEqual([501, []]);
    expect(await discardSealedStream(kv, keys, 'a')).toEqual({ events: 500, state: 'absent' });
    await events.append('a', [added(2)], fresh);
    expect(await discardSealedStream(kv, keys, 'a')).toEqual({ events: 0, state: 'whole' });
    expect(await collect(events.read('a'))).toMatchObject([added(2)]);
  }));

test('untrim leaves no gap in a stream that is discarded meanwhile', () =>
  withNode(async (kv, cluster) => {
    const { before, options } = await trimLongStream(kv, cluster);
    const disturbed = clientWithHook(cluster, 2, () => discardSealedStream(kv, keys, 'a'));
    await expect(untrim(disturbed, keys, options)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await keysBelow(kv, keys.prefix)).toEqual([keys.settingsKey]);
    await untrim(kv, keys, options);
    expect(await keysBelow(kv, keys.prefix)).toEqual(before);
  }));

test('a discard keeps a stream that an untrim completes meanwhile', () =>
  withNode(async (kv, cluster) => {
    const { before, options } = await trimLongStream(kv, cluster);
    await expect(untrim(clientWithHook(cluster, 2, interrupt), keys, options)).rejects.toThrow('interrupted');
    const overtaken = clientWithHook(cluster, 1, () => untrim(kv, keys, options));
    expect(await discardSealedStream(overtaken, keys, 'a')).toEqual({ events: 0, state: 'whole' });
    expect(await keysBelow(kv, keys.prefix)).toEqual(before);
  }));

test.for([true, false])('a discard completes the deletion that a trim has begun (still recorded: %s)', (isRecorded) =>
  withNode(async (kv, cluster) => {
    await trimLongStream(kv, cluster, trim);
    if (!isRecorded) await kv.put(keys.settingsKey, JSON.stringify({ floor: '' }));
    expect(await kv.get(keys.streamSealKey('a'))).toBeDefined();
    expect(await discardSealedStream(kv, keys, 'a')).toMatchObject({ state: 'absent' });
    expect(await keysBelow(kv, keys.prefix)).toEqual([keys.settingsKey]);
  }),
);
