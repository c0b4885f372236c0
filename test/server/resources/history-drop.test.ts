// How much history gives way to a full disk, and which reports of the members the leader acts on.

import { describe, expect, test } from 'vitest';
import { RevisionTimeTable } from '../../../src/kv/tables/revision-times.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { decideHistoryDrop } from '../../../src/server/resources/history-drop-rule.js';
import { HistoryDropper, type HistoryDropperContext } from '../../../src/server/resources/history-dropper.js';
import type { SpaceReport } from '../../../src/wire/peers/frames.js';

/** Revision `r` is written at `(r - 1) * intervalMs`, and supersedes 10 bytes. */
function historyOf(revision: number, { intervalMs = 1_000, compactedRevision = 0 } = {}) {
  const times = new RevisionTimeTable();
  for (let at = 0; at < revision; at++) times.record(at, at * intervalMs, at * intervalMs, at * 10);
  times.compact(compactedRevision);
  return {
    revision,
    compactedRevision,
    supersededBeforeNewestBytes: (revision - 1) * 10,
    isCollectingHistory: false,
    latestRevisionTime: (timeMs: number, through: number) => times.latestAtOrBefore(timeMs, through),
    firstRevisionTimeSuperseding: (bytes: number) => times.firstSuperseding(bytes),
    writtenAtMs: (at: number) => times.writtenAtMs(at),
  };
}

const need = (neededBytes: number, wantedBytes = neededBytes) => ({ neededBytes, wantedBytes });

describe('the rule', () => {
  test('drops the oldest history that frees the wanted space', () => {
    expect(decideHistoryDrop(historyOf(200), need(100, 295), 200_000)).toEqual({
      kind: 'drop',
      revision: 31,
      freedBytes: 300,
      throughMs: 30_000,
    });
    const compacted = historyOf(200, { compactedRevision: 31 });
    expect(decideHistoryDrop(compacted, need(100), 200_000)).toMatchObject({ revision: 42, freedBytes: 100 });
  });

  test('never drops the last minute', () => {
    expect(decideHistoryDrop(historyOf(200), need(1_900), 200_000)).toMatchObject({ throughMs: 140_000 });
    expect(decideHistoryDrop(historyOf(50), need(100), 59_000)).toEqual({ kind: 'tooRecent' });
    const rest = historyOf(200, { compactedRevision: 141 });
    expect(decideHistoryDrop(rest, need(100), 200_000)).toEqual({ kind: 'tooRecent' });
  });

  test('drops nothing if all history is less than the need', () => {
    expect(decideHistoryDrop(historyOf(200), need(1_991), 999_000)).toEqual({ kind: 'notTheCause' });
    expect(decideHistoryDrop(historyOf(200), need(1_990, 5_000), 999_000)).toMatchObject({ revision: 200 });
  });

  test('drops a burst after which no write was accepted, once', () => {
    const burst = { intervalMs: 1 };
    expect(decideHistoryDrop(historyOf(500, burst), need(4_000), 60_999)).toEqual({ kind: 'tooRecent' });
    expect(decideHistoryDrop(historyOf(500, burst), need(4_000), 61_000)).toMatchObject({ revision: 500 });
    const dropped = historyOf(500, { ...burst, compactedRevision: 500 });
    expect(decideHistoryDrop(dropped, need(4_000), 99_000)).toEqual({ kind: 'notTheCause' });
  });
});

describe('the leader', () => {
  function setUp(dropHistoryOnLowDisk = true) {
    const events: NodeEvent[] = [];
    const world = { nowMs: 0, isReclaiming: false, mode: 'replicate', pendingCall: '' };
    const stateMachine = historyOf(200);
    const dropper = new HistoryDropper({
      env: { clock: { nowMs: () => world.nowMs }, report: (event: NodeEvent) => events.push(event) },
      nodeId: 'n1',
      config: { dropHistoryOnLowDisk },
      raft: {
        role: 'leader',
        configuration: { voters: ['n1', 'n2', 'n3'] },
        progress: () => [{ peer: 'n2', mode: world.mode }],
      },
      stateMachine,
      store: { isReclaimingSpace: () => world.isReclaiming },
      storageCalls: { oldest: (action: string) => (action === world.pendingCall ? {} : undefined) },
    } as unknown as HistoryDropperContext);
    const decide = (): number | undefined => (dropper.tick(), dropper.takeRevisionToCompact(200_000));
    return { dropper, events, world, stateMachine, decide };
  }

  const report = (bytes: number, changes: Partial<SpaceReport> = {}): SpaceReport => ({
    kind: 'spaceReport',
    ...need(bytes),
    compactedRevision: 0,
    isSettled: true,
    ...changes,
  });

  test('drops no more until the space of its last compaction has returned', () => {
    const { dropper, world, stateMachine, decide, events } = setUp();
    const measure = (): number | undefined => (dropper.onSpaceMeasured(need(100)), decide());
    expect([measure(), measure()]).toEqual([undefined, 11]);
    expect(events).toEqual([]);
    Object.assign(stateMachine, { compactedRevision: 11, isCollectingHistory: true });
    expect([decide(), measure(), measure()]).toEqual([undefined, undefined, undefined]);
    expect(events).toMatchObject([{ kind: 'historyDropped', member: 'n1', revision: 11, throughMs: 10_000 }]);
    [stateMachine.isCollectingHistory, world.isReclaiming] = [false, true];
    expect([measure(), measure()]).toEqual([undefined, undefined]);
    world.isReclaiming = false;
    expect([measure(), measure()]).toEqual([undefined, 22]);
  });

  test('serves the largest shortage that history can end, and warns of the other', () => {
    const { dropper, decide, events } = setUp();
    dropper.receive('n1', report(100));
    dropper.receive('n2', report(300));
    dropper.receive('n3', report(9_000));
    expect([decide(), decide()]).toEqual([31, 31]);
    expect(events).toEqual([{ kind: 'historyKept', member: 'n3', reason: 'notTheCause', neededBytes: 9_000 }]);
  });

  test('ignores a learner, a member that receives a snapshot, and an old report', () => {
    const { dropper, world, decide } = setUp();
    dropper.receive('n4', report(100));
    expect(decide()).toBeUndefined();
    dropper.receive('n2', report(100));
    world.mode = 'snapshot';
    expect(decide()).toBeUndefined();
    world.mode = 'replicate';
    expect(decide()).toBeUndefined();
    dropper.receive('n2', report(100));
    expect(decide()).toBe(11);
    world.nowMs = 5_001;
    expect(decide()).toBeUndefined();
  });

  test.each(['snapshot', 'probe'])('drops nothing later for a shortage that was reported in mode %s', (mode) => {
    const { dropper, world, decide } = setUp();
    world.mode = mode;
    dropper.receive('n2', report(100));
    world.mode = 'replicate';
    expect(decide()).toBeUndefined();
  });

  test.each(['closing of', 'removal of'])('drops nothing during the %s a replaced store', (action) => {
    const { dropper, world, decide } = setUp();
    const measure = (): number | undefined => (dropper.onSpaceMeasured(need(100)), decide());
    world.pendingCall = action;
    expect([measure(), measure(), measure()]).toEqual([undefined, undefined, undefined]);
    world.pendingCall = '';
    expect([measure(), measure()]).toEqual([undefined, 11]);
  });

  test('only warns if the setting is off', () => {
    const { dropper, decide } = setUp(false);
    dropper.receive('n2', report(100));
    expect(decide()).toBeUndefined();
    expect(dropper.warnings).toEqual([expect.stringContaining('dropHistoryOnLowDisk is off')]);
  });
});
