// The kit deletes as fast as one busy service writes. Each test counts what is stored after N and after 10 N writes, in
// virtual time with a round trip of 10 ms, and with a retention so short that nearly all of it is backlog.

import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../src/client/index.js';
import { kitLimits } from '../../src/kit/common/limits.js';
import { log, once, task } from '../../src/kit/index.js';
import { encodeEvent, LogKeys } from '../../src/kit/log/layout.js';
import { trim, trimAll } from '../../src/kit/log/retention.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { added, dayMs, keysBelow, schemas, withNode } from './log-fixture.js';

const keepMs = 100;
const keys = new LogKeys('log/');
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

const { keepMsMin } = kitLimits;
beforeAll(() => void Object.assign(kitLimits, { keepMsMin: keepMs }));
afterAll(() => void Object.assign(kitLimits, { keepMsMin }));

interface Load {
  readonly callers: number;
  /** N, in calls of `write`. */
  readonly count: number;
  /** The keys whose number is the backlog. */
  readonly prefix: string;
  write(index: number): Promise<unknown>;
}

/** Returns the larger of the backlogs after N and 10 N writes. */
async function measureBacklog(start: (kv: Kvorum, cluster: TestCluster) => Promise<Load> | Load): Promise<number> {
  await using cluster = await testCluster({ nodes: 3, seed: 1, roundTripMs: 10 });
  await using kv = cluster.client();
  const load = await start(kv, cluster);
  const backlogs: Promise<number>[] = [];
  let next = 0;
  const call = async (): Promise<void> => {
    while (next < 10 * load.count) {
      const index = next++;
      if (next === load.count || next === 10 * load.count) backlogs.push(kv.count({ prefix: load.prefix }));
      await load.write(index);
    }
  };
  await Promise.all(upTo(load.callers).map(call));
  return Math.max(...(await Promise.all(backlogs)));
}

/** Trims without the pause of up to a minute that follows once nothing has expired. It ends with the client. */
async function keepTrimming(kv: Kvorum, followerCount: number): Promise<void> {
  await log(kv, keys.prefix, schemas).setRetention(keepMs);
  const cursor = JSON.stringify({ kind: 'follow', position: 'f'.repeat(20), types: [] });
  for (const at of upTo(followerCount)) await kv.put(keys.cursorKey(`f${at}`), cursor);
  const loop = async (): Promise<never> => {
    for (;;) await trimAll(kv, keys).then(() => kv.clock.sleep(10));
  };
  loop().catch(() => undefined);
}

test('published events', async () => {
  const backlog = await measureBacklog(async (kv) => {
    await keepTrimming(kv, 0);
    // These publish 512 events in each round trip, and are cheaper to simulate than 512 callers.
    const write = (): Promise<unknown> => {
      const value = encodeEvent({ id: 'id', type: 'Added', timeMs: kv.clock.wallMs() });
      return kv.batch(upTo(128).map(() => ({ putStamped: keys.eventsPrefix, value })));
    };
    return { callers: 4, count: 30, prefix: keys.eventsPrefix, write };
  });
  expect(backlog).toBeLessThan(16_000);
});

test.for([
  { shape: 'five appends', appends: 5, length: 1, count: 100, backlogMax: 300 },
  { shape: 'one append of five events', appends: 1, length: 5, count: 150, backlogMax: 700 },
])('finished streams of $shape', async ({ appends, length, count, backlogMax }) => {
  const backlog = await measureBacklog(async (kv) => {
    await keepTrimming(kv, 1);
    const events = log(kv, keys.prefix, schemas);
    const write = async (index: number): Promise<void> => {
      for (const at of upTo(appends))
        await events.append(`s${index}`, upTo(length).map(added), { expected: at * length });
      await events.finish(`s${index}`, { expected: appends * length });
    };
    return { callers: 32, count, prefix: keys.finishedPrefix, write };
  });
  expect(backlog).toBeLessThan(backlogMax);
});

