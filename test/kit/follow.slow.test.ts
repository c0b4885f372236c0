// Followers: order, exactly-once writes, failing events, takeovers, changed handlers and retention.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../src/client/index.js';
import { log, type EventHandlers, type Follower, type Log } from '../../src/kit/index.js';
import { listEvents, listFollowers } from '../../src/kit/log/inspect.js';
import { LogKeys } from '../../src/kit/log/layout.js';
import { trim } from '../../src/kit/log/retention.js';
import type { TestCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';
import { backupOf, compactAll } from './faults.js';
import {
  added,
  collect,
  errorsOf,
  fresh,
  Gate,
  schemas,
  shortLivedBus,
  textOf,
  valuesBelow,
  withNode,
} from './log-fixture.js';

watchUnhandled();

type Handlers = EventHandlers<typeof schemas>;

const record: Handlers = { Added: ({ data }, { tx }) => tx.putStamped('seen/', String(data.n)) };
const seen = async (kv: Kvorum): Promise<string> => (await valuesBelow(kv, 'seen/')).join(' ');
const soon = { timeoutMs: 8_000 };

/** Appends the numbers to one stream, and returns the last position. */
async function fill(events: Log<typeof schemas>, ...numbers: number[]): Promise<string> {
  return (await events.append('a', numbers.map(added), fresh)).position;
}

const blockOf = (cluster: TestCluster, follower: Follower) =>
  cluster.waitFor(async () => (await follower.status()).blocked);

describe('a follower', () => {
  test('handles its types in order, in one commit, and goes on where it stopped', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      await fill(events, 1, 2);
      await events.publish({ type: 'Noted', data: 'passed over' });
      const { id, position } = await events.publish(added(3));
      const follower = events.follow('f', record);
      await follower.reached(position);
      expect(new Set((await kv.range({ prefix: 'seen/' }).all()).map(({ modRevision }) => modRevision)).size).toBe(1);
      expect(await follower.status()).toMatchObject({
        state: 'following',
        position,
        lag: 0,
        types: ['Added'],
      });
      await follower.close();
      const next = await events.publish(added(4));
      expect(await listFollowers(kv, 'log/')).toMatchObject([{ name: 'f', lag: 1, isActive: false }]);
      expect((await errorOf(follower.reached(next.position))).code).toBe('CLOSED');
      await events.follow('f', record, { from: 'now' }).reached(next.position);
      expect(await seen(kv)).toBe('1 2 3 4');

      const calls: unknown[] = [];
      await events.follow('g', { Added: (event, context) => calls.push({ ...context, event }) }).reached(position);
      expect(calls[0]).toMatchObject({ event: { stream: 'a', version: 1 } });
      expect(calls[2]).toMatchObject({
        id: `log/c/g/${id}`,
        attempt: 1,
        event: { id, position, stream: undefined },
      });
    }));

  test('reads the next page during a batch, and drops it if the batch ends early', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      const position = await fill(events, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10);
      const handlers: Handlers = {
        Added(event, context) {
          // An expectation ends the batch before this event.
          if (event.data.n === 5) context.tx.expect({ key: 'missing', exists: false });
          record.Added?.(event, context);
        },
      };
      await events.follow('f', handlers, { batch: 3 }).reached(position, soon);
      expect(await seen(kv)).toBe('1 2 3 4 5 6 7 8 9 10');
    }));

  test('that starts from now sees an event that is published right after its creation', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      await events.publish(added(1));
      const follower = events.follow('f', record, { from: 'now' });
      await follower.reached((await events.publish(added(2))).position);
      expect(await seen(kv)).toBe('2');
    }));

  test('that starts from now misses nothing if a restore removes its cursor', () =>
    withNode(async (kv, cluster) => {
      const events = log(kv, 'log/', schemas);
      await events.publish(added(1));
      const backup = await backupOf(kv);
      const follower = log(cluster.client({ name: 'f' }), 'log/', schemas).follow('f', record, {
        from: 'now',
      });
      errorsOf(follower);
      await follower.started;
      cluster.pause('f');
      await cluster.restore(backup);
      const { position } = await log(cluster.client(), 'log/', schemas).publish(added(2));
      cluster.resume('f');
      await follower.reached(position);
      expect(await seen(kv)).toBe('2');
    }));

  test('that has lost its lock cannot commit', () =>
    withNode(async (kv, cluster) => {
      const events = log(kv, 'log/', schemas);
      const position = await fill(events, 1, 2);
      const gate = new Gate();
      errorsOf(log(cluster.client(), 'log/', schemas).follow('f', record, { flush: () => gate.wait() }));
      await cluster.waitFor(() => gate.isAwaited);
      await kv.delete({ prefix: 'log/c/f/lock/' });
      await events.follow('f', record).reached(position);
      gate.open();
      await cluster.advance(500);
      expect(await seen(kv)).toBe('1 2');
    }));

  test('runs a handler again if what it read has changed or was compacted', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      let runs = 0;
      const follower = events.follow('f', {
        async Added({ data }, { tx }) {
          const total = Number((await tx.get('total'))?.text() ?? 0);
          if (++runs === 1) await kv.put('total', '100');
          if (runs === 3) await compactAll(kv).then(() => tx.get('other'));
          tx.put('total', String(total + data.n));
        },
      });
      const errors = errorsOf(follower);
      await follower.reached(await fill(events, 1, 2));
      expect([await textOf(kv, 'total'), errors]).toEqual(['103', []]);
    }));

  test('splits batches that are too large to read or to commit', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      const large = { type: 'Noted', data: 'x'.repeat(450_000) } as const;
      let position = '';
      for (let expected = 0; expected < 5; expected++) ({ position } = await events.append('a', [large], { expected }));
      const follower = events.follow('f', {
        Noted({ data, version = 0 }, { tx }) {
          for (let copy = 0; copy < (version === 2 ? 4 : 1); copy++) tx.put(`copies/${version}/${copy}`, data);
        },
      });
      await follower.reached(position, soon);
      expect(await kv.count({ prefix: 'copies/' })).toBe(8);
    }));

  test('repeats its work after a restore, with the same ids', () =>
    withNode(async (kv, cluster) => {
      const [events, derived] = [log(kv, 'log/', schemas), log(kv, 'derived/', schemas)];
      const position = await fill(events, 1, 2);
      const backup = await backupOf(kv);
      const follower = events.follow('f', {
        Added: ({ data }, { tx }) => derived.in(tx).publish(added(data.n)),
      });
      errorsOf(follower);
      const ids = async (): Promise<string[]> => (await collect(listEvents(kv, 'derived/'))).map(({ id }) => id);
      await follower.reached(position);
      const before = await ids();
      await cluster.restore(backup);
      await follower.reached(position);
      expect([new Set(before).size, await ids()]).toEqual([2, before]);
    }));
});

