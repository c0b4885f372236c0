// A mirror over a long distance, in virtual time. It streams the source's keys and keeps several steps in flight to
// the target, and no step is skipped or applied out of order when some are late, lost or rejected.

import { expect, test } from 'vitest';
import { KvorumError, type Kvorum } from '../../src/client/index.js';
import { OutageRetrier, systemEnv } from '../../src/mirror/outages.js';
import { recordKey } from '../../src/mirror/record.js';
import { MirrorTarget, type MirrorStep } from '../../src/mirror/target.js';
import { envOf, failing, Pair, stateOf } from './mirror-pair.js';

/** Two such values fill a step of the copy, and one fills a later step. */
const valueBytes = 200_000;

async function writeLargeValues(source: Kvorum, name: string, count: number): Promise<number> {
  const puts = Array.from({ length: count }, (_, i) => source.put(`${name} ${i}`, `${i}`.padEnd(valueBytes)));
  return Math.max(...(await Promise.all(puts)).map(({ revision }) => revision));
}

/** Replaces one method of a client. */
function replacing<Name extends keyof Kvorum>(client: Kvorum, name: Name, replacement: Kvorum[Name]): Kvorum {
  return new Proxy(client, {
    get(of, key) {
      const member: unknown = key === name ? replacement : Reflect.get(of, key);
      return typeof member === 'function' ? (member.bind(of) as unknown) : member;
    },
  });
}

async function expectSameKeys({ source, target }: Pair): Promise<void> {
  const shorten = (state: [string, string][]): string[] => state.map(([key, value]) => `${key}: ${value.trim()}`);
  expect(shorten(await stateOf(target))).toEqual(shorten(await stateOf(source)));
}

test('the copy reads no pages, and both phases keep several steps in flight unless steps are slow', async () => {
  await using pair = await Pair.start();
  let inFlight = 0;
  let inFlightMax = 0;
  let stepMs = 300;
  const target = failing(pair.target, async (_call, txn) => {
    inFlightMax = Math.max(inFlightMax, ++inFlight);
    const [result] = await Promise.all([txn(), pair.from.advance(stepMs)]);
    inFlight--;
    return result;
  });
  const source = replacing(pair.source, 'range', () => expect.unreachable());
  const copied = await writeLargeValues(pair.source, 'copied', 12);
  const running = pair.mirror({ source, target });
  await pair.reached(running, copied);
  expect(inFlightMax).toBeGreaterThan(2);
  inFlightMax = 0;
  await pair.reached(running, await writeLargeValues(pair.source, 'followed', 5));
  expect(inFlightMax).toBeGreaterThan(3);
  stepMs = 2_000;
  await pair.reached(running, await writeLargeValues(pair.source, 'slow', 14));
  inFlightMax = 0;
  await pair.reached(running, await writeLargeValues(pair.source, 'slower', 3));
  expect(inFlightMax).toBe(1);
  await running.end();
  await expectSameKeys(pair);
});

test('steps that are late or lose their response are applied once', async () => {
  await using pair = await Pair.start();
  const lost = new KvorumError('TIMEOUT', 'lost', { outcome: 'unknown' });
  const target = failing(pair.target, async (call, txn) => {
    if (call % 7 === 3) await pair.to.advance(200);
    const result = await txn();
    if (call % 7 === 1) throw lost;
    return result;
  });
  const copied = await writeLargeValues(pair.source, 'copied', 10);
  const running = pair.mirror({ target });
  await pair.reached(running, copied);
  await pair.reached(running, await writeLargeValues(pair.source, 'followed', 8));
  await running.end();
  await expectSameKeys(pair);
  const entries = await pair.target.range({ end: 'g', keysOnly: true }).all();
  expect(entries.map(({ version }) => version)).toEqual(Array(18).fill(1));
  expect(await pair.compare()).toBe(9);
});

/** A step that puts the keys, whose record has the revision. */
function stepOf(revision: number, keys: readonly string[], value = ''): MirrorStep {
  const record = { source: 's', range: {}, phase: 'following', revision, through: undefined, writer: 'w' } as const;
  return { writes: keys.map((put) => ({ put, value })), record };
}

