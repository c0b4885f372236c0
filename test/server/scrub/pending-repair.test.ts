// When a node stops for corruption that a scrub has found. Time is virtual.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { loadPostponedFinding, savePostponedFinding } from '../../../src/server/scrub/postponed-record.js';
import { systemTimers } from '../../../src/server/platform.js';
import { PendingRepair } from '../../../src/server/scrub/pending-repair.js';
import { chooseCorruptionAction } from '../../../src/server/scrub/stop-rule.js';
import type { MemberRole } from '../../../src/wire/commands/members.js';
import { temporaryDisk } from '../temporary-disk.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test.each([
  ['three ready voters', 'voter voter voter', 'stop', 'stop'],
  ['a voter that is down', 'voter voter voter:down', 'serve', 'withdraw'],
  ['a voter that is connected but hung', 'voter voter voter:hung', 'serve', 'withdraw'],
  ['one of five voters down', 'voter voter voter voter voter:down', 'serve', 'withdraw'],
  ['another of five voters that serves no client', 'voter voter voter voter voter:corrupt', 'stop', 'stop'],
  ['two of five voters hung', 'voter voter voter voter:hung voter:hung', 'serve', 'withdraw'],
  ['one of four voters hung', 'voter voter voter voter:hung', 'serve', 'withdraw'],
  ['a voter that is ready but stores nothing', 'voter voter voter:stuck', 'serve', 'withdraw'],
  ['one of five voters that stores nothing', 'voter voter voter voter voter:stuck', 'stop', 'stop'],
  ['a learner that is down', 'voter voter voter learner:down', 'stop', 'stop'],
  ['a change of voters', 'voter voter leaving joining', 'serve', 'withdraw'],
  ['two voters', 'voter voter learner', 'serve', 'withdraw'],
  ['one voter', 'voter', 'serve', 'stop'],
  ['a corrupt learner', 'learner voter voter:down', 'stop', 'stop'],
])('the step for %s', (_name, text, forLog, forStore) => {
  const all = text.split(' ').map((word, i) => ({ nodeId: `n${i}`, parts: word.split(':') }));
  const members = all.map(({ nodeId, parts }) => ({
    nodeId,
    role: parts[0] as MemberRole,
    isResponding: parts[1] !== 'down',
    isAvailable: parts[1] !== 'down' && parts[1] !== 'stuck',
  }));
  const readyIds = all.filter(({ parts }) => parts.length === 1 || parts[1] === 'stuck').map(({ nodeId }) => nodeId);
  const steps = (['log', 'store'] as const).map((corruptPart) =>
    chooseCorruptionAction({ nodeId: 'n0', corruptPart, members, readyIds }),
  );
  expect(steps).toEqual([forLog, forStore]);
});

interface SavedFinding {
  finding?: KvorumError | undefined;
  isDiskFull?: boolean;
}

function startNode(nodeId: string, down: Set<string>, saved: SavedFinding, memberIds = ['n1', 'n2', 'n3']) {
  const calls: string[] = [];
  const state = { generation: 0 };
  const repair: PendingRepair = new PendingRepair({
    nodeId,
    timers: systemTimers,
    report: ({ kind }) => void calls.push(kind),
    storageGeneration: () => state.generation,
    members: () => memberIds.map((id) => ({ nodeId: id, role: 'voter', isAvailable: true, isResponding: true })),
    isReady: (id) => Promise.resolve(!down.has(id)),
    loadFinding: () => saved.finding,
    saveFinding: (error) => {
      if (saved.isDiskFull === true) throw new Error('ENOSPC');
      saved.finding = error;
    },
    stopServingClients: () => void calls.push('withdraw'),
    stepDown: () => !calls.includes('stepDown') && calls.push('stepDown') > 0,
    // The others notice the stop only after a while.
    fail: () => void (calls.push('fail'), systemTimers.set(1_500, () => down.add(nodeId))),
  });
  repair.onReplicaStarted();
  return { repair, calls, state };
}

function corruptNode(
  nodeId: string,
  down: Set<string>,
  what: 'log' | 'store',
  saved: SavedFinding = {},
  memberIds?: string[],
) {
  const { repair, calls, state } = startNode(nodeId, down, saved, memberIds);
  repair.onCorruptionFound(
    new KvorumError('CORRUPT', 'a bad bit', { details: what === 'store' ? { store: 'db' } : {} }),
  );
  return { repair, calls, state };
}

