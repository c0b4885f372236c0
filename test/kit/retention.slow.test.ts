// A retention that is set on an existing log, and the deletion of finished streams.

import { describe, expect, test, vi } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import type { Kvorum } from '../../src/client/index.js';
import { retryUntilResponse } from '../../src/kit/common/commit.js';
import { log, type Log } from '../../src/kit/index.js';
import { encodeEvent, LogKeys, parseLogSettings } from '../../src/kit/log/layout.js';
import { writeRetention } from '../../src/kit/log/retention-setting.js';
import { trim, trimAll } from '../../src/kit/log/retention.js';
import { trimFinishedStreams } from '../../src/kit/log/trim-streams.js';
import type { TestCluster } from '../../src/testing/index.js';
import { backupOf } from './faults.js';
import { added, collect, dayMs, fresh, Gate, keysBelow, schemas, skipUntil, withNode } from './log-fixture.js';

type Events = Log<typeof schemas>;

const keys = new LogKeys('log/');
const open = (kv: Kvorum): Events => log(kv, keys.prefix, schemas);
const eventCount = (kv: Kvorum): Promise<number> => kv.count({ prefix: keys.eventsPrefix });
const streamLength = async (kv: Kvorum, stream: string): Promise<number> =>
  (await collect(open(kv).read(stream))).length;

/** Uses the log from a process that then exits, so that only the test trims. */
async function briefly(cluster: TestCluster, use: (events: Events, kv: Kvorum) => Promise<unknown>): Promise<void> {
  await using kv = cluster.client();
  await open(kv).setRetention(dayMs);
  await use(open(kv), kv);
}

async function writeFinished(events: Events, stream: string, length = 1, perAppend = 500): Promise<void> {
  for (let expected = 0; expected < length; expected += perAppend) {
    const part = Array.from({ length: Math.min(perAppend, length - expected) }, () => added(0));
    await events.append(stream, part, { expected });
  }
  await events.finish(stream, { expected: length });
}

/** Returns what a follower handles until it has caught up. */
async function project(cluster: TestCluster, events: Events, name: string): Promise<number[]> {
  const seen: number[] = [];
  await using follower = events.follow(name, { Added: ({ data }) => void seen.push(data.n) });
  await cluster.waitFor(async () => (await follower.status()).lag === 0);
  return seen;
}

test.for([false, true])(
  'a trim names few keys, so that it spares the write limit of its user (streams: %s)',
  (hasStreams) =>
    withNode(async (kv, cluster) => {
      await briefly(cluster, async (events) => {
        for (const stream of ['a', 'b']) {
          await Promise.all(Array.from({ length: 200 }, (_, n) => events.publish(added(n))));
          if (hasStreams) await events.append(stream, [added(0)], fresh);
        }
      });
      await cluster.skip(2 * dayMs);
      const sent = vi.spyOn(kv, 'txn');
      await trimAll(kv, keys);
      expect(await eventCount(kv)).toBe(hasStreams ? 2 : 0);
      expect(JSON.stringify(sent.mock.calls).length).toBeLessThan(1_500);
    }),
);

describe('a retention that is set later', () => {
  test('deletes old published events, and keeps the positions of streams', () =>
    withNode(async (kv, cluster) => {
      const events = open(kv);
      await events.publish(added(1));
      await events.append('a', [added(2)], fresh);
      await events.publish(added(3));
      await cluster.skip(90 * dayMs);
      await trimAll(kv, keys);
      expect([await events.retention(), await eventCount(kv)]).toEqual([Infinity, 3]);
      await events.publish(added(4));
      await events.setRetention(30 * dayMs);
      await skipUntil(cluster, async () => (await eventCount(kv)) === 2);
      expect(await project(cluster, open(kv), 'first')).toEqual([2, 4]);
      await cluster.skip(30 * dayMs);
      await skipUntil(cluster, async () => (await eventCount(kv)) === 1);
      expect(await project(cluster, open(kv), 'second')).toEqual([2]);
    }));

  test.for(['publisher', 'idle follower'])('is noticed by a running %s', (role) =>
    withNode(async (kv, cluster) => {
      const events = open(kv);
      const { position } = await events.publish(added(1));
      if (role !== 'publisher') await events.follow('f', { Added: () => undefined }).reached(position);
      await cluster.skip(2 * dayMs);
      await writeRetention(kv, keys, dayMs);
      if (role === 'publisher') await events.publish(added(2));
      await skipUntil(cluster, async () => (await kv.get(keys.eventsPrefix + position)) === undefined);
    }),
  );

  test('may shorten keepMs, but not exceed it', () =>
    withNode(async (kv, cluster) => {
      const bus = (): Events => log(kv, keys.prefix, schemas, { keepMs: 9 * dayMs });
      for (const tooLong of [9 * dayMs + 1, Infinity])
        await expect(bus().setRetention(tooLong)).rejects.toThrow('cannot exceed the keepMs 777600000');
      for (const invalid of [599_999, NaN, undefined, '1d'])
        await expect(bus().setRetention(invalid as number)).rejects.toThrow('must be an integer 600000');
      await bus().setRetention(dayMs);
      await bus().publish(added(1));
      await cluster.skip(dayMs);
      await skipUntil(cluster, async () => (await eventCount(kv)) === 0);
      await bus().setRetention(9 * dayMs);
      expect(await bus().retention()).toBe(9 * dayMs);
      await expect(open(kv).publish(added(1))).rejects.toThrow('setRetention()');
    }));
});

