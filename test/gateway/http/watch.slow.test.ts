// Watches over HTTP: server-sent events and long polling.

import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { followerOf } from '../backends.js';
import { HttpCaller, isolate } from './caller.js';
import { contentToText, parseEvents, type ServerEvent } from './formats.js';

let http: HttpCaller;
beforeEach(async () => void (http = await HttpCaller.start()));
afterEach(() => http.close());

const put = async (key: string, value = 'v'): Promise<number> => (await http.put(`/kv/${key}`, value)).json.revision;
const putAll = async (keys: readonly string[], value = 'v'): Promise<number> =>
  (await http.post('/txn', { success: keys.map((key) => ({ put: key, value })) })).json.revision;
const outline = (events: readonly ServerEvent[]) => events.map(({ event, id }) => `${event} ${id}`);
const large = 'x'.repeat(200_000);

describe('server-sent events', () => {
  test('start with progress, and have one event for each revision', async () => {
    await put('a/0');
    const { events } = await http.watch('prefix=a/&previous');
    await put('b');
    await putAll(['a/0', 'a/1'], 'line\n\nid: 9\r');
    await http.send('DELETE', '/kv/a/1');
    await http.until(() => events.length === 3);
    expect(outline(events)).toEqual(['progress 1', 'changes 3', 'changes 4']);
    expect(events[1]?.data.events).toMatchObject([
      { kind: 'put', revision: 3, key: 'a/0', value: 'line\n\nid: 9\r', previous: { value: 'v' } },
      { key: 'a/1', version: 1 },
    ]);
    expect(events[2]?.data).toMatchObject({
      more: false,
      events: [{ kind: 'delete', revision: 4, value: null }],
    });
    await put('b');
    await http.cluster.advance(18_000);
    expect(outline(events.slice(3))).toEqual(['progress 5']);
  });

  test('resume from Last-Event-ID on another node, whatever the query says', async () => {
    for (const key of ['a/1', 'a/2', 'a/3']) await put(key);
    for (const query of ['after=0', 'current']) {
      const options = { node: http.cluster.leader, headers: { 'last-event-id': '2' } };
      const { events } = await http.watch(`prefix=a/&${query}`, options);
      await http.until(() => events.length >= 2);
      expect(outline(events)).toEqual(['progress 2', 'changes 3']);
    }
  });

  test('begin with a resync at a revision that the cluster has not reached', async () => {
    await put('a/1');
    const { events } = await http.watch('prefix=a/', { headers: { 'last-event-id': '7' } });
    await http.until(() => events.length >= 1);
    expect(outline(events)).toEqual(['resync 1']);
  });

  test('have no id inside a revision or a resync', async () => {
    const live = await http.watch('prefix=a/');
    await putAll(['a/1', 'a/2', 'a/3'], large);
    const current = await http.watch('prefix=a/&current=true');
    await http.until(() => [live, current].every(({ events }) => events.at(-1)?.data['more'] === false));
    expect(outline(live.events)).toEqual(['progress 0', 'changes undefined', 'changes undefined', 'changes 1']);
    expect(outline(current.events)).toEqual(['resync undefined', 'resync undefined', 'resync 1']);
    expect(current.events.map(({ data }) => data['isFirst'])).toEqual([true, false, false]);
  });

  test('resync after compaction', async () => {
    await put('a/1');
    await http.send('DELETE', '/kv/a/1');
    await http.cluster.client().compact(await put('a/2'));
    const { events } = await http.watch('prefix=a/&after=1', { node: http.cluster.leader });
    await http.until(() => events.length === 2);
    expect(events[1]).toMatchObject({
      event: 'resync',
      id: '3',
      data: { reason: 'compacted', events: [{ key: 'a/2' }] },
    });
  });

  test('end with an error when the node is cut off, where no new watch starts', async () => {
    const node = followerOf(http.cluster);
    const stream = await http.watch('key=a', { node });
    isolate(http.cluster, node);
    await http.until(() => stream.hasEnded);
    expect(stream.events.at(-1)).toMatchObject({
      event: 'error',
      data: { code: 'UNAVAILABLE', retryable: true },
    });
    expect((await http.get('/watch?key=a', { node })).status).toBe(503);
  });

  test('give an EventSource an error event instead of a status that a retry can solve', async () => {
    const [node, headers] = [followerOf(http.cluster), { accept: 'text/event-stream' }];
    const admit = (): void => {
      throw new KvorumError('OVERLOADED', 'no slot');
    };
    isolate(http.cluster, node);
    for (const [options, status] of [
      [{ node }, 503],
      [{ admit }, 429],
    ] as const) {
      const response = await http.get('/watch?key=a', { ...options, headers });
      expect([response.status, response.headers['content-type']]).toEqual([200, 'text/event-stream; charset=utf-8']);
      expect(parseEvents(response.text)).toMatchObject([{ event: 'error', data: { status } }]);
      expect(response.text).toMatch(/^event: error\ndata: .*\nretry: 500\n\n$/);
    }
    expect((await http.get('/watch?unknown=a', { headers })).status).toBe(400);
    expect((await http.get('/kv/a', { admit, headers })).status).toBe(429);
  });

  test('name their charset, and have no line break of Unicode in their data', async () => {
    const value = 'Å\u0085\u2028\u2029';
    await put('a', value);
    const { headers, stream = [] } = await http.get('/watch?key=a&current');
    expect(headers['content-type']).toBe('text/event-stream; charset=utf-8');
    let text = '';
    const read = async (): Promise<void> => {
      for await (const part of stream) if ((text += contentToText(part)).includes('"value"')) return;
    };
    void read();
    await http.until(() => text.includes('"value"'));
    expect(text).not.toMatch(/[\u0085\u2028\u2029]/);
    expect(parseEvents(text).at(-1)?.data.events).toMatchObject([{ value }]);
  });

  test('name their charset', async () => {
    const { headers } = await http.get('/watch?key=a', { headers: { accept: '*/*' } });
    expect(headers['content-type']).toBe('text/event-stream; charset=utf-8');
  });

  test('of one change are encoded once for all streams', async () => {
    const streams = [await http.get('/watch?prefix=a/'), await http.get('/watch?key=a/1')];
    const buffers: unknown[] = [];
    const read = async ({ stream }: (typeof streams)[number]): Promise<void> => {
      for await (const part of stream ?? [])
        buffers.push(...[part].flat().filter(({ length }) => length > large.length));
    };
    for (const stream of streams) void read(stream);
    await put('a/1', large);
    await http.until(() => buffers.length === 2);
    expect(buffers[0]).toBe(buffers[1]);
  });

  test('are taken from the node only as they are read', async () => {
    const { stream } = await http.get('/watch?prefix=a/');
    for (let at = 0; at < 8; at++) await put(`a/${at}`, large);
    const sizes: number[] = [];
    const ids: unknown[] = [];
    const read = async (): Promise<void> => {
      for await (const part of stream ?? []) {
        sizes.push(contentToText(part).length);
        ids.push(...parseEvents(contentToText(part)).map(({ id }) => Number(id)));
      }
    };
    void read();
    await http.until(() => ids.length === 9);
    expect(ids).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8]);
    expect(Math.max(...sizes)).toBeLessThan(3 * large.length);
  });
});

