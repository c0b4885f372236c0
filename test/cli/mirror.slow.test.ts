// Tests a mirror between two clusters in virtual time. At every revision, the target must match the source
// revision in its record, wherever the mirror was killed. A mirror that may have missed changes must stop.

import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { Backlog } from '../../src/mirror/backlog.js';
import { recordKey } from '../../src/mirror/record.js';
import { takeOver } from '../../src/mirror/takeover.js';
import { KvorumError, makeEntry, type Kvorum } from '../../src/client/index.js';
import { WatchEvent } from '../../src/client/watch/types.js';
import { testCluster } from '../../src/testing/index.js';
import { iterations } from '../iterations.js';
import { injectFaults } from '../sim/random-faults.js';
import { Pair, type Running, envOf, stateOf, failing, fill } from './mirror-pair.js';

/** Seeds for the fault tests. `KVORUM_SEEDS` can increase the number. */
const seeds = Math.max(iterations(6, 3), Number(process.env['KVORUM_SEEDS'] ?? 0));

/** Transactions of several keys, puts and deletes, each value once. */
async function change(source: Kvorum, times: number, name: string): Promise<number> {
  let revision = 0;
  for (let i = 0; i < times; i++) {
    const value = `${name} ${i}`;
    const others = [{ delete: `k${i * 7}` }, { put: `new ${i % 5}`, value }];
    ({ revision } = await source.batch([{ put: `k${i % 3}x`, value }, { put: `k${i % 10}y`, value }, ...others]));
  }
  return revision;
}

test('copies at one revision and follows, in whole transactions', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await fill(source, 1_100);
  const running = pair.mirror();
  const revision = await change(source, 40, 'while it copies');
  await pair.reached(running, revision);
  const last = await change(source, 40, 'while it follows');
  await pair.reached(running, last);
  expect(await stateOf(target)).toEqual(await stateOf(source));
  expect(await pair.compare()).toBeGreaterThan(10);
  expect(running.mirror.progress()).toMatchObject({ phase: 'following', state: 'live', revision: last });
  await running.end();
});

test.each(['before', 'after'] as const)('resumes when killed %s each of its writes', async (when) => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await fill(source, 1_100);
  const killed = new Error('killed');
  let kills = 0;
  for (let round = 0; round < 12; round++) {
    // Each mirror survives zero, one or two writes.
    const client = failing(target, (call, txn) => {
      if (call <= round % 3) return undefined;
      return when === 'before' ? Promise.reject(killed) : txn().then(() => Promise.reject(killed));
    });
    const running = pair.mirror({ target: client });
    // Merged changes may need fewer writes than the mirror survives.
    await pair.reached(running, await change(source, 3, `round ${round}`)).catch(() => undefined);
    if ((await running.end()) === killed) kills++;
  }
  expect(kills).toBeGreaterThan(6);
  await pair.bring();
  expect(await stateOf(target)).toEqual(await stateOf(source));
  await pair.compare();
  for (const { keyText } of await target.range({ end: 'kvorum' }).all()) {
    const values = (await target.history(keyText)).flatMap(({ entry }) => entry?.text() ?? []);
    expect(new Set(values).size, keyText).toBe(values.length);
  }
});

test('a write whose response is lost is applied once', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await fill(source, 600);
  let lost = 0;
  const client = failing(target, (call, txn) => {
    if (call % 2 === 0) return undefined;
    lost++;
    const error = new KvorumError('TIMEOUT', 'lost', { outcome: 'unknown' });
    return call % 4 === 1 ? txn().then(() => Promise.reject(error)) : Promise.reject(error);
  });
  await pair.bring({ target: client });
  expect(lost).toBeGreaterThan(1);
  expect(await stateOf(target)).toEqual(await stateOf(source));
  expect((await target.range({ prefix: 'k', limit: 5 }).all()).map(({ version }) => version)).toEqual([1, 1, 1, 1, 1]);
});

test('waits while a cluster has no majority', async () => {
  await using pair = await Pair.start();
  const { source, target, to, from } = pair;
  await fill(source, 10);
  const running = pair.mirror();
  await pair.reached(running, 1);
  const [a, b] = to.nodes;
  to.kill(a);
  to.kill(b);
  const revision = await change(source, 5, 'nobody there');
  await from.waitFor(() => running.mirror.progress()?.trouble !== undefined, { timeoutMs: 60_000 });
  expect(running.mirror.progress()?.trouble).toContain('the target is not responding');
  to.restart(a);
  to.restart(b);
  await pair.reached(running, revision);
  expect(await stateOf(target)).toEqual(await stateOf(source));
  await running.end();
});