describe('a finished stream', () => {
  test('ages from its finish, leaves nothing, and frees its name', () =>
    withNode(async (kv, cluster) => {
      const events = open(kv);
      await events.setRetention(dayMs);
      await events.append('a', [added(1), added(2)], fresh);
      await events.erase('a');
      await cluster.skip(9 * dayMs);
      await events.finish('a', { expected: 2 });
      await kv.transact(async (tx) => {
        await events.in(tx).append('b', [added(3)], fresh);
        await events.in(tx).finish('b', { expected: 1 });
      });
      await cluster.skip(dayMs - 60_000);
      await trimAll(kv, keys);
      expect(await eventCount(kv)).toBe(3);
      await skipUntil(cluster, async () => (await eventCount(kv)) === 0);
      expect(await keysBelow(kv, keys.prefix)).toEqual([keys.settingsKey]);
      await events.append('a', [added(4)], fresh);
      expect(await project(cluster, events, 'rebuilt')).toEqual([4]);
    }));

  test('must be at the expected version', () =>
    withNode(async (kv) => {
      const events = open(kv);
      await events.append('a', [added(1), added(2)], fresh);
      const conflict = { code: 'CONFLICT', details: { version: 2 } };
      for (const expected of [1, 3]) {
        await expect(events.finish('a', { expected })).rejects.toMatchObject(conflict);
        await expect(kv.transact((tx) => events.in(tx).finish('a', { expected }))).rejects.toMatchObject(conflict);
      }
      await expect(events.finish('a', fresh)).rejects.toThrow('expected must be an integer 1');
    }));

  test('stays until every follower has passed it', () =>
    withNode(async (kv, cluster) => {
      await briefly(cluster, async (events) => {
        for (const stream of ['passed', 'half']) await events.append(stream, [added(1)], fresh);
        await project(cluster, events, 'slow');
        await events.append('half', [added(2)], { expected: 1 });
        await events.finish('half', { expected: 2 });
        await events.finish('passed', { expected: 1 });
      });
      await cluster.skip(2 * dayMs);
      await trimAll(kv, keys);
      expect([await streamLength(kv, 'passed'), await streamLength(kv, 'half')]).toEqual([0, 2]);
      expect(await project(cluster, open(kv), 'slow')).toEqual([2]);
      await trimAll(kv, keys);
      expect(await keysBelow(kv, keys.prefix)).toEqual([keys.settingsKey, keys.cursorKey('slow')]);
    }));

  const cursor = JSON.stringify({ kind: 'follow', position: '', types: ['Added'] });
  const races: Record<string, (kv: Kvorum) => Promise<unknown>> = {
    'an append': (kv) => open(kv).append('a', [added(2)], { expected: 1 }),
    'a new follower': (kv) => kv.put(keys.cursorKey('f-2'), cursor),
    'a longer retention': (kv) => open(kv).setRetention(Infinity),
  };
  test.for(Object.keys(races))('is saved at the last moment by %s', (race) =>
    withNode(async (kv, cluster) => {
      await briefly(cluster, (events) => writeFinished(events, 'a').then(() => project(cluster, events, 'f')));
      await cluster.skip(2 * dayMs);
      const [gate, slow] = [new Gate(), cluster.client()];
      const send = slow.txn.bind(slow);
      slow.txn = (...given) => gate.wait().then(() => send(...given));
      const trimming = trim(slow, keys);
      await cluster.waitFor(() => gate.isAwaited);
      await races[race]?.(kv);
      gate.open();
      await trimming;
      await trimAll(kv, keys);
      const length = race === 'an append' ? 2 : 1;
      expect([await streamLength(kv, 'a'), await eventCount(kv)]).toEqual([length, length]);
      expect(await kv.count({ prefix: keys.finishedPrefix })).toBe(race === 'an append' ? 0 : 1);
    }),
  );

  test.for(['first cursor of on', 'recreated stream'])('is saved from a paused trim by the %s', (race) =>
    withNode(async (kv, cluster) => {
      await briefly(cluster, (events) => writeFinished(events, 'a'));
      // The worker of `on` registers before its cursor exists.
      await kv.put(`${keys.followerPrefix('f')}w/1`, '');
      await cluster.skip(2 * dayMs);
      const [gate, slow] = [new Gate(), cluster.client()];
      const send = slow.txn.bind(slow);
      slow.txn = (...given) => gate.wait().then(() => send(...given));
      const trimming = trim(slow, keys);
      await cluster.waitFor(() => gate.isAwaited);
      if (race === 'first cursor of on') await kv.put(keys.cursorKey('f'), cursor);
      else {
        // Unlike a trim, a plain delete leaves the log's settings as they are.
        for (const prefix of [keys.streamPrefix('a'), keys.eventsPrefix]) await kv.delete({ prefix });
        await open(kv).append('a', [added(2)], fresh);
      }
      gate.open();
      await trimming;
      expect([await streamLength(kv, 'a'), await eventCount(kv)]).toEqual([1, 1]);
    }),
  );

  test('that was finished twice does not take a later stream of its name with it', () =>
    withNode(async (kv, cluster) => {
      const events = open(kv);
      await events.setRetention(dayMs);
      await writeFinished(events, 'a');
      await events.finish('a', { expected: 1 });
      await cluster.skip(dayMs / 2);
      await events.finish('a', { expected: 1 });
      await cluster.skip(dayMs / 2);
      await skipUntil(cluster, async () => (await eventCount(kv)) === 0);
      await events.append('a', [added(1)], fresh);
      await cluster.skip(dayMs);
      await skipUntil(cluster, async () => (await kv.count({ prefix: keys.finishedPrefix })) === 0);
      expect(await streamLength(kv, 'a')).toBe(1);
    }));

  test('that is long disappears at once, and another process completes its deletion', () =>
    withNode(async (kv, cluster) => {
      await briefly(cluster, (events) => writeFinished(events, 'a', 2_100));
      await cluster.skip(2 * dayMs);
      await trim(cluster.client({ name: 'crashing' }), keys);
      cluster.kill('crashing');
      const events = open(kv);
      await events.setRetention(Infinity);
      expect([await eventCount(kv), await streamLength(kv, 'a')]).toEqual([1_100, 0]);
      expect([await collect(events.read('a', { from: 5 })), await project(cluster, events, 'new')]).toEqual([[], []]);
      for (const expected of [0, 1_100, 2_100]) {
        const given = ['a', [added(1)], { expected }] as const;
        await expect(events.append(...given)).rejects.toThrow('is being deleted');
        await expect(kv.transact((tx) => events.in(tx).append(...given))).rejects.toThrow('is being deleted');
      }
      await skipUntil(cluster, async () => (await eventCount(kv)) === 0);
      expect(await keysBelow(kv, keys.prefix)).toEqual([keys.settingsKey, keys.cursorKey('new')]);
    }));

  test('that is half deleted still delivers what an earlier release appends to it', () =>
    withNode(async (kv, cluster) => {
      await briefly(cluster, (events) => writeFinished(events, 'a', 1_001));
      await cluster.skip(2 * dayMs);
      await trim(kv, keys);
      const header = { id: 'late', type: 'Added', timeMs: kv.clock.wallMs(), stream: 'a', version: 2 };
      await kv.batch([
        { put: keys.streamEventKey('a', 2), value: encodeEvent(header, Buffer.from('{"n":7}')) },
        { putStamped: keys.eventsPrefix, value: encodeEvent(header) },
      ]);
      expect(await project(cluster, open(kv), 'new')).toEqual([7]);
    }));

  test.for([
    { change: 'deleted', length: 300 },
    { change: 'partly deleted', length: 1_300 },
    { change: 'replaced', length: 300 },
  ])('fails a read during which it is $change', ({ change, length }) =>
    withNode(async (kv, cluster) => {
      await briefly(cluster, (events) => writeFinished(events, 'a', length));
      await cluster.skip(2 * dayMs);
      const reader = open(kv).read('a')[Symbol.asyncIterator]();
      await reader.next();
      await trim(kv, keys);
      if (change === 'replaced') await writeFinished(open(kv), 'a', length);
      await expect(collect({ [Symbol.asyncIterator]: () => reader })).rejects.toThrow('was deleted during the read');
    }),
  );

  test('keeps its age if a process resumes a trim that began before the finish', () =>
    withNode(async (kv, cluster) => {
      await briefly(cluster, (events) => events.append('a', [added(1)], fresh));
      const { entry = expect.unreachable(), revision } = await kv.getWithRevision(keys.settingsKey);
      const settings = { about: parseLogSettings(entry), aboutRevision: entry.modRevision, revision };
      const nowMs = kv.clock.wallMs();
      await cluster.skip(2 * dayMs);
      await briefly(cluster, (events) => events.finish('a', { expected: 1 }));
      await trimFinishedStreams({ kv, keys, ...settings, nowMs, oldMs: nowMs - dayMs });
      await trimAll(kv, keys);
      expect(await streamLength(kv, 'a')).toBe(1);
    }));

  test('is deleted with the longest names', () =>
    withNode(async (kv, cluster) => {
      const events = log(kv, '/'.padStart(1_024, 'p'), schemas);
      const longKeys = new LogKeys(events.prefix);
      const forgotten = JSON.stringify({ kind: 'forgotten', position: '', types: [] });
      for (let at = 0; at < 110; at++) await kv.put(longKeys.cursorKey(`${at}`.padEnd(1_000, 'f')), forgotten);
      for (let at = 0; at < 50; at++) await writeFinished(events, `${at}`.padEnd(1_024, 's'), 20);
      await cluster.skip(2 * dayMs);
      await events.setRetention(dayMs);
      await trimAll(kv, longKeys);
      expect(await kv.count({ prefix: events.prefix })).toBe(111);
    }));

  test('is deleted after a restore, even if the clock of its writer was wrong', () =>
    withNode(async (kv, cluster) => {
      const wrong = cluster.client({ name: 'wrong' });
      (cluster.processOf('wrong') ?? expect.unreachable()).wallOffsetMs += 365 * dayMs;
      await writeFinished(open(wrong), 'ahead');
      await briefly(cluster, async (events) => {
        await events.append(
          'kept',
          Array.from({ length: 600 }, () => added(1)),
          fresh,
        );
        await writeFinished(events, 'a', 3, 1);
      });
      await cluster.restore(await backupOf(kv));
      await cluster.skip(2 * dayMs);
      await trimAll(kv, keys);
      expect([await eventCount(kv), await kv.count({ prefix: keys.prefix })]).toEqual([600, 1_201]);
    }));

  test('is deleted despite records that are corrupt or dated in the future', () =>
    withNode(async (kv, cluster) => {
      await briefly(cluster, (events) => events.append('a', [added(1)], fresh));
      const future = JSON.stringify({ stream: 'a', version: 1, timeMs: kv.clock.wallMs() + 365 * dayMs });
      await kv.batch(['corrupt', future].map((value) => ({ putStamped: keys.finishedPrefix, value })));
      await trimAll(kv, keys);
      expect(await eventCount(kv)).toBe(1);
      await cluster.skip(2 * dayMs);
      await trimAll(kv, keys);
      expect(await keysBelow(kv, keys.prefix)).toEqual([keys.settingsKey]);
    }));

  test('cannot be brought back by the retry of a process that was paused', () =>
    withNode(async (kv, cluster) => {
      const sentAtMs: number[] = [];
      const retrying = retryUntilResponse(kv, () => {
        sentAtMs.push(cluster.now);
        return Promise.reject(new KvorumError('TIMEOUT', 'no response', { outcome: 'unknown' }));
      });
      await Promise.all([expect(retrying).rejects.toThrow('no response'), cluster.skip(dayMs)]);
      expect(Math.max(...sentAtMs)).toBeLessThan(dayMs);
    }));
});

test('what a release that ignored the seal has appended to a half-deleted stream is not lost', () =>
  withNode(async (kv, cluster) => {
    const [events, keys] = [log(kv, 'log/', schemas), new LogKeys('log/')];
    const half = Array.from({ length: 501 }, () => added(0));
    for (const expected of [0, 501]) await events.append('a', half, { expected });
    await events.finish('a', { expected: 1_002 });
    await cluster.skip(2 * dayMs);
    await events.setRetention(dayMs);
    await trim(kv, keys);
    const seal = (await kv.get(keys.streamSealKey('a')))!;
    await kv.delete(seal.key);
    await events.append('a', [added(1)], { expected: 2 });
    await kv.put(seal.key, seal.value);
    await trimAll(kv, keys);
    expect((await collect(events.read('a'))).map(({ version }) => version)).toEqual([1, 2, 3]);
  }));