describe('an event that fails', () => {
  const failures: [string, NonNullable<Handlers['Added']>, string][] = [
    ['throws', () => Promise.reject(new Error('out of paper')), 'out of paper'],
    ['hangs', () => new Promise(() => undefined), 'did not finish within 300 ms'],
    ['writes what the store rejects', (_, { tx }) => tx.increment('text'), 'integer'],
    ['expects in vain', (_, { tx }) => tx.expect({ key: 'first', exists: false }), 'does not hold'],
    ['does not await a read', (_, { tx }) => void tx.get('a').then(() => tx.put('b', '')), 'await every call'],
    [
      'does not await a write',
      (_, { tx }) =>
        void (async () => {
          for (let step = 0; step < 200; step++) await Promise.resolve();
          tx.put('b', '');
        })().catch(() => undefined),
      'await every call',
    ],
  ];

  test.for(failures)('blocks the follower until it is skipped, if its handler %s', ([, fail, message]) =>
    withNode(async (kv, cluster) => {
      await kv.put('text', 'no number');
      const events = log(kv, 'log/', schemas);
      const { position, ids } = await events.append('a', [1, 2, 3].map(added), fresh);
      const handlers: Handlers = {
        Added(event, context) {
          context.tx.put('first', '');
          record.Added?.(event, context);
          return event.data.n === 2 ? fail(event, context) : undefined;
        },
      };
      const follower = events.follow('f', handlers, { timeoutMs: 300 });
      const errors = errorsOf(follower);
      const blocked = await blockOf(cluster, follower);
      expect(blocked).toMatchObject({
        id: ids[1],
        type: 'Added',
        error: { message: expect.stringContaining(message) },
      });
      await cluster.waitFor(() => errors.length >= 3);
      const later = { state: 'blocked', lag: 2, blocked: { attempts: 3, sinceMs: blocked.sinceMs } };
      expect([await follower.status(), await seen(kv)]).toMatchObject([later, '1']);
      expect((await errorOf(follower.reached(position, { timeoutMs: 10 }))).code).toBe('TIMEOUT');
      expect((await errorOf(follower.skip(ids[2] ?? ''))).code).toBe('CONFLICT');
      await follower.skip(blocked.id);
      await follower.reached(position);
      expect([await seen(kv), (await follower.status()).blocked]).toEqual(['1 3', undefined]);
    }),
  );

  test('is reported as blocking if it does not fit its schema, or is corrupt', () =>
    withNode(async (kv, cluster) => {
      const { id } = await log(kv, 'log/', { Added: z.string() }).publish({ type: 'Added', data: 'one' });
      await kv.batch([{ putStamped: 'log/e/', value: 'not an event' }]);
      const events = log(kv, 'log/', schemas);
      const follower = events.follow('f', record);
      errorsOf(follower);
      expect(await blockOf(cluster, follower)).toMatchObject({ id, error: { code: 'INVALID_VALUE' } });
      await follower.skip(id);
      const corrupt = await blockOf(cluster, follower);
      expect(corrupt.error.message).toContain('does not hold an event');
      await follower.skip(corrupt.id);
      await follower.reached(await fill(events, 3));
      expect(await seen(kv)).toBe('3');
    }));

  test('cannot write into a later attempt after it has timed out', () =>
    withNode(async (kv, cluster) => {
      const events = log(kv, 'log/', schemas);
      const late: unknown[] = [];
      const handlers: Handlers = {
        async Added({ data }, { tx, attempt, signal }) {
          if (data.n === 2 && attempt === 1) {
            await new Promise((resolve) => signal.addEventListener('abort', resolve));
            await kv.clock.sleep(1);
            late.push(signal.reason);
          }
          tx.putStamped('seen/', `${data.n}.${attempt}`);
        },
      };
      const follower = events.follow('f', handlers, { timeoutMs: 300, flush: () => cluster.advance(20) });
      errorsOf(follower);
      await follower.reached(await fill(events, 1, 2));
      expect([await seen(kv), late]).toMatchObject(['1.1 2.2', [{ code: 'TIMEOUT' }]]);
    }));

  test('commits nothing while flush fails', () =>
    withNode(async (kv, cluster) => {
      const events = log(kv, 'log/', schemas);
      const position = await fill(events, 1, 2);
      let isDown = true;
      const follower = events.follow('f', record, {
        flush: () => (isDown ? Promise.reject(new Error('no broker')) : 0),
      });
      errorsOf(follower);
      expect([(await blockOf(cluster, follower)).error.message, await seen(kv)]).toEqual(['no broker', '']);
      isDown = false;
      await follower.reached(position);
      expect(await seen(kv)).toBe('1 2');
    }));

  test('is reported as blocking if it crashes every process that handles it', () =>
    withNode(async (kv, cluster) => {
      const { ids } = await log(kv, 'log/', schemas).append('a', [1, 2, 3].map(added), fresh);
      for (let deaths = 0; (await listFollowers(kv, 'log/'))[0]?.blocked === undefined; deaths++) {
        expect(deaths).toBeLessThan(6);
        const gate = new Gate();
        const name = `victim-${deaths}`;
        const handlers: Handlers = { Added: ({ data }) => data.n === 2 && gate.wait() };
        errorsOf(log(cluster.client({ name }), 'log/', schemas).follow('f', handlers, { ttlMs: 1_000 }));
        await cluster.waitFor(() => gate.isAwaited);
        cluster.pause(name);
      }
      expect(await listFollowers(kv, 'log/')).toMatchObject([
        { lag: 2, blocked: { id: ids[1], error: { code: 'LOCK_LOST' } } },
      ]);
    }));
});