test('a busy log is trimmed more often than a quiet one', () =>
  withNode(async (kv, cluster) => {
    const events = log(kv, keys.prefix, schemas);
    await events.setRetention(keepMs);
    // Its event stays, so the trimming does not end.
    await events.append('open', [added(0)], { expected: 0 });
    const countEvents = (): Promise<number> => kv.count({ prefix: keys.eventsPrefix });
    const secondsUntilTrimmed = async (): Promise<number> => {
      await events.publish(added(0));
      let seconds = 0;
      for (; (await countEvents()) > 1; seconds++) await cluster.advance(1_000);
      return seconds;
    };
    const value = encodeEvent({ id: 'id', type: 'Added', timeMs: kv.clock.wallMs() });
    const puts = upTo(1_000).map(() => ({ putStamped: keys.eventsPrefix, value }));
    for (let batch = 0; batch < 27; batch++) await kv.batch(puts);
    await secondsUntilTrimmed();
    expect(await secondsUntilTrimmed()).toBeLessThan(25);
    expect(await secondsUntilTrimmed()).toBeGreaterThan(25);
  }));

test('the records of once', async () => {
  const backlog = await measureBacklog((kv) => {
    const apply = once(kv, 'once/', { keepMs });
    return { callers: 512, count: 1_200, prefix: 'once/x/', write: (index) => apply(`${index}`, 0, () => 0) };
  });
  expect(backlog).toBeLessThan(5_000);
});

test('finished tasks', async () => {
  const backlog = await measureBacklog((kv) => {
    const queue = task(kv, 'jobs/', { input: z.number(), keepMs });
    const onRun = new Map<number, () => void>();
    queue.work((index) => onRun.get(index)?.(), { parallel: 128 }).on('error', () => undefined);
    const write = (index: number): Promise<unknown> =>
      Promise.all([new Promise<void>((resolve) => onRun.set(index, resolve)), queue.start(index)]);
    return { callers: 128, count: 400, prefix: 'jobs/x/', write };
  });
  expect(backlog).toBeLessThan(1_500);
});

