// Tests the watch checker with correct deliveries, and with one error at a time.

import { describe, expect, it } from 'vitest';
import type { StoredVersion } from '../../src/sim/checkers/clients/timeline.js';
import { checkWatches } from '../../src/sim/checkers/clients/watches.js';
import { Violations } from '../../src/sim/checkers/violations.js';
import type { OperationRecord, ObservedRecord } from '../../src/sim/history/history.js';
import type {
  ObservedBatch,
  ObservedEvent,
  WatchSession,
  WatchObservation,
  WatchRecord,
} from '../../src/sim/history/watches.js';

function put(revision: number, key: string, version = 1, createRevision = revision): StoredVersion {
  return { revision, key, deleted: false, value: `${key}@${revision}`, createRevision, version };
}

/** Revision 3 is a transaction. */
const facts: readonly StoredVersion[] = [
  put(1, 'a'),
  put(2, 'b'),
  put(3, 'a', 2, 1),
  put(3, 'b', 2, 2),
  { revision: 4, key: 'a', deleted: true, value: '', createRevision: 0, version: 0 },
  put(5, 'a'),
];

function seen({ key, value, revision, createRevision, version }: StoredVersion): ObservedRecord {
  return { key, value, modRevision: revision, createRevision, version };
}

function eventOf(fact: StoredVersion): ObservedEvent {
  const { key, revision, deleted } = fact;
  const before = facts.filter((other) => other.key === key && other.revision < revision).at(-1);
  return {
    key,
    revision,
    entry: deleted ? undefined : seen(fact),
    previous: before === undefined || before.deleted ? undefined : seen(before),
  };
}

/** The changes of one revision, optionally only those at the given positions. */
function changes(revision: number, subs?: readonly number[]): ObservedBatch {
  const events = facts.filter((fact) => fact.revision === revision).map(eventOf);
  const reported = subs === undefined ? events : events.filter((_, sub) => subs.includes(sub));
  const more = subs !== undefined && !subs.includes(events.length - 1);
  const isFirst = subs === undefined || subs.includes(0);
  return { kind: 'changes', revision, events: reported, more, isFirst, reason: undefined };
}

function entries(revision: number, keys: readonly StoredVersion[], fields?: Partial<ObservedBatch>): ObservedBatch {
  const events = keys.map((fact) => ({ ...eventOf(fact), previous: undefined }));
  return { kind: 'resync', revision, events, more: false, isFirst: true, reason: 'compacted', ...fields };
}

function given(batch: ObservedBatch, compactedRevision = 0): WatchObservation {
  return { kind: 'batch', batch, compactedRevision };
}

const mark = (revision: number): WatchObservation => ({ kind: 'mark', revision });
const all = [1, 2, 3, 4, 5].map((revision) => given(changes(revision)));

function incarnation(notes: readonly WatchObservation[], fields: Partial<WatchSession> = {}): WatchSession {
  return { openedAtUs: 0, position: { revision: 0 }, observations: [...notes], readBatchCount: 0, ...fields };
}

function foundIn(sessions: readonly WatchSession[], fields: Partial<WatchRecord> = {}): string[] {
  const violations = new Violations(() => 0);
  const watch = { name: 'w1', prefix: '', from: 'place' as const, previous: true, ...fields };
  const result = { kind: 'read' as const, revision: 4, records: [] };
  const operation: OperationRecord = {
    client: 'c1',
    call: { kind: 'get', key: 'a' },
    calledUs: 1,
    timeoutMs: 1,
    returnedUs: 2,
    result,
  };
  checkWatches([{ ...watch, sessions: [...sessions] }], [operation], facts, violations);
  return violations.list.map(({ id, message }) => `${id}: ${message}`);
}

function foundAfter(notes: readonly WatchObservation[], fields: Partial<WatchRecord> = {}): string {
  return foundIn([incarnation(notes)], fields).join();
}

describe('the checker accepts a correct watch', () => {
  it('of all keys or of a prefix', () => {
    expect(foundAfter([...all, mark(5), mark(9)])).toBe('');
    const ofB = [2, 3].map((revision) => {
      const { events, ...batch } = changes(revision);
      return given({ ...batch, events: events.filter(({ key }) => key === 'b') });
    });
    expect(foundAfter([mark(1), ...ofB, mark(5)], { prefix: 'b' })).toBe('');
  });

  it('in which a revision comes in parts', () => {
    const parts = [given(changes(3, [0])), mark(2), given(changes(3, [1])), mark(3)];
    expect(foundAfter([...all.slice(0, 2), ...parts, ...all.slice(3)])).toBe('');
  });

  it('that starts from the current state, or resyncs after compaction', () => {
    const set = entries(4, [put(3, 'b', 2, 2)], { reason: 'current' });
    const begun = incarnation([given(set), given(changes(5))], { position: undefined });
    expect(foundIn([begun], { from: 'current' })).toEqual([]);
    const lost = [...all.slice(0, 2), given(entries(4, [put(3, 'b', 2, 2)]), 3), given(changes(5))];
    expect(foundAfter(lost)).toBe('');
  });

  it('that resumes in another process from its read position', () => {
    const first = incarnation(all.slice(0, 3), { readBatchCount: 2 });
    expect(foundIn([first, incarnation(all.slice(2), { position: { revision: 2 } })])).toEqual([]);
    const inPart = incarnation([...all.slice(0, 2), given(changes(3, [0]))], { readBatchCount: 3 });
    const rest = [given(changes(3, [1])), ...all.slice(3)];
    expect(foundIn([inPart, incarnation(rest, { position: { revision: 3, sub: 0 } })])).toEqual([]);
  });
});