/** Writes random transactions with unique values, ignoring their outcome. */
async function changeAtRandom({ from }: Pair, random: Prng, isOver: () => boolean): Promise<void> {
  const kv = from.client({ timeoutMs: 500 });
  for (let i = 0; !isOver(); i++) {
    const keys = new Set([1, 2, 3].map(() => `k${random.integer(0, 12)}`));
    const steps = [...keys].map((key) => (random.chance(0.2) ? { delete: key } : { put: key, value: `${i}` }));
    await kv.batch(steps).catch((error: unknown) => {
      if (!KvorumError.is(error)) throw error;
    });
    await from.advance(random.integer(1, 120));
  }
}

/**
 * Runs mirrors in sequence and kills each at a random point. Returns the errors of those that stopped on
 * their own.
 */
async function mirrorAtRandom(pair: Pair, random: Prng, isOver: () => boolean): Promise<string[]> {
  const stops: string[] = [];
  for (let incarnation = 0; !isOver(); incarnation++) {
    const timeoutMs = random.pick([100, 1_000, 5_000]);
    const [source, target] = [pair.from.client({ timeoutMs }), pair.to.client({ timeoutMs })];
    const running = pair.mirror({ source, target });
    await pair.from.advance(random.integer(1, random.pick([100, 4_000])));
    const error = await running.end();
    // The previous mirror's last write may arrive late, and then looks like a concurrent mirror.
    const isOvertaken = incarnation > 0 && KvorumError.is(error, 'CONFLICT') && /another mirror/.test(error.message);
    if (!isOvertaken && !KvorumError.is(error, 'ABORTED')) stops.push(String(error));
    await Promise.all([source.close(), target.close()]);
  }
  return stops;
}

test.each(Array.from({ length: seeds }, (_, i) => i + 1))(
  'under faults of both clusters nothing is skipped or written twice: seed %i',
  async (seed) => {
    await using pair = await Pair.start(seed);
    const { from, to, source, target } = pair;
    const random = (part: number): Prng => new Prng(10 * seed + part);
    await fill(source, 12);
    let isOver = false;
    const changing = changeAtRandom(pair, random(0), () => isOver);
    const mirroring = mirrorAtRandom(pair, random(1), () => isOver);
    await Promise.all([from, to].map((c, i) => injectFaults(c, random(2 + i), c.now + 8_000)));
    isOver = true;
    await changing;
    expect(await mirroring).toEqual([]);
    // Abandoned requests may still be in flight.
    await Promise.all([from.advance(5_000), to.advance(5_000)]);
    await pair.bring();
    expect(await stateOf(target)).toEqual(await stateOf(source));
    expect(await pair.compare()).toBeGreaterThan(0);
    for (let i = 0; i <= 12; i++) {
      const values = (await target.history(`k${i}`, { limit: 10_000 })).flatMap(({ entry }) => entry?.text() ?? []);
      expect(new Set(values).size, `k${i}`).toBe(values.length);
    }
    from.check();
    to.check();
  },
);

test('stops if the history is compacted, and copies again with overwrite', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await fill(source, 700);
  await pair.bring();
  const revision = await change(source, 50, 'missed');
  await source.compact(revision);
  const error = await pair.mirror().ended;
  expect(error).toMatchObject({
    code: 'COMPACTED',
    message: expect.stringContaining('--overwrite') as string,
  });
  await pair.bring({ overwrite: true });
  expect(await stateOf(target)).toEqual(await stateOf(source));
  // Identical keys were not rewritten.
  expect((await target.get('k699'))?.version).toBe(1);
});

test('while nothing changes in its range, the record follows the source', async () => {
  await using pair = await Pair.start();
  const { source, from } = pair;
  await source.put('a/1', '1');
  const running = pair.mirror({ range: { prefix: 'a/' } });
  await pair.reached(running, 1);
  const { revision } = await source.put('b/1', '1');
  await from.advance(30_000);
  expect(running.mirror.progress()?.revision).toBe(revision);
  await source.compact(revision);
  await running.end();
  await pair.bring({ range: { prefix: 'a/' } });
  expect(await stateOf(pair.target)).toEqual([['a/1', '1']]);
});