test.for([70, 700])('one hourly sweep deletes what %i tasks have left', (count) =>
  withNode(async (kv, cluster) => {
    const leftovers = (id: number): string[] => [`h/${id}\0step`, `m/${id}\u00001/sent`, `kh/${id}`, `loc/${id}`];
    await kv.batch(
      upTo(count)
        .flatMap(leftovers)
        .map((key) => ({ put: `jobs/${key}`, value: '' })),
    );
    await using _worker = task(kv, 'jobs/', { input: z.number() }).work(() => undefined);
    await cluster.advance(10_000);
    expect((await keysBelow(kv, 'jobs/')).filter((key) => /^jobs\/(h|m|kh|loc)\//.test(key))).toEqual([]);
  }),
);

test.for([100, 1_000])('%i keys with a TTL leave a constant number of leases', (count) =>
  withNode(async (kv, cluster) => {
    for (const at of upTo(count)) await Promise.all([kv.put(`k${at}`, '', { ttlMs: 1_000 }), cluster.advance(20)]);
    expect((await kv.leases()).length).toBeLessThanOrEqual(44);
  }),
);

/** Counts the reads and commits of a client from now on, and how many of them were ever pending together. */
function countRequests(kv: Kvorum): { total: number; pendingMax: number } {
  const counts = { total: 0, pendingMax: 0 };
  let pending = 0;
  const track = <Result>(request: Promise<Result>): Promise<Result> => {
    counts.total++;
    counts.pendingMax = Math.max(counts.pendingMax, ++pending);
    return request.finally(() => pending--);
  };
  const [txn, getMany, range] = [kv.txn.bind(kv), kv.getMany.bind(kv), kv.range.bind(kv)];
  kv.txn = (...given) => track(txn(...given));
  kv.getMany = (...given) => track(getMany(...given));
  kv.range = (...given) => {
    const entries = range(...given);
    const all = entries.all.bind(entries);
    return Object.assign(entries, { all: () => track(all()) });
  };
  return counts;
}

test.for([
  { shape: 'far apart in the log', streams: 400, length: 3, textBytes: 1, requestsMax: 40 },
  { shape: 'too large to read by key', streams: 200, length: 1, textBytes: 17_000, requestsMax: 50 },
  { shape: 'long', streams: 12, length: 400, textBytes: 1, requestsMax: 60 },
])('a trim takes few requests, three at a time, if streams are $shape', ({ streams, length, textBytes, requestsMax }) =>
  withNode(async (kv, cluster) => {
    const events = log(kv, keys.prefix, schemas);
    const event = { type: 'Noted', data: 'x'.repeat(textBytes) } as const;
    const perAppend = length > 100 ? length : 1;
    for (let expected = 0; expected < length; expected += perAppend) {
      // The write before the append shifts its headers, and the others leave gaps between the revisions.
      const append = (at: number): Promise<unknown> =>
        kv.transact(async (tx) => {
          if (at % 2 === 1) tx.put(`other/${at}`, '');
          await events.in(tx).append(
            `s${at}`,
            upTo(perAppend).map(() => event),
            { expected },
          );
        });
      for (const at of upTo(streams)) await Promise.all([append(at), ...upTo(9).map(() => kv.put('gap', ''))]);
    }
    await Promise.all(upTo(streams).map((at) => events.finish(`s${at}`, { expected: length })));
    await cluster.skip(2 * dayMs);
    await events.setRetention(dayMs);
    const trimmer = cluster.client();
    const counts = countRequests(trimmer);
    await trimAll(trimmer, keys);
    expect(await keysBelow(kv, keys.prefix)).toEqual([keys.settingsKey]);
    expect(counts.total).toBeLessThan(requestsMax);
    expect(counts.pendingMax).toBeLessThanOrEqual(3);
  }),
);

test.for([500, 1_500, 4_000, 8_500])('a trim stops at event %i if it is recent', (recentIndex) =>
  withNode(async (kv, cluster) => {
    await cluster.skip(2 * dayMs);
    const publish = (at: number) => {
      const timeMs = kv.clock.wallMs() - (at === recentIndex ? 0 : 2 * dayMs);
      return { putStamped: keys.eventsPrefix, value: encodeEvent({ id: `${at}`, type: 'Added', timeMs }) };
    };
    await log(kv, keys.prefix, schemas).setRetention(dayMs);
    for (const first of upTo(100)) await kv.batch(upTo(100).map((at) => publish(100 * first + at)));
    await trimAll(kv, keys);
    expect(await kv.count({ prefix: keys.eventsPrefix })).toBe(10_000 - recentIndex);
  }),
);

test('a round lists the followers again after another writer has changed the settings of the log', () =>
  withNode(async (kv, cluster) => {
    const events = log(kv, keys.prefix, schemas);
    const setCursor = (position: string): Promise<unknown> =>
      kv.put(keys.cursorKey('f'), JSON.stringify({ kind: 'follow', position, types: [] }));
    for (const stream of ['a', 'b']) {
      for (const expected of [0, 501]) await events.append(stream, upTo(501).map(added), { expected });
      await events.finish(stream, { expected: 1_002 });
    }
    await setCursor('f'.repeat(20));
    await cluster.skip(2 * dayMs);
    await events.setRetention(dayMs);
    const chain = {};
    await trim(kv, keys, chain);
    await setCursor('');
    await events.setRetention(dayMs + 1);
    for (let round = 0; round < 3; round++) await trim(kv, keys, chain);
    expect(await kv.count({ prefix: keys.streamsPrefix })).toBe(1_002);
  }));

test('consecutive rounds list the followers once, and still spare what a new follower needs', () =>
  withNode(async (kv, cluster) => {
    const events = log(kv, keys.prefix, schemas);
    for (const stream of ['a', 'b', 'c']) {
      for (const expected of [0, 501]) await events.append(stream, upTo(501).map(added), { expected });
      await events.finish(stream, { expected: 1_002 });
    }
    await cluster.skip(2 * dayMs);
    await events.setRetention(dayMs);
    const trimmer = cluster.client();
    const [txn, range] = [trimmer.txn.bind(trimmer), trimmer.range.bind(trimmer)];
    let [listings, listingsBeforeFollower] = [0, 0];
    trimmer.range = (selection) => {
      if (selection?.end === keys.followersEnd) listings++;
      return range(selection);
    };
    trimmer.txn = async (...given) => {
      const result = await txn(...given);
      if (listingsBeforeFollower > 0 || (await kv.count({ prefix: keys.finishedPrefix })) > 1) return result;
      listingsBeforeFollower = listings;
      await kv.put(keys.cursorKey('new'), JSON.stringify({ kind: 'follow', position: '', types: [] }));
      return result;
    };
    await trimAll(trimmer, keys);
    expect([listingsBeforeFollower, await kv.count({ prefix: keys.streamPrefix('c') })]).toEqual([1, 1_002]);
  }));
