// What becomes of the source's watch positions, and of the target's history, when a mirror's target takes over.

import { describe, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { KvorumError, type Kvorum } from '../../src/client/index.js';
import { log } from '../../src/kit/index.js';
import type { MirrorOptions } from '../../src/mirror/mirror.js';
import { takeOver } from '../../src/mirror/takeover.js';
import { errorOf } from '../errors.js';
import { Pair } from './mirror-pair.js';

type Options = Partial<Pick<MirrorOptions, 'range' | 'history'>>;

const procedures = {
  'switch-over': async (pair: Pair, options: Options = {}): Promise<void> => {
    const error = await pair.mirror({ ...options, switchOver: true, quietMs: 0 }).ended;
    if (error instanceof Error) throw error;
  },
  takeover: async ({ target }: Pair, { history }: Options = {}): Promise<void> => {
    await takeOver(target, { signal: new AbortController().signal, history });
  },
};

/** Mirrors changes that a watcher has missed, and returns the watcher's position. */
async function missChanges(pair: Pair, options: Options = {}): Promise<number> {
  for (let at = 0; at < 10; at++) await pair.source.put('k/1', 'old');
  const { revision } = await pair.source.put('k/2', 'old');
  await pair.source.batch([{ put: 'k/1', value: 'new' }, { delete: 'k/2' }, { put: 'k/3', value: 'new' }]);
  await pair.bring(options);
  return revision;
}

const poll = (kv: Kvorum, position: number): Promise<string> =>
  kv.changesSince(position).then(
    () => 'OK',
    (error: KvorumError) => error.code,
  );

describe.each(Object.entries(procedures))('a %s', (_name, run) => {
  const questionOf = async (pair: Pair, options: Options): Promise<string> =>
    (await errorOf(run(pair, options))).message;

  test('refuses every position of the source', async () => {
    await using pair = await Pair.start();
    const position = await missChanges(pair);
    await run(pair);
    for (const startAfter of [1, position, position + 1_000_000]) {
      expect(await poll(pair.target, startAfter)).toBe('COMPACTED');
      await using watch = pair.target.watch({ prefix: 'k/', startAfter });
      const { value } = await watch.next();
      expect([value?.kind, value?.reason]).toEqual(['resync', 'restored']);
      expect(value?.events.map(({ keyText }) => keyText)).toEqual(['k/1', 'k/3']);
    }
  });

  test('keeps the history on request, and a rerun discards none of the later history', async () => {
    await using pair = await Pair.start();
    const range = { prefix: 'k/' };
    const position = await missChanges(pair, { range });
    await run(pair, { range, history: 'keep' });
    expect(await poll(pair.target, position)).toBe('OK');
    const { revision } = await pair.target.put('later', '1');
    await pair.target.put('later', '2');
    for (const history of [undefined, undefined, 'compact'] as const) {
      await run(pair, { range, history });
      expect(await poll(pair.target, position)).toBe('COMPACTED');
      expect((await pair.target.changesSince(revision - 1)).events).toHaveLength(2);
    }
  });

  test.each(['a', 'z'])('compacts only on request if the target has the key %s of its own', async (key) => {
    await using pair = await Pair.start();
    const range = { start: 'k/', end: Buffer.from('k/\xff', 'latin1') };
    await pair.target.put(key, 'own');
    const position = await missChanges(pair, { range });
    expect(await questionOf(pair, { range })).toMatch(/holds more than the copy.*--compact/);
    expect(await poll(pair.target, 0)).toBe('OK');
    await run(pair, { range, history: 'compact' });
    expect(await poll(pair.target, position)).toBe('COMPACTED');
    await run(pair, { range });
  });

  test('asks if its user cannot read the rest of the target', async () => {
    await using pair = await Pair.start();
    const range = { prefix: 'k/' };
    await missChanges(pair, { range });
    vi.spyOn(pair.target, 'range').mockImplementation(() => {
      throw new KvorumError('DENIED', 'no right to read');
    });
    expect(await questionOf(pair, { range })).toContain('may hold more than the copy');
  });

  test('that was killed before its compaction is completed by a rerun', async () => {
    await using pair = await Pair.start();
    const position = await missChanges(pair);
    vi.spyOn(pair.target, 'compact').mockRejectedValueOnce(new Error('killed'));
    await expect(run(pair)).rejects.toThrow('killed');
    await run(pair);
    expect(await poll(pair.target, position)).toBe('COMPACTED');
  });

  test('lets a follower of an event log handle each event once', async () => {
    await using pair = await Pair.start();
    const logOf = (kv: Kvorum) => log(kv, 'orders/', { Placed: z.number() });
    const append = (kv: Kvorum, data: number) =>
      logOf(kv).append('order', [{ type: 'Placed', data }], { expected: data - 1 });
    const seen: number[] = [];
    const follow = async (kv: Kvorum): Promise<void> => {
      const follower = logOf(kv).follow('billing', { Placed: ({ data }) => void seen.push(data) });
      await follower.started;
      while ((await follower.status()).lag > 0) await kv.clock.sleep(100);
      await follower.close();
    };
    await append(pair.source, 1);
    await follow(pair.source);
    await append(pair.source, 2);
    await pair.bring();
    await run(pair);
    await append(pair.target, 3);
    await follow(pair.target);
    expect(seen).toEqual([1, 2, 3]);
  });
});

test.each([
  ['put', 'OK'],
  ['lock', 'COMPACTED'],
])('after a %s in the target, a takeover leaves positions %s', async (write, expected) => {
  await using pair = await Pair.start();
  const position = await missChanges(pair);
  await (write === 'put' ? pair.target.put('k/1', 'own') : pair.target.lock('job'));
  const outcome = await procedures.takeover(pair).then(() => 'done', String);
  expect(outcome).toMatch(write === 'put' ? /holds more than the copy/ : /^done$/);
  expect((await pair.target.put('k/4', 'own')).revision).toBeGreaterThan(2 ** 32);
  expect(await poll(pair.target, position)).toBe(expected);
});