describe('software with other handlers', () => {
  test('stands by while it lacks a type, unless it drops the type', () =>
    withNode(async (kv, cluster) => {
      const events = log(kv, 'log/', schemas);
      const note = async (data: string): Promise<string> => (await events.publish({ type: 'Noted', data })).position;
      const old = events.follow('f', record);
      const errors = errorsOf(old);
      await old.reached(await fill(events, 1));
      const newer = events.follow('f', {
        ...record,
        Noted: ({ data }, { tx }) => tx.putStamped('seen/', data),
      });
      await newer.started;
      await newer.reached(await note('a'), soon);
      await newer.close();
      const position = await note('b');
      await cluster.advance(2_500);
      expect(await old.status()).toMatchObject({ state: 'standby', lag: 1, types: ['Added', 'Noted'] });
      expect(errors).toEqual(['a', 'b'].map(() => expect.stringContaining('also handles Noted')));
      await events.follow('f', { ...record, Noted: undefined }).reached(position, soon);
      expect([await seen(kv), (await old.status()).types]).toEqual(['1 a', ['Added']]);
    }));
});

describe('a log with keepMs', () => {
  const keepMs = 600_000;
  const keys = new LogKeys('bus/');
  const remaining = (kv: Kvorum): Promise<number> => kv.count({ prefix: keys.eventsPrefix });

  /** A log whose events are old as soon as they are published. */
  function oldBus(cluster: TestCluster): Log<typeof schemas> {
    const client = cluster.client({ name: 'old' });
    (cluster.processOf('old') ?? expect.unreachable()).wallOffsetMs -= 2 * keepMs;
    return log(client, 'bus/', schemas, { keepMs });
  }

  test('is trimmed up to the slowest follower, until that is forgotten', () =>
    withNode(async (kv, cluster) => {
      const [old, bus] = [oldBus(cluster), log(kv, 'bus/', schemas, { keepMs })];
      const slow = bus.follow('slow', { Added: () => undefined });
      await slow.reached((await old.publish(added(1))).position);
      await slow.close();
      await old.publish(added(2));
      const { position } = await bus.publish(added(3));
      await bus.follow('fast', { Added: () => undefined }).reached(position);
      await cluster.advance(61_000);
      expect(await remaining(kv)).toBe(2);

      expect([await bus.forget('slow'), await bus.forget('slow'), await bus.forget('typo')]).toEqual([
        true,
        false,
        false,
      ]);
      expect([await trim(kv, keys), await remaining(kv)]).toEqual(['trimmed', 1]);
      const again = bus.follow('slow', record);
      errorsOf(again);
      await expect(again.started).rejects.toThrow('was forgotten');
      await bus.follow('new', record).reached(position);
      expect([await seen(kv), (await listFollowers(kv, 'bus/')).map(({ name }) => name)]).toEqual([
        '3',
        ['fast', 'new'],
      ]);
    }));

  test('is still trimmed after a restore to before its creation', () =>
    withNode(async (kv, cluster) => {
      await kv.put('other', '');
      const backup = await backupOf(kv);
      const bus = shortLivedBus(kv);
      await bus.publish(added(1));
      await cluster.restore(backup);
      await cluster.advance(2_000);
      await bus.publish(added(2));
      await cluster.waitFor(async () => (await remaining(kv)) === 0, soon);
    }));

  test('is trimmed neither early nor never because one clock is a year ahead', () =>
    withNode(async (kv, cluster) => {
      const fast = cluster.client({ name: 'fast' });
      (cluster.processOf('fast') ?? expect.unreachable()).wallOffsetMs += 365 * 86_400_000;
      await log(kv, 'bus/', schemas, { keepMs }).publish(added(1));
      expect([await trim(fast, keys), await remaining(kv)]).toEqual(['waiting', 1]);

      await kv.delete({ prefix: 'bus/' });
      await shortLivedBus(fast).publish(added(2));
      // Only a process whose own clock is right redates the event, and `kv` still trims at the earlier log's pace.
      await shortLivedBus(cluster.client()).publish(added(3));
      await cluster.waitFor(async () => (await remaining(kv)) === 0, soon);
    }));

  test('is trimmed past a corrupt record', () =>
    withNode(async (kv, cluster) => {
      await kv.batch([{ putStamped: keys.eventsPrefix, value: 'not an event' }]);
      await oldBus(cluster).publish(added(1));
      await log(kv, 'bus/', schemas, { keepMs }).publish(added(2));
      expect([await trim(kv, keys), await remaining(kv)]).toEqual(['trimmed', 1]);
    }));

  test('is not trimmed past a follower that started meanwhile', () =>
    withNode(async (kv, cluster) => {
      const old = oldBus(cluster);
      const first = await old.publish(added(1));
      await old.publish(added(2));
      const gate = new Gate();
      const slow = cluster.client();
      const txn = slow.txn.bind(slow);
      slow.txn = (...given) => gate.wait().then(() => txn(...given));
      const trimming = trim(slow, keys);
      await cluster.waitFor(() => gate.isAwaited);
      await old
        .follow('f', { Added: ({ data }) => data.n === 2 && new Gate().wait() }, { batch: 1 })
        .reached(first.position);
      gate.open();
      expect([await trimming, await remaining(kv)]).toEqual(['waiting', 2]);
    }));

  test('reports COMPACTED to a cursor below the floor instead of skipping', () =>
    withNode(async (kv, cluster) => {
      const old = oldBus(cluster);
      const { position } = await old.publish(added(1));
      await old.publish(added(2));
      await trim(kv, keys);
      await old.publish(added(3));
      await kv.put(keys.cursorKey('f'), JSON.stringify({ kind: 'follow', position, types: ['Added'] }));
      const follower = old.follow('f', record);
      const errors = errorsOf(follower);
      await cluster.advance(500);
      expect([errors[0], await seen(kv)]).toEqual([expect.stringContaining('were trimmed'), '']);
      expect(await follower.status()).toMatchObject({ state: 'closed', error: { code: 'COMPACTED' } });
    }));
});
