// Followers through deployments, rollbacks and outages: closing, mixed releases, and the reasons for a stall.

import { describe, expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { log, type EventHandlers, type Log } from '../../src/kit/index.js';
import { listFollowers } from '../../src/kit/log/inspect.js';
import { errorOf } from '../errors.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';
import { backupOf } from './faults.js';
import { added, errorsOf, fresh, Gate, schemas, textOf, valuesBelow, withNode } from './log-fixture.js';

watchUnhandled();

type Handlers = EventHandlers<typeof schemas>;
type Events = Log<typeof schemas>;

const soon = { timeoutMs: 8_000 };
const open = (kv: Kvorum): Events => log(kv, 'log/', schemas);
const seen = async (kv: Kvorum): Promise<string> => (await valuesBelow(kv, 'seen/')).join(' ');
const fill = async (events: Events, ...numbers: number[]): Promise<string> =>
  (await events.append('a', numbers.map(added), fresh)).position;
const note = (events: Events, data: string) => events.publish({ type: 'Noted', data });

/** Handlers that call another system, which `calls` stands for, and then await `work`. */
function calling(calls: string[], work: (n: number) => unknown = () => undefined): Handlers {
  return {
    async Added({ data }, { tx, attempt }) {
      calls.push(attempt === 1 ? `${data.n}` : `${data.n} again`);
      tx.putStamped('seen/', String(data.n));
      await work(data.n);
    },
  };
}

const noting: Handlers = { Noted: ({ data }, { tx }) => tx.putStamped('seen/', data) };

describe('closing', () => {
  test('lets the running handler finish, flushes and commits, and begins no other', () =>
    withNode(async (kv, cluster) => {
      const [events, calls, gate] = [open(kv), [] as string[], new Gate()];
      const position = await fill(events, 1, 2, 3);
      const handlers = calling(calls, (n) => n === 2 && gate.wait());
      const old = events.follow('f', handlers, { flush: () => calls.push('flush') });
      await cluster.waitFor(() => gate.isAwaited);
      expect((await errorOf(old.close({ graceMs: -1 }))).code).toBe('INVALID_ARGUMENT');
      const closing = old.close();
      // Less than the time limit of a batch, which would also end it.
      await cluster.advance(500);
      gate.open();
      await closing;
      expect([await seen(kv), (await old.status()).state]).toEqual(['1 2', 'closed']);
      await events.follow('f', handlers).reached(position, soon);
      expect(calls).toEqual(['1', '2', 'flush', '3']);
    }));

  test('aborts a handler after graceMs, and commits only those before it', () =>
    withNode(async (kv, cluster) => {
      const [events, calls, gate] = [open(kv), [] as string[], new Gate()];
      const position = await fill(events, 1, 2);
      const old = events.follow(
        'f',
        calling(calls, (n) => n === 2 && gate.wait()),
      );
      await cluster.waitFor(() => gate.isAwaited);
      const startMs = kv.clock.nowMs();
      await Promise.all([old.close({ graceMs: 60_000 }), old.close({ graceMs: 300 })]);
      expect([Math.floor((kv.clock.nowMs() - startMs) / 300), await seen(kv)]).toEqual([1, '1']);
      await events.follow('f', calling(calls)).reached(position, soon);
      expect(calls).toEqual(['1', '2', '2']);
    }));

  test('ends in bounded time without a cluster', () =>
    withNode(async (kv, cluster) => {
      const gate = new Gate();
      await fill(open(kv), 1);
      const client = cluster.client({ name: 'cut', timeoutMs: 60_000 });
      const follower = open(client).follow('f', { Added: () => gate.wait() });
      await cluster.waitFor(() => gate.isAwaited);
      cluster.partition(['cut'], cluster.nodes);
      gate.open();
      const startMs = kv.clock.nowMs();
      await follower.close({ graceMs: 500 });
      expect(kv.clock.nowMs() - startMs).toBeLessThan(3_600);
      cluster.heal();
    }));

  test.for(['the follower', 'the client'])('%s counts nothing against the event', (what) =>
    withNode(async (kv, cluster) => {
      const calls: string[] = [];
      await fill(open(kv), 1);
      for (let round = 0; round < 4; round++) {
        const [client, gate] = [cluster.client(), new Gate()];
        const follower = open(client).follow(
          'f',
          calling(calls, () => gate.wait()),
        );
        const errors = errorsOf(follower);
        await cluster.waitFor(() => gate.isAwaited);
        await (what === 'the client' ? client.close() : follower.close({ graceMs: 0 }));
        expect([errors, (await kv.get('log/c/f/cursor'))?.json()]).toEqual([
          [],
          { kind: 'follow', types: ['Added'], position: '' },
        ]);
      }
      expect(calls).toEqual(['1', '1', '1', '1']);
    }),
  );

  test('is not required for progress: slow handlers commit about once a second', () =>
    withNode(async (kv) => {
      const events = open(kv);
      const position = await fill(events, 1, 2, 3, 4, 5, 6);
      await events
        .follow(
          'f',
          calling([], () => kv.clock.sleep(600)),
        )
        .reached(position, soon);
      const entries = await kv.range({ prefix: 'seen/' }).all();
      expect(new Set(entries.map(({ modRevision }) => modRevision)).size).toBe(3);
    }));
});

describe('a release that adds a handler', () => {
  test('does not make the running batch of the old release run again', () =>
    withNode(async (kv, cluster) => {
      const [events, calls, gate] = [open(kv), [] as string[], new Gate()];
      await fill(events, 1, 2);
      errorsOf(
        events.follow(
          'f',
          calling(calls, () => gate.wait()),
        ),
      );
      await cluster.waitFor(() => gate.isAwaited);
      const newer = events.follow('f', { ...calling(calls), ...noting });
      await newer.started;
      const { position } = await note(events, 'a');
      gate.open();
      await newer.reached(position, soon);
      expect([calls, await seen(kv)]).toEqual([['1', '2'], '1 2 a']);
    }));

  test('is distinguished from a restore, after which the running batch must not commit', () =>
    withNode(async (kv, cluster) => {
      const [events, gate] = [open(kv), new Gate()];
      const follower = events.follow(
        'f',
        calling([], () => gate.wait()),
        { ttlMs: 600_000 },
      );
      errorsOf(follower);
      await follower.started;
      const backup = await backupOf(kv);
      await fill(events, 1);
      await cluster.waitFor(() => gate.isAwaited);
      await cluster.restore(backup).then(() => cluster.advance(3_000));
      gate.open();
      await follower.reached(await fill(events, 2), soon);
      expect(await seen(kv)).toBe('2');
    }));

  test('can be rolled back: the old release stops only at an event of the new type', () =>
    withNode(async (kv, cluster) => {
      const events = open(kv);
      const canary = events.follow('f', { ...calling([]), ...noting });
      await canary.started.then(() => canary.close());
      await fill(events, 1);
      const { id } = await note(events, 'a');
      const { position } = await events.publish(added(2));
      const old = events.follow('f', calling([]));
      const errors = errorsOf(old);
      await cluster.advance(65_000);
      expect([await seen(kv), errors.length, await old.status()]).toMatchObject([
        '1',
        1,
        { state: 'standby', isActive: false, blocked: { id, attempts: 0 }, error: { code: 'CONFLICT' } },
      ]);
      await old.skip(id);
      await old.reached(position, soon);
      expect([await seen(kv), await old.status()]).toMatchObject(['1 2', { error: undefined }]);
    }));

  test('can be rolled back with log.on, where an event of the new type delays only its stream', () =>
    withNode(async (kv) => {
      const events = open(kv);
      const canary = events.on('h', { Added: () => 'new', Noted: () => 'new' });
      await canary.started.then(() => canary.close());
      const errors = errorsOf(events.on('h', { Added: () => 'old' }));
      const { ids } = await events.append('a', [{ type: 'Noted', data: 'a' }, added(1)], fresh);
      const result = (id = '') => events.tasks('h').handle(id).result({ timeoutMs: 120_000 });
      expect(await result((await events.publish(added(2))).id)).toBe('old');
      expect(errors).toContainEqual(expect.stringContaining('also handles Noted'));
      expect(
        (
          await events
            .tasks('h')
            .handle(ids[1] ?? '')
            .status()
        )?.state,
      ).toBe('waiting');
      events.on('h', { Added: () => 'new', Noted: ({ data }) => data });
      expect(await result(ids[0])).toBe('a');
    }));
});

test('an event of a newer version passes to the process that knows it', () =>
  withNode(async (kv, cluster) => {
    const old = open(kv).follow('f', calling([]));
    errorsOf(old);
    await old.reached(await fill(open(kv), 1));
    const newer = log(kv, 'log/', { Added: { schema: schemas.Added, version: 2, upgrade: (data) => data } });
    const { position } = await newer.publish(added(2));
    await cluster.waitFor(async () => (await old.status()).blocked?.error.message.includes('newer version'));
    const attempts: number[] = [];
    await newer.follow('f', { Added: (_, { attempt }) => attempts.push(attempt) }).reached(position, soon);
    expect(attempts).toEqual([1]);
  }));

describe('a follower that makes no progress', () => {
  test('names the key on which its commits conflict, and goes on when that ends', () =>
    withNode(async (kv, cluster) => {
      const events = open(kv);
      let isContended = true;
      const handlers: Handlers = {
        async Added(_, { tx }) {
          tx.put('copy', (await tx.get('rate'))?.text() ?? '');
          if (isContended) await kv.put('rate', '7');
        },
      };
      const follower = events.follow('f', handlers, { timeoutMs: 1_000 });
      const errors = errorsOf(follower);
      const position = await fill(events, 1, 2);
      const blocked = await cluster.waitFor(async () => (await listFollowers(kv, 'log/'))[0]?.blocked);
      expect(blocked.error).toMatchObject({ code: 'CONFLICT', message: expect.stringContaining('rate') });
      isContended = false;
      await follower.reached(position, soon);
      expect([errors[0], await textOf(kv, 'copy')]).toEqual([blocked.error.message, '7']);
    }));

  test.for([
    ['a read through tx outlasts timeoutMs', 60_000],
    ['the lock is lost', 1_000],
  ] as const)('counts no attempt during outages in which %s', ([, ttlMs]) =>
    withNode(async (kv, cluster) => {
      const position = await fill(open(kv), 1);
      const attempts: number[] = [];
      const handlers: Handlers = {
        async Added(_, { tx, attempt }) {
          if (attempts.push(attempt) <= 2) cluster.partition(['f'], cluster.nodes);
          await tx.get('any');
        },
      };
      const timeoutMs = ttlMs === 1_000 ? 60_000 : 500;
      const follower = open(cluster.client({ name: 'f' })).follow('f', handlers, { ttlMs, timeoutMs });
      errorsOf(follower);
      for (const round of [1, 2]) {
        await cluster.waitFor(() => attempts.length === round);
        await cluster.advance(3_000);
        cluster.heal();
      }
      await follower.reached(position, { timeoutMs: 30_000 });
      expect(attempts).toEqual([1, 1, 1]);
    }),
  );

  test('blames a handler whose reads always outlast timeoutMs', () =>
    withNode(async (kv, cluster) => {
      await fill(open(kv), 1);
      const handlers: Handlers = {
        async Added(_, { tx }) {
          for (let n = 0; ; n++) await tx.get(`key/${n}`);
        },
      };
      const follower = open(kv).follow('f', handlers, { timeoutMs: 20 });
      errorsOf(follower);
      const blocked = await cluster.waitFor(async () => (await follower.status()).blocked);
      expect(blocked.error.code).toBe('TIMEOUT');
    }));
});