test('a node with a corrupt store serves nothing, and stops when the member is back', async () => {
  const down = new Set(['n3']);
  const { repair, calls } = corruptNode('n1', down, 'store');
  await vi.advanceTimersByTimeAsync(100_000);
  repair.onCleanScrub();
  expect([calls, repair.isPending]).toEqual([['withdraw', 'repairPostponed', 'stepDown'], true]);
  down.clear();
  await vi.advanceTimersByTimeAsync(1_000);
  expect(calls.at(-1)).toBe('fail');
});

test('of two corrupt nodes that wait for the same member, only one stops', async () => {
  const down = new Set(['n3']);
  const nodes = ['n1', 'n2'].map((id) => corruptNode(id, down, 'log'));
  await vi.advanceTimersByTimeAsync(10_000);
  down.clear();
  await vi.advanceTimersByTimeAsync(60_000);
  expect(nodes.map(({ calls }) => calls.includes('fail'))).toEqual([true, false]);
});

test('a finding ends with the data that it concerns', async () => {
  const down = new Set(['n3']);
  const [compacted, replaced] = [corruptNode('n1', down, 'log'), corruptNode('n2', down, 'store')];
  await vi.advanceTimersByTimeAsync(1_000);
  compacted.repair.onCleanScrub();
  replaced.state.generation++;
  await vi.advanceTimersByTimeAsync(1_000);
  expect([compacted.repair.warning, replaced.repair.warning, vi.getTimerCount()]).toEqual(['', '', 0]);
});

test.each([
  ['store', ['withdraw', 'repairPostponed', 'stepDown']],
  ['log', ['repairPostponed', 'stepDown']],
] as const)('after a restart, a node with a corrupt %s warns and goes on waiting', async (what, expectedCalls) => {
  const [down, saved] = [new Set(['n3']), {}];
  corruptNode('n1', down, what, saved).repair.stop();
  const { repair, calls } = startNode('n1', down, saved);
  expect([calls[0], repair.warning]).toEqual([expectedCalls[0], expect.stringContaining('a bad bit')]);
  await vi.advanceTimersByTimeAsync(30_000);
  expect(calls).toEqual(expectedCalls);
  down.clear();
  await vi.advanceTimersByTimeAsync(1_000);
  expect(calls.at(-1)).toBe('fail');
});

test('of two corrupt nodes that restart together, only one stops', async () => {
  const down = new Set<string>();
  const finding = new KvorumError('CORRUPT', 'a bad bit');
  const nodes = ['n1', 'n2'].map((id) => startNode(id, down, { finding }));
  await vi.advanceTimersByTimeAsync(60_000);
  expect(nodes.map(({ calls }) => calls.includes('fail'))).toEqual([true, false]);
});

test('a finding is saved once the disk has space, and removed after a clean scrub of the log', async () => {
  const saved: SavedFinding = { isDiskFull: true };
  const { repair, calls } = corruptNode('n1', new Set(['n3']), 'log', saved);
  await vi.advanceTimersByTimeAsync(5_000);
  saved.isDiskFull = false;
  await vi.advanceTimersByTimeAsync(1_000);
  expect([calls.filter((call) => call === 'findingNotSaved').length, saved.finding?.message]).toEqual([1, 'a bad bit']);
  repair.onCleanScrub();
  expect(saved.finding).toBeUndefined();
});

test('a single node, which cannot be repaired, stops for its store without saving the finding', async () => {
  const saved: SavedFinding = {};
  const { calls } = corruptNode('n1', new Set(), 'store', saved, ['n1']);
  await vi.advanceTimersByTimeAsync(0);
  expect([calls.at(-1), saved.finding]).toEqual(['fail', undefined]);
});

test.each([
  ['store', 'db', 'wal-2', true],
  ['store', 'db-2', 'wal', false],
  ['log', 'db', 'wal', true],
  ['log', 'db', 'wal-2', false],
  ['log', 'db-3', 'wal', false],
] as const)('a saved finding in the first %s applies to %s and %s: %s', (what, store, log, applies) => {
  const { disk } = temporaryDisk();
  const finding = { what, message: 'a bad bit' };
  savePostponedFinding(disk, { store: 'db', log: 'wal' }, finding);
  expect(loadPostponedFinding(disk, { store, log })).toEqual(applies ? finding : undefined);
  expect(disk.existsSync('postponed.json')).toBe(applies);
});

test('an unreadable record counts as a corrupt store until one repair', () => {
  const { disk, overwrite } = temporaryDisk();
  overwrite('postponed.json', '{');
  expect(loadPostponedFinding(disk, { store: 'db', log: 'wal' })?.what).toBe('store');
  expect(loadPostponedFinding(disk, { store: 'db-2', log: 'wal-2' })).toBeUndefined();
});