test('stops for another source, another range, and keys that no mirror wrote', async () => {
  await using pair = await Pair.start();
  await using other = await testCluster({ seed: 3 });
  const { source, target } = pair;
  await target.put('mine', '1');
  expect(await pair.mirror().ended).toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining('it contains mine') as string,
  });
  await fill(source, 5);
  await pair.bring({ overwrite: true });
  expect(await target.get('mine')).toBeUndefined();
  expect(await pair.mirror({ source: other.client() }).ended).toMatchObject({
    code: 'IDENTITY',
    message: expect.stringContaining('restored from a backup') as string,
  });
  expect(await pair.mirror({ range: { prefix: 'k' } }).ended).toMatchObject({ code: 'CONFLICT' });
  expect(await pair.mirror({ source: target, target: source }).ended).toMatchObject({ code: 'IDENTITY' });
  expect(await pair.mirror({ target: pair.from.client() }).ended).toMatchObject({ code: 'IDENTITY' });
  expect(await stateOf(target)).toEqual(await stateOf(source));
});

test('a source that was never written to is copied like any other', async () => {
  await using pair = await Pair.start();
  await pair.target.put('mine', '1');
  expect(await pair.mirror({ overwrite: true, switchOver: true }).ended).toBeUndefined();
  expect(await stateOf(pair.target)).toEqual([]);
});

test('one of two concurrent mirrors stops, and their writes are not mixed', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await fill(source, 600);
  const both = [pair.mirror(), pair.mirror({ target: pair.to.client() })];
  const first = await pair.firstEnded(both);
  expect(first.error).toMatchObject({ code: 'CONFLICT' });
  const left = both.find((one) => one !== first.one) as Running;
  await pair.reached(left, await change(source, 20, 'both'));
  // With a mirror that starts later, the first to write continues.
  const late = pair.mirror();
  await pair.reached(late, 1);
  const revision = await change(source, 20, 'late');
  const second = await pair.firstEnded([left, late]);
  expect(second.error).toMatchObject({ code: 'CONFLICT' });
  const last = second.one === left ? late : left;
  await pair.reached(last, revision);
  expect(await stateOf(target)).toEqual(await stateOf(source));
  await pair.compare();
  await last.end();
});

test('skips keys that are attached to a lease', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  const lease = await source.lease({ ttlMs: 600_000 });
  await source.batch([
    { put: 'a', value: '1' },
    { put: 'b', value: '1', lease },
    { put: 'c', value: '1' },
  ]);
  await pair.bring();
  expect(await stateOf(target)).toEqual([
    ['a', '1'],
    ['c', '1'],
  ]);
  await source.batch([
    { put: 'c', value: '2', lease },
    { put: 'b', value: '2' },
  ]);
  await pair.bring();
  expect(await stateOf(target)).toEqual([
    ['a', '1'],
    ['b', '2'],
  ]);
  expect(await target.get('c')).toBeUndefined();
});

test('follows a revision with more bytes than a transaction takes, and a raise of the revision', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  const keys = Array.from({ length: 600 }, (_, i) => `long/${i}/`.padEnd(4_096, 'x'));
  for (const some of [keys.slice(0, 300), keys.slice(300)]) {
    await source.batch(some.map((key) => ({ put: key, value: '' })));
  }
  const running = pair.mirror();
  await pair.reached(running, 2);
  await source.delete({ prefix: 'long/' });
  await source.raiseRevision(2 ** 40);
  await pair.reached(running, (await source.put('after', '1')).revision);
  await running.end();
  expect(await stateOf(target)).toEqual([['after', '1']]);
});

test('revisions and fencing tokens do not fall at a switch-over', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await source.raiseRevision(2 ** 52);
  const { token } = await source.lock('job');
  expect(await pair.mirror({ switchOver: true }).ended).toBeUndefined();
  expect((await target.lock('job')).token).toBeGreaterThan(token + 2 ** 32);
});

test('a target that took over from a lost source is never overwritten', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  const { signal } = new AbortController();
  await expect(takeOver(target, { signal })).rejects.toThrow('the target is not a mirror');
  const running = pair.mirror();
  await pair.reached(running, (await source.put('balance', '100')).revision);
  expect(await takeOver(target, { signal })).toMatchObject({ revision: 1 });
  const lost = await source.put('balance', '90');
  const { revision } = await target.put('balance', '5');
  expect(revision).toBeGreaterThan(lost.revision + 2 ** 31);
  expect(await running.ended).toMatchObject({ code: 'CONFLICT' });
  for (const given of [{}, { overwrite: true }, { switchOver: true }]) {
    expect(await pair.mirror(given).ended).toMatchObject({
      message: expect.stringContaining('it was switched over') as string,
    });
  }
  // A repeated command changes nothing.
  await takeOver(target, { signal });
  expect((await target.getWithRevision('balance')).revision).toBe(revision);
  // Mirror back in the other direction.
  const back = { source: target, target: source, overwrite: true, switchOver: true };
  expect(await pair.mirror(back).ended).toBeUndefined();
  expect(await stateOf(source)).toEqual([['balance', '5']]);
});