function targetOf({ to }: Pair, client: Kvorum): MirrorTarget {
  return new MirrorTarget(client, new OutageRetrier(envOf(to)), envOf(to), new AbortController().signal);
}

test('a step that arrives before its predecessor is written after it', async () => {
  await using pair = await Pair.start();
  let hasOvertaken = false;
  const delaying = failing(pair.target, async (call, txn) => {
    if (call === 2) await pair.to.waitFor(() => hasOvertaken);
    const result = await txn();
    if (call === 3) hasOvertaken = true;
    return result;
  });
  const target = targetOf(pair, delaying);
  await Promise.all([1, 2, 3].map((at) => target.write(stepOf(at, ['k'], `${at}`))));
  expect((await pair.target.history('k')).map(({ entry }) => entry?.text())).toEqual(['3', '2', '1']);
});

test('no step is written after one that has failed', async () => {
  await using pair = await Pair.start();
  const rejected = new Error('rejected');
  const target = targetOf(
    pair,
    failing(pair.target, (call) => (call === 2 ? Promise.reject(rejected) : undefined)),
  );
  const results = await Promise.allSettled([1, 2, 3].map((at) => target.write(stepOf(at, [`k${at}`]))));
  expect(results).toMatchObject([{ status: 'fulfilled' }, { reason: rejected }, { reason: rejected }]);
  await expect(target.write(stepOf(4, ['k4']))).rejects.toBe(rejected);
  expect(await stateOf(pair.target)).toEqual([['k1', '']]);
});

test('a step that is too large is written in pieces between its neighbours', async () => {
  await using pair = await Pair.start();
  const target = targetOf(pair, pair.target);
  const large = stepOf(3, ['a', 'b', 'c'], 'x'.repeat(800_000));
  await Promise.all([
    target.write(stepOf(1, ['a'])),
    target.write(large, () => [stepOf(2, ['a', 'b'], 'piece'), stepOf(3, ['c'], 'piece')]),
    target.write(stepOf(4, ['c'], 'last')),
  ]);
  const records = await pair.target.history(recordKey);
  expect(records.map(({ entry }) => entry?.json())).toMatchObject([4, 3, 2, 1].map((revision) => ({ revision })));
  expect((await pair.target.get('c'))?.text()).toBe('last');
});

test.each([
  { stepBytes: 262_144, stepCount: 32 },
  { stepBytes: 4 * 1_048_576, stepCount: 4 },
])('a target that stops responding holds $stepCount steps of $stepBytes bytes', async ({ stepBytes, stepCount }) => {
  let isResponding = true;
  const txn = (): Promise<unknown> =>
    isResponding ? Promise.resolve({ succeeded: true, revision: 1 }) : new Promise(() => undefined);
  const env = { ...systemEnv, nowMs: () => 0 };
  const client = { txn } as unknown as Kvorum;
  const target = new MirrorTarget(client, new OutageRetrier(env), env, new AbortController().signal);
  for (let at = 1; at <= 40; at++) await target.write(stepOf(at, ['k']));
  isResponding = false;
  const value = 'x'.repeat(stepBytes);
  let sentCount = 0;
  while (target.hasCapacity) void target.write(stepOf(41 + sentCount++, ['k'], value));
  expect(sentCount).toBe(stepCount);
});

test('a copy whose stream is interrupted continues at the same revision', async () => {
  await using pair = await Pair.start();
  const { source, from } = pair;
  await writeLargeValues(source, 'k', 10);
  let pagedScans = 0;
  const counting = replacing(source, 'range', (options) => {
    pagedScans++;
    return source.range(options);
  });
  let last = 0;
  const target = failing(pair.target, async (call, txn) => {
    if (call === 2) {
      for (const node of from.nodes) from.kill(node);
      for (const node of from.nodes) from.restart(node);
      last = (await source.batch([{ delete: 'k 9' }, { put: 'k 0', value: 'changed' }])).revision;
    }
    return txn();
  });
  const running = pair.mirror({ source: counting, target });
  await from.waitFor(() => last > 0, { timeoutMs: 600_000 });
  await pair.reached(running, last);
  await running.end();
  expect(pagedScans).toBe(1);
  expect(await pair.compare()).toBe(2);
});