describe('long polling', () => {
  test('returns whole revisions', async () => {
    await put('a/1');
    await putAll(['a/2', 'a/3', 'a/4', 'a/5']);
    await put('a/6');
    await put('b');
    const pages: unknown[] = [];
    for (let after = 0, more: unknown = true; more === true;) {
      const { json } = await http.get(`/changes?prefix=a/&after=${after}&limit=2`);
      pages.push([json.events.length, json.position]);
      [after, more] = [json.position, json['more']];
    }
    expect(pages).toEqual([
      [1, 1],
      [4, 2],
      [1, 4],
    ]);
  });

  test('waits for a change in its range, or until waitMs has passed', async () => {
    await put('a/0');
    const pending = http.begin('GET', '/changes?prefix=a/&waitMs=50000');
    await http.cluster.advance(1_000);
    await put('b');
    await put('a/1');
    expect((await http.settle(pending)).json).toMatchObject({
      events: [{ key: 'a/1' }],
      position: 3,
      more: false,
    });
    const startedMs = http.cluster.now;
    expect((await http.get('/changes?prefix=a/&after=3&waitMs=5000')).json).toEqual({
      events: [],
      position: 3,
      more: false,
    });
    expect(http.cluster.now - startedMs).toBeGreaterThanOrEqual(5_000);
  });

  test('returns a large revision that it waited for whole, and encodes it once for all callers', async () => {
    await put('a/0');
    const pending = [1, 5].map((limit) => http.begin('GET', `/changes?prefix=a/&waitMs=50000&limit=${limit}`));
    await http.cluster.advance(1_000);
    await putAll(['a/1', 'a/2', 'a/3'], large);
    const buffers = new Set<unknown>();
    for (const one of pending) {
      const { json, body } = await http.settle(one);
      expect([json.events.map(({ key }) => key), json.position]).toEqual([['a/1', 'a/2', 'a/3'], 2]);
      buffers.add([body].flat()[1]);
    }
    expect(buffers.size).toBe(1);
  });

  test('gets 410 after compaction', async () => {
    for (const key of ['a', 'b']) await put(key);
    await http.cluster.client().compact(await put('c'));
    expect((await http.get('/changes?after=1')).json).toMatchObject({ status: 410, code: 'COMPACTED' });
  });
});
