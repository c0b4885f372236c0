// `log.on`: a task for each event, with its result or error visible from any process.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { Fatal, log } from '../../src/kit/index.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';
import { added, errorsOf, fresh, Gate, schemas, valuesBelow, withNode } from './log-fixture.js';

watchUnhandled();

const soon = { timeoutMs: 8_000 };

test('another process gets the result of a handler that was retried, and its writes count once', () =>
  withNode(async (kv, cluster) => {
    const events = log(kv, 'log/', schemas);
    const { id, position } = await events.publish(added(20));
    const result = events.tasks('double').handle(id).result(soon);
    const handlers = log(cluster.client(), 'log/', schemas).on(
      'double',
      {
        Added(event, { tx, attempt, id: contextId }) {
          tx.putStamped('seen/', `${contextId} ${event.position}`);
          if (attempt < 3) throw new Error('not yet');
          return event.data.n * 2;
        },
      },
      { backoffMs: 10 },
    );
    errorsOf(handlers);
    expect([await result, await valuesBelow(kv, 'seen/')]).toEqual([40, [`log/c/double/${id} ${position}`]]);
    expect(await handlers.status()).toMatchObject({
      state: 'working',
      lag: 0,
      follower: { position, kind: 'on' },
    });

    const mixed = events.follow('double', { Added: () => undefined });
    errorsOf(mixed);
    await expect(mixed.started).rejects.toThrow('is used with on');
  }));

test('a failing or invalid event holds up only its own stream', () =>
  withNode(async (kv) => {
    const events = log(kv, 'log/', schemas);
    const failing = await events.append('a', [added(1), added(2)], fresh);
    const invalid = await log(kv, 'log/', { Added: z.string() }).append('b', [{ type: 'Added', data: 'x' }], fresh);
    const good = await events.append('c', [added(3), added(4)], fresh);
    let isBroken = true;
    const handlers = events.on(
      'h',
      {
        Added({ data }, { tx }) {
          if (data.n === 1 && isBroken) throw new Fatal('out of paper');
          tx.putStamped('seen/', String(data.n));
        },
      },
      { parallel: 4 },
    );
    errorsOf(handlers);
    const taskOf = ({ ids }: { ids: readonly string[] }, at: number) => events.tasks('h').handle(ids[at] ?? '');
    await expect(taskOf(failing, 0).result(soon)).rejects.toThrow('out of paper');
    await expect(taskOf(invalid, 0).result(soon)).rejects.toThrow('does not fit the schema');
    await taskOf(good, 1).result(soon);
    expect(await valuesBelow(kv, 'seen/')).toEqual(['3', '4']);
    expect((await events.tasks('h').list('dead').all()).map(({ key }) => key).sort()).toEqual(['a', 'b']);
    isBroken = false;
    await taskOf(failing, 0).retry();
    await taskOf(failing, 1).result(soon);
    expect(await valuesBelow(kv, 'seen/')).toEqual(['3', '4', '1', '2']);
  }));

test('a handler can be cancelled from another process, and its steps are undone', () =>
  withNode(async (kv, cluster) => {
    const gate = new Gate();
    const handlers = log(cluster.client(), 'log/', schemas).on('h', {
      async Added(_, { step }) {
        await step('hold', {
          run: ({ tx }) => tx.putStamped('seen/', 'held'),
          undo: ({ tx }) => tx.putStamped('seen/', 'released'),
        });
        await step('wait', { run: () => gate.wait() });
      },
    });
    errorsOf(handlers);
    const events = log(kv, 'log/', schemas);
    const handle = events.tasks('h').handle((await events.publish(added(1))).id);
    await cluster.waitFor(() => gate.isAwaited);
    expect(await handle.cancel()).toBe(true);
    gate.open();
    await expect(handle.result(soon)).rejects.toThrow('cancelled');
    expect(await valuesBelow(kv, 'seen/')).toEqual(['held', 'released']);
  }));

test('an event of a newer version waits for software that knows it', () =>
  withNode(async (kv, cluster) => {
    const newer = log(kv, 'log/', { Added: { schema: schemas.Added, version: 2, upgrade: (old) => old } });
    const handle = newer.tasks('h').handle((await newer.publish(added(1))).id);
    const old = log(kv, 'log/', schemas).on('h', { Added: () => 'old' });
    errorsOf(old);
    await cluster.waitFor(async () => (await handle.status())?.state === 'delayed');
    await old.close();
    newer.on('h', { Added: () => 'new' });
    expect(await handle.result({ timeoutMs: 120_000 })).toBe('new');
  }));

test('the largest event is handled, and so are events with the same id', () =>
  withNode(async (kv, cluster) => {
    const events = log(kv, 'log/', schemas);
    const twin = { putStamped: 'log/e/', value: '{"id":"twin","type":"Noted","timeMs":0}\n"x"' };
    await kv.batch([twin, twin]);
    events.on('h', { Noted: ({ data }, { tx }) => tx.increment('length', data.length) });
    const { id } = await events.publish({ type: 'Noted', data: 'x'.repeat(524_286) });
    await events.tasks('h').handle(id).result(soon);
    await kv.batch([twin]);
    await cluster.waitFor(async () => (await events.tasks('h').list('succeeded').all()).length === 4);
    expect(await valuesBelow(kv, 'length')).toEqual(['524289']);
  }));
