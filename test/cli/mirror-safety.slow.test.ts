// A mirror exposes no protected keys and notices a client of its target, and a takeover leaves no part of a transaction.

import { describe, expect, test, vi } from 'vitest';
import { KvorumError, type Kvorum } from '../../src/client/index.js';
import { takeOver } from '../../src/mirror/takeover.js';
import { failing, fill, Pair, stateOf } from './mirror-pair.js';

const { signal } = new AbortController();

async function reportAccessEnabled({ access }: Kvorum): Promise<void> {
  const identity = await access.whoami();
  vi.spyOn(access, 'whoami').mockResolvedValue({ ...identity, isEnabled: true });
}

test('protected keys are copied only into a cluster with access control', async () => {
  await using pair = await Pair.start();
  await pair.source.put('a', '1');
  const running = pair.mirror();
  await pair.reached(running, 1);
  await reportAccessEnabled(pair.source);
  expect(await running.ended).toMatchObject({ code: 'CONFIG' });
  await pair.source.put('secret', '1');
  for (const given of [{}, { overwrite: true }, { switchOver: true }])
    expect(await pair.mirror(given).ended).toMatchObject({
      message: expect.stringContaining('access enable') as string,
    });
  expect(await pair.target.get('secret')).toBeUndefined();
  await reportAccessEnabled(pair.target);
  await pair.bring();
  expect(await pair.target.get('secret')).toBeDefined();
});

test('a mirror with overwrite does not discard the keys of a target that was switched over, even after a compaction', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await source.put('a', '1');
  expect(await pair.mirror({ overwrite: true, switchOver: true }).ended).toBeUndefined();
  await target.compact((await target.put('new', '1')).revision);
  await source.put('a', '2');
  expect(await pair.mirror({ overwrite: true, switchOver: true }).ended).toMatchObject({
    message: expect.stringContaining('--accept-data-loss') as string,
  });
  expect(await target.count({ prefix: 'new' })).toBe(1);
  await pair.bring({ overwrite: true, acceptDataLoss: true });
  expect(await stateOf(target)).toEqual([['a', '2']]);
});

test("a client's write in the target stops a running mirror for good, but a lock or a key outside the range does not", async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  const range = { prefix: 'k/' };
  const running = pair.mirror({ range });
  await pair.reached(running, (await source.put('k/a', '1')).revision);
  await target.lock('k/lock');
  await target.put('own', '1');
  await source.put('k/a', '2');
  await pair.from.advance(2_000);
  await pair.reached(running, (await source.put('k/a', '3')).revision);
  await target.put('k/order', '1');
  await source.put('k/a', '4');
  expect(await running.ended).toMatchObject({ message: expect.stringContaining('has written k/order') as string });
  expect(await pair.mirror({ range }).ended).toMatchObject({ code: 'CONFLICT' });
  await pair.bring({ range, overwrite: true });
});

describe('a takeover after the first pieces of a large transaction', () => {
  /** Returns the source's revision before that transaction. */
  async function interruptTransaction(pair: Pair): Promise<number> {
    await fill(pair.source, 1_009);
    const { revision } = await pair.source.put('k-cart', '1', { ttlMs: 600_000 });
    await pair.bring();
    await pair.source.delete({ prefix: 'k' });
    const errors = [new KvorumError('TOO_LARGE', 'too many keys'), undefined, new Error('killed')];
    const dying = failing(pair.target, (call) => errors[call - 1] && Promise.reject(errors[call - 1] as Error));
    await pair.mirror({ target: dying }).ended;
    expect(await pair.target.count({ start: 'k', end: 'ka' })).toBe(10);
    return revision;
  }

  test('undoes them, also if it is interrupted', async () => {
    await using pair = await Pair.start();
    const revision = await interruptTransaction(pair);
    const dying = failing(pair.target, (call) => (call === 3 ? Promise.reject(new Error('killed')) : undefined));
    await expect(takeOver(dying, { signal })).rejects.toThrow('killed');
    const record = await takeOver(pair.target, { signal });
    expect([record.revision, record.partial]).toEqual([revision, undefined]);
    expect(await stateOf(pair.target)).toEqual(await stateOf(pair.source, revision));
    expect((await pair.target.getTtl('k-cart'))?.remainingMs).toBeGreaterThan(500_000);
  });

  test("keeps a client's later write, and its history", async () => {
    await using pair = await Pair.start();
    await interruptTransaction(pair);
    await pair.target.put('k0', 'own');
    await expect(takeOver(pair.target, { signal })).rejects.toThrow('holds more than the copy');
    expect([(await pair.target.get('k0'))?.text(), (await pair.target.get('k1'))?.text()]).toEqual(['own', 'first 1']);
  });

  test('is refused once the history is compacted, unless the loss is accepted', async () => {
    await using pair = await Pair.start();
    const revision = await interruptTransaction(pair);
    await pair.target.compact((await pair.target.getWithRevision('any')).revision);
    await expect(takeOver(pair.target, { signal })).rejects.toThrow('--accept-data-loss');
    expect(await takeOver(pair.target, { signal, acceptDataLoss: true })).toMatchObject({ partial: revision + 1 });
  });
});