test.each(['switch-over', 'takeover'])('a %s keeps revisions short on request, unless they are long', async (kind) => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  const failOver = async (): Promise<unknown> =>
    kind === 'switch-over'
      ? pair.mirror({ switchOver: true, shortRevisions: true }).ended
      : takeOver(target, { signal: new AbortController().signal, shortRevisions: true }).then(
          () => undefined,
          (error: unknown) => error,
        );
  await source.put('a', '1');
  await pair.bring();
  expect(await failOver()).toBeUndefined();
  const { revision } = await target.put('a', '2');
  expect([revision > 2 ** 32, revision < 1e14]).toEqual([true, true]);
  for (const long of [source, target]) {
    await long.raiseRevision(1e14);
    await target.delete('kvorum/mirror');
    await pair.bring({ overwrite: true });
    expect(await failOver()).toMatchObject({ code: 'CONFIG' });
    expect((await target.get('kvorum/mirror'))?.text()).toContain('"following"');
  }
});

test('a switch-over or a fail-over fails if the target cannot raise its revision, and can then be repeated', async () => {
  await using pair = await Pair.start();
  const refuse = (): Promise<never> => Promise.reject(new KvorumError('UNSUPPORTED', 'format level 6'));
  const older = new Proxy(pair.target, {
    get: (of, name): unknown => (name === 'raiseRevision' ? refuse : (Reflect.get(of, name) as () => void).bind(of)),
  });
  const { revision } = await pair.source.put('a', '1');
  const { signal } = new AbortController();
  expect(await pair.mirror({ target: older, switchOver: true }).ended).toMatchObject({ code: 'UNSUPPORTED' });
  await expect(takeOver(older, { signal })).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  await takeOver(pair.target, { signal });
  expect((await pair.target.put('b', '1')).revision).toBeGreaterThan(revision + 2 ** 30);
});

test('a target whose first copy is incomplete does not take over', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await fill(source, 600);
  const dying = failing(target, (call) => (call === 3 ? Promise.reject(new Error('killed')) : undefined));
  await pair.mirror({ target: dying }).ended;
  await expect(takeOver(target, { signal: new AbortController().signal })).rejects.toThrow(
    'never finished its first copy',
  );
});

test('does not resume over what clients wrote to the target while it was stopped', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await source.put('balance', '100');
  await pair.bring();
  await target.lock('of the target');
  await source.put('balance', '95');
  await pair.bring();
  await source.put('balance', '90');
  await target.put('balance', '5');
  expect(await pair.mirror({ switchOver: true }).ended).toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining('a client has written balance') as string,
  });
  expect(await stateOf(target)).toEqual([['balance', '5']]);
});

test('a switch-over copies the remaining changes and ends the mirror permanently', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await fill(source, 20);
  await pair.bring();
  await change(source, 9, 'last');
  expect(await pair.mirror({ switchOver: true }).ended).toBeUndefined();
  expect(await target.range().all()).toHaveLength((await stateOf(source)).length);
  expect(await stateOf(target)).toEqual(await stateOf(source));
  // A mirror started by mistake must not touch writes made since the switch-over.
  expect(await pair.mirror().ended).toMatchObject({ code: 'CONFLICT' });
  // Mirror back in the other direction.
  await target.put('since', '1');
  const back = { source: target, target: source };
  expect(await pair.mirror({ ...back, overwrite: true, switchOver: true }).ended).toBeUndefined();
  expect(await stateOf(source)).toEqual(await stateOf(target));
});

const writers: Record<string, (source: Kvorum) => Promise<unknown>> = {
  'puts a key': (source) => source.put('k/new', '1'),
  'deletes a key': (source) => source.delete('k/old'),
  'attaches a key to a lease': async (source) =>
    source.put('k/old', '2', { lease: await source.grantLease({ ttlMs: 600_000 }) }),
  'puts a key with a TTL': (source) => source.put('k/new', '1', { ttlMs: 600_000 }),
  'puts a key and deletes it again': (source) => Promise.all([source.put('k/job', '1'), source.delete('k/job')]),
};

