// The kills that come just after or just before a write, in virtual time.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { abortableSleep, RunClock } from '../../src/chaos/clock.js';
import { KillAimer, type KillMoment } from '../../src/chaos/faults/aimed-kills.js';
import { AppFaults } from '../../src/chaos/faults/app-faults.js';
import type { LinkRule } from '../../src/chaos/links.js';
import { WriteKinds } from '../../src/chaos/write-kinds.js';

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

interface RunOptions {
  readonly moment?: KillMoment;
  /** The programs besides app2, each of which sends a request every 10 ms. */
  readonly otherIds?: readonly string[];
  /** What those requests write. By default they only read. */
  readonly otherKey?: string;
  readonly barrierMs?: number;
}

/** `keysAt` returns the keys that app2 creates in each step of 50 ms, each in a write of its own. */
async function createRun(keysAt: (step: number) => string[], options: RunOptions = {}) {
  const { moment = 'afterWrite', otherIds = ['app1'], otherKey, barrierMs = 5 } = options;
  const [kinds, clock, rules] = [new WriteKinds(), new RunClock(), new Set<LinkRule>()];
  const isHeld = (from: string, to: string) =>
    [...rules].some((rule) => rule.trafficShape?.(from, to)?.mode === 'hold');
  const stats = { longestWaitMs: 0, lostKeys: [] as unknown[] };
  let requests: { id: string; key: string | undefined; sentAtMs: number }[] = [];
  const unanswered = new Set<string>();
  const deliver = () => {
    const passing = requests.filter(({ id }) => !isHeld(id, 'n1'));
    requests = requests.filter((request) => !passing.includes(request));
    for (const { id, key, sentAtMs } of passing) {
      stats.longestWaitMs = Math.max(stats.longestWaitMs, Date.now() - sentAtMs);
      if (key !== undefined) kinds.onWrite([{ key, action: 'create' }], clock.nowNs());
      unanswered.add(id);
    }
    for (const id of unanswered) if (!isHeld('n1', id)) unanswered.delete(id);
  };
  const links = {
    programDialerIds: [...otherIds, 'app2'],
    addRule: (rule) => void rules.add(rule),
    removeRule: (rule) => void rules.delete(rule),
    hasQueuedBytes: (id, direction) =>
      direction === 'requests' ? requests.some((request) => request.id === id) : unanswered.has(id),
    resetConnections: (touches) => {
      stats.lostKeys = requests.filter(({ id }) => touches(id)).map(({ key }) => key);
      requests = requests.filter(({ id }) => !touches(id));
      return 1;
    },
    dialCount: () => Date.now(),
  };
  const stopApp = vi.fn(async (id: string) => ({ awaitsResponse: unanswered.has(id) }));
  const appIds = links.programDialerIds.filter((id) => id.startsWith('app'));
  const faults = new AppFaults({ appIds, stopApp, startApp: vi.fn() } as never, links, clock);
  const barrier = (timeoutMs: number) =>
    abortableSleep(Math.min(barrierMs, timeoutMs)).then(() => barrierMs <= timeoutMs);
  const aimer = new KillAimer({ moment, kinds, links, clock, barrier, signal: new AbortController().signal });
  let step = 0;
  const advance = async () => {
    for (const key of keysAt(step++)) requests.push({ id: 'app2', key, sentAtMs: Date.now() });
    for (let elapsedMs = 0; elapsedMs < 50; elapsedMs += 2) {
      if (elapsedMs % 10 === 0) requests.push(...otherIds.map((id) => ({ id, key: otherKey, sentAtMs: Date.now() })));
      deliver();
      await vi.advanceTimersByTimeAsync(2);
    }
  };
  const kill = async (appId?: string) => {
    await advance();
    let words: string | undefined;
    void faults
      .inject('app-kill', new Prng(1), async () => undefined, aimer, { appId })
      .then((effect) => (words = effect?.words ?? ''));
    while (words === undefined) await advance();
    expect(rules.size).toBe(0);
    return words;
  };
  while (step < 30) await advance();
  return { kill, stopApp, aimer, stats };
}