describe('the checker reports a watch that', () => {
  const missing = /^watchEvents: the watcher of \* \(process 1\): /;

  it('omits, duplicates or reorders an event', () => {
    expect(foundAfter([...all.slice(0, 1), ...all.slice(2)])).toMatch(/missed revision 2, key b: .*3, key a/);
    expect(foundAfter([...all.slice(0, 2), ...all.slice(1)])).toMatch(/revision 2 wrongly marked as its first part/);
    expect(foundAfter([...all.slice(0, 3), ...all.slice(0, 1)])).toMatch(/received revision 1, key a twice/);
    const { events } = changes(3);
    const turned = given({ ...changes(3), events: events.toReversed() });
    expect(foundAfter([...all.slice(0, 2), turned])).toMatch(missing);
  });

  it('delivers an event that never happened', () => {
    const { events, ...batch } = changes(1);
    const [first] = events as [ObservedEvent];
    const with_ = (event: Partial<ObservedEvent>): string =>
      foundAfter([given({ ...batch, events: [{ ...first, ...event }] })]);
    expect(with_({ key: 'z' })).toMatch(/received revision 1, key z, which was never written/);
    expect(with_({ entry: undefined })).toMatch(/as nothing, not a = a@1/);
    expect(with_({ entry: { ...seen(put(1, 'a')), value: 'other' } })).toMatch(/as a = other/);
    expect(with_({ previous: seen(put(1, 'a')) })).toMatch(/previous value of revision 1, key a as a = a@1/);
  });

  it('omits previous values, or delivers unrequested ones', () => {
    const { events, ...batch } = changes(3);
    const without = events.map((event) => ({ ...event, previous: undefined }));
    expect(foundAfter([...all.slice(0, 2), given({ ...batch, events: without })])).toMatch(missing);
    expect(foundAfter(all, { previous: false })).toMatch(/previous value of revision 3, key a as a = a@1/);
  });

  it('delivers an incomplete revision', () => {
    const torn = given({ ...changes(3, [0]), more: false });
    expect(foundAfter([...all.slice(0, 2), torn])).toMatch(/treated revision 3 as complete without revision 3, key b/);
    const endless = given({ ...changes(2), more: true });
    expect(foundAfter([...all.slice(0, 1), endless])).toMatch(/waiting for the remaining events of revision 2/);
  });

  it('reports progress past undelivered events', () => {
    expect(foundAfter([...all.slice(0, 1), mark(2)])).toMatch(/^watchMark: .*progress through 2, but did not receive/);
    const part = given(changes(3, [0]));
    expect(foundAfter([...all.slice(0, 2), part, mark(3)])).toMatch(/^watchMark: /);
  });

  it('resyncs needlessly, or with the wrong state', () => {
    const state = [put(3, 'b', 2, 2)];
    const [one, two] = all as [WatchObservation, WatchObservation];
    expect(foundAfter([one, two, given(entries(4, state), 2)])).toMatch(/^watchResync: .*unnecessarily/);
    expect(foundAfter([one, two, given(entries(4, state, { reason: 'current' }), 3)])).toMatch(/unnecessarily/);
    expect(foundAfter([one, given(entries(4, []), 3)])).toMatch(/entry 1 at revision 4 is nothing, not b/);
    expect(foundAfter([one, given(entries(4, [...state, put(5, 'a')]), 3)])).toMatch(/entry 1|entry 2/);
    expect(foundAfter([one, given(entries(4, state, { isFirst: false }), 3)])).toMatch(/that never began/);
  });

  it('starts before a revision that was known when it was opened', () => {
    const late = incarnation([{ kind: 'began', revision: 3 }], { position: undefined, openedAtUs: 3 });
    expect(foundIn([late], { from: 'now' }).join()).toMatch(
      /starts after revision 3, although revision 4 was acknowledged/,
    );
    expect(foundIn([{ ...late, openedAtUs: 1 }], { from: 'now' })).toEqual([]);
  });

  it('resumes in another process at the wrong position', () => {
    const first = incarnation(all.slice(0, 3), { readBatchCount: 2 });
    const found = foundIn([first, incarnation(all.slice(3), { position: { revision: 3 } })]).join();
    expect(found).toMatch(/process 2\).*resumes after revision 3.*next unread event is revision 3, key a/);
  });

  it('ends, or receives a message that its client rejects', () => {
    expect(foundAfter([{ kind: 'refused', message: 'revision 2 after 3' }])).toMatch(/revision 2 after 3/);
    expect(foundAfter([{ kind: 'ended', code: 'INTERNAL' }])).toMatch(/^unexpectedError: .*INTERNAL/);
  });
});