test.each(Object.keys(writers))('a switch-over fails and can be repeated if a client %s', async (name) => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  const running = pair.mirror({ switchOver: true });
  await pair.reached(running, (await source.put('k/old', '1')).revision);
  await envOf(pair.from).sleep(3_000);
  await writers[name]?.(source);
  expect(await running.ended).toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining('the source is still being written (k/') as string,
  });
  expect(await pair.mirror({ switchOver: true }).ended).toBeUndefined();
  const unleased = (await source.range().all()).filter(({ leaseId }) => leaseId === 0);
  expect(await stateOf(target)).toEqual(unleased.map((entry) => [entry.keyText, entry.text()]));
});

test('locks and keys outside the range do not prevent a switch-over', async () => {
  await using pair = await Pair.start();
  const { source } = pair;
  await source.put('k/a', '1');
  let isOver = false;
  const ended = pair.mirror({ switchOver: true, range: { prefix: 'k/' } }).ended.finally(() => (isOver = true));
  while (!isOver) {
    await source.put('other', '1');
    await source.put('k/leased', '1', { lease: await source.grantLease({ ttlMs: 60_000 }) });
    await source.delete('k/leased');
    await envOf(pair.from).sleep(100);
  }
  expect(await ended).toBeUndefined();
  expect(await stateOf(pair.target)).toEqual([['k/a', '1']]);
});

test('a completed switch-over can be repeated, and then reports later writes to the source', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await source.put('a', '1');
  expect(await pair.mirror({ switchOver: true }).ended).toBeUndefined();
  const { revision } = await target.put('a', '2');
  expect(await pair.mirror({ switchOver: true }).ended).toBeUndefined();
  await source.put('late', '1');
  expect(await pair.mirror({ switchOver: true }).ended).toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining('lacks a later write of late') as string,
  });
  expect((await target.getWithRevision('a')).revision).toBe(revision);
});

test('the backlog returns whole revisions in bounded steps, with each key once', () => {
  const backlog = new Backlog();
  const put = (key: string, revision: number, size = 1): WatchEvent => {
    const value = Buffer.alloc(size, String(revision));
    return new WatchEvent(key, revision, makeEntry(key, value));
  };
  const add = (revision: number, events: WatchEvent[], more = false): void =>
    backlog.add({ revision, events, more }, revision * 10);
  const shown = (): unknown => {
    const step = backlog.take();
    return step && [step.revision, step.arrivedMs, step.writes.map((write) => ('put' in write ? '+' : '-'))];
  };
  add(1, [put('a', 1), put('b', 1)]);
  add(2, [new WatchEvent('a', 2, undefined)]);
  add(3, [put('c', 3)], true);
  expect(shown()).toEqual([2, 10, ['-', '+']]);
  expect(shown()).toBeUndefined();
  expect(backlog.isEmpty).toBe(false);
  add(3, [put('d', 3)]);
  for (const revision of [4, 5, 6]) add(revision, [put(`k${revision}`, revision, 200_000)]);
  expect([shown(), shown(), shown(), shown()]).toEqual([
    [4, 30, ['+', '+', '+']],
    [5, 50, ['+']],
    [6, 60, ['+']],
    undefined,
  ]);
  expect(backlog.isEmpty).toBe(true);
  add(7, [put('large', 7, 1_000_000)]);
  expect(backlog.isFull).toBe(false);
  add(8, [put('large', 8, 100_000)]);
  expect(backlog.isFull).toBe(true);
});

test('a revision too large for one transaction is written in pieces, and again after an interruption', async () => {
  await using pair = await Pair.start();
  const { source, target } = pair;
  await fill(source, 10_000);
  await pair.bring();
  const { revision, deleted } = await source.delete({ prefix: 'k' });
  expect(deleted).toBe(10_000);
  const dying = failing(target, (call) => (call === 4 ? Promise.reject(new Error('killed')) : undefined));
  expect(await pair.mirror({ target: dying }).ended).toMatchObject({ message: 'killed' });
  expect(await stateOf(target)).toHaveLength(8_000);
  expect((await target.get(recordKey))?.json()).toMatchObject({ revision: revision - 1, partial: revision });
  await pair.bring();
  expect(await stateOf(target)).toEqual([]);
  expect((await target.get(recordKey))?.json()).not.toHaveProperty('partial');
});