const manyServices = Array.from({ length: 31 }, (_, index) => `app${index + 3}`);

test.each([
  ['a busy reader', {}, 50],
  ['31 busy readers', { otherIds: manyServices }, 300],
])('beside %s, the author of a write is killed before it has the response', async (_, options, waitMsMax) => {
  const { kill, stopApp, stats } = await createRun((step) => (step % 4 === 0 ? ['seats/7'] : []), options);
  expect([await kill(), await kill()]).toEqual(Array(2).fill('SIGKILL to app2 after the write of seats/7'));
  expect(stopApp).toHaveLastResolvedWith({ awaitsResponse: true });
  expect(stats.longestWaitMs).toBeLessThan(waitMsMax);
});

test("the command's writes are not taken for a service's", async () => {
  const { kill } = await createRun(() => [], { otherIds: ['command'], otherKey: 'orders/1' });
  expect(await kill()).toBe('SIGKILL to app2');
});

test('a kill that is meant for one service waits for its own write', async () => {
  const { kill } = await createRun((step) => (step % 4 === 0 ? ['seats/7'] : []), { otherKey: 'orders/1' });
  for (let round = 0; round < 3; round++) {
    expect(await kill('app1')).toBe('SIGKILL to app1 after the write of orders/1');
    expect(await kill('app2')).toBe('SIGKILL to app2 after the write of seats/7');
  }
});

test('if the cluster is too slow for an aim, no request waits for long and the kill names no write', async () => {
  const { kill, stats } = await createRun(() => ['seats/7'], { barrierMs: 5_000 });
  expect(await kill()).toMatch(/^SIGKILL to app\d$/);
  expect(stats.longestWaitMs).toBeLessThan(500);
});

test('a kill before a write delivers the previous response, and loses the next request', async () => {
  const { kill, stopApp, stats } = await createRun((step) => (step % 8 === 0 ? ['seats/7'] : []), {
    moment: 'beforeWrite',
  });
  expect(await kill()).toBe('SIGKILL to app2 before the write that follows seats/7');
  expect(stopApp).toHaveLastResolvedWith({ awaitsResponse: false });
  expect(stats.lostKeys).toEqual(['seats/7']);
});

test.each<[string, (group: string, step: number) => string]>([
  ['numbers', (group, step) => `${group}/${step}`],
  ['names', (group, step) => `${group}/${'ghijklmnopqrstuvw'[step % 17]}`],
  ['a common prefix', (group, step) => `shop:v1:${group}:${step.toString(16)}`],
  ['the id first', (group, step) => `tenant-${step}/${group}`],
  ['no separator', (group, step) => `${group}${step}`],
])('rare writes get their turn beside a frequent one, if keys have %s', async (_, keyOf) => {
  const rare = { 3: 'orders', 13: 'stock' };
  const { kill } = await createRun((step) => [keyOf(rare[step % 20] ?? 'visits', step)]);
  const groups = [await kill(), await kill(), await kill()].map((words) => /orders|stock|visits/.exec(words)?.[0]);
  expect(groups.sort()).toEqual(['orders', 'stock', 'visits']);
});

test('once every kind has had a kill, every third kill has no aim', async () => {
  const { kill, aimer } = await createRun(() => ['seats/7']);
  expect(aimer.hasUntestedKind).toBe(true);
  await kill();
  expect(aimer.hasUntestedKind).toBe(false);
  expect([await kill(), await kill(), await kill()].map((words) => words.includes('seats'))).toEqual([
    true,
    true,
    false,
  ]);
});

test.each([
  ['has stopped writing', ['setup'], 4],
  ['never writes', [], 0],
])('a service that %s is killed after a bounded wait', async (_, firstKeys, seconds) => {
  const { kill, aimer } = await createRun((step) => (step === 0 ? firstKeys : []));
  const fromMs = Date.now();
  expect(await kill()).toMatch(/^SIGKILL to app\d$/);
  expect(Math.round((Date.now() - fromMs) / 1_000)).toBe(seconds);
  expect(aimer.hasUntestedKind).toBe(false);
});
