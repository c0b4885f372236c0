// The gate of a node whose table lags: it never refuses by a stale table, and serves no keys by one.

import { expect, test } from 'vitest';
import type { AccessChange } from '../../src/kv/access/model.js';
import type { AccessDecision } from '../../src/server/access/authorizer.js';
import { AccessGate } from '../../src/server/access/gate.js';
import type { RequestFrame } from '../../src/server/api/dispatcher.js';
import type { BarrierCallback } from '../../src/server/replica/read-barrier.js';
import { watchTopic, encodeWatchRequest } from '../../src/wire/clients/watches.js';
import { FakeCaller } from '../server/api/websocket-world.js';
import { AccessBench, principalNamed, readRole, userWith } from './bench.js';

const read = { requestId: 1, timeoutMs: 10_000, revision: 0, minRevision: 0 };
const staleGet = (key: string): RequestFrame => ({
  kind: 'get',
  ...read,
  consistency: { kind: 'serializable' },
  key,
});

function gateOf(changes: readonly AccessChange[], isCatchingUp = false, isLaggingLeader = false, wasEnabled = false) {
  const bench = new AccessBench();
  bench.change(...changes);
  const waiting = new Set<BarrierCallback>();
  const atEnd: (() => void)[] = [];
  const served: RequestFrame[] = [];
  const decisions: AccessDecision[] = [];
  let nowMs = 0;
  const gate = new AccessGate({
    table: bench.machine.access,
    clock: { nowMs: () => nowMs, wallMs: () => nowMs },
    timers: {
      set: expect.fail as never,
      clear: expect.fail as never,
      defer: expect.fail as never,
      atTickEnd: (run) => void atEnd.push(run),
    },
    readBarrier: {
      await: (reached) => {
        waiting.add(reached);
        return () => waiting.delete(reached);
      },
    },
    electionTimeoutMs: 500,
    certificateClusterName: 'c',
    accessMarker: { isSet: wasEnabled, update: () => undefined },
    observer: (decision) => decisions.push(decision),
    mayHaveMissedAccessEnable: () => isCatchingUp,
    isLaggingLeader: () => isLaggingLeader,
    serve: (_caller, frame) => served.push(frame),
  });
  const caller = new FakeCaller();
  caller.principal = { name: principalNamed('ada') };
  const endTick = (): void => atEnd.splice(0).forEach((run) => run());
  const confirm = (): void => {
    for (const reached of [...waiting]) reached(nowMs);
    waiting.clear();
    endTick();
  };
  const advance = (ms: number): void => {
    nowMs += ms;
    gate.tick();
    endTick();
  };
  const watch = (): string[] => {
    const events: string[] = [];
    const flags = { keysOnly: false, previous: false, resync: false };
    const argument = encodeWatchRequest({
      ranges: [{ start: 'a', end: 'b' }],
      from: 'place',
      revision: 0,
      sub: 0,
      only: 'all',
      ...flags,
    });
    const sink = { wake: () => undefined, end: (code: string) => void events.push(code) };
    const open = () => {
      events.push('opened');
      return { next: () => undefined, close: () => undefined };
    };
    gate.openStream({ kind: 'openStream', topic: watchTopic, argument, caller, sink, open });
    return events;
  };
  return { bench, gate, caller, served, decisions, confirm, advance, watch };
}

const enabled: AccessChange[] = [readRole('r', 'a'), userWith('ada', 'r'), { kind: 'enable' }];

test('a right that was just granted elsewhere is not refused', () => {
  const { bench, gate, caller, served, confirm } = gateOf([userWith('ada'), { kind: 'enable' }]);
  gate.request(caller, staleGet('a'));
  bench.change(readRole('r', 'a'), userWith('ada', 'r'));
  confirm();
  expect([served.length, caller.responses]).toEqual([1, []]);
});

test('a node without a recent confirmation serves no stale reads and ends its watches', () => {
  const { gate, caller, served, confirm, advance, watch } = gateOf(enabled);
  advance(0);
  confirm();
  gate.request(caller, staleGet('a'));
  const running = watch();
  advance(1_000);
  expect([served.length, running]).toEqual([1, ['opened']]);
  advance(1);
  gate.request(caller, staleGet('a'));
  const late = watch();
  expect(running).toEqual(['opened', 'UNAVAILABLE']);
  advance(1_000);
  expect([served.length, late, caller.responses]).toMatchObject([1, ['UNAVAILABLE'], [{ code: 'UNAVAILABLE' }]]);
});

test('a node that is catching up serves no keys by a table that predates enable', () => {
  const { bench, gate, caller, served, confirm, watch } = gateOf([], true);
  gate.request(caller, staleGet('a'));
  const events = watch();
  bench.change({ kind: 'enable' });
  confirm();
  expect([served, events, caller.responses]).toMatchObject([[], ['DENIED'], [{ code: 'DENIED' }]]);
});

test('a malformed watch fails at once while it is unknown whether access control is on', () => {
  const { gate, caller, confirm } = gateOf([], false, false, true);
  const sink = { wake: () => undefined, end: () => undefined };
  const opening = { topic: watchTopic, argument: new Uint8Array([0x90]), caller, sink, open: () => expect.fail() };
  expect(() => gate.openStream({ kind: 'openStream', ...opening })).toThrow(
    expect.objectContaining({ code: 'PROTOCOL' }),
  );
  expect(confirm).not.toThrow();
});

test('a new leader changes the cluster only by a table that includes earlier terms', () => {
  const timed = { requestId: 1, timeoutMs: 10_000 };
  const frames: RequestFrame[] = [
    { kind: 'changeMember', ...timed, change: 'remove', nodeId: 'n2', by: undefined, address: undefined },
    { kind: 'raiseFormat', ...timed, level: 9 },
  ];
  const operator: AccessChange = { kind: 'putRole', name: 'r', grants: [], verbs: ['operate'] };
  const operating: AccessChange[] = [operator, userWith('ada', 'r'), { kind: 'enable' }];
  const outcomesOf = (applied: AccessChange[], unapplied: AccessChange): string[] => {
    const { bench, gate, caller, served, confirm } = gateOf(applied, false, true);
    for (const frame of frames) gate.request(caller, frame);
    bench.change(unapplied);
    confirm();
    return [...served, ...caller.responses].map((frame) => (frame.kind === 'error' ? frame.code : frame.kind));
  };
  expect(outcomesOf(operating, userWith('ada'))).toEqual(['DENIED', 'DENIED']);
  expect(outcomesOf([], { kind: 'enable' })).toEqual(['DENIED', 'DENIED']);
  expect(outcomesOf(operating, userWith('bob'))).toEqual(['changeMember', 'raiseFormat']);
});

test('the probe key reads as absent without a grant, and decisions are observed', () => {
  const { gate, caller, served, decisions, confirm } = gateOf(enabled);
  for (const key of ['\0', 'a', 'b']) gate.request(caller, staleGet(key));
  confirm();
  expect(served).toMatchObject([{ key: '' }, { key: 'a' }]);
  expect(caller.responses).toMatchObject([
    { message: 'the user "ada" lacks read access to the key "b"; a root user can grant it' },
  ]);
  expect(decisions).toMatchObject([
    { user: 'ada', outcome: 'allowed', rights: { operation: 'get', keys: [{ right: 'read', start: 'a' }] } },
    { user: 'ada', outcome: 'denied', denial: { reason: 'right' } },
  ]);
});
