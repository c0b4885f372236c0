// Session slots: how they are assigned, and that a command is never attributed to another session.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { assertDefined } from '../../src/base/assert.js';
import { Hash64 } from '../../src/base/hash.js';
import {
  createSlotClaim,
  kvLimits,
  type ClientOperation,
  type Command,
  type SlotClaim,
} from '../../src/kv/commands.js';
import { commandLevels } from '../../src/kv/format-level.js';
import { sessionKey } from '../../src/kv/records/schema.js';
import { sessionRecord, SessionTable, type Session } from '../../src/kv/tables/sessions.js';
import { SessionSlots } from '../../src/kv/tables/slots.js';
import { FakeStore } from './fake-store.js';
import { Bench, closeSession, command, expireTables, machineOf, openMachine, put, sessionId } from './helpers.js';
import { runTransfer } from './snapshot-source.js';

const sessionTtlMs = kvLimits.sessionTtlMs;
const write = put('k', 'v');

/** The claim that a client sends once it knows its session's slot. */
function claimIn({ machine }: Bench, session: string): SlotClaim {
  const reported = assertDefined(machine.findSessionSlot(sessionId(session)), `the slot of ${session}`);
  return createSlotClaim(sessionId(session), reported.slot, reported);
}

function open(bench: Bench, session: string, principal?: string): SlotClaim {
  const stamp = { session, created: bench.nowMs, ...(principal === undefined ? {} : { principal }) };
  expect(bench.one(command(write, 1, stamp)).code).toBe('OK');
  return claimIn(bench, session);
}

function bySlot(claim: SlotClaim, sequence: number, operation: ClientOperation = write, principal?: string): Command {
  const session = { ...claim, sequence, acknowledgedThrough: sequence - 1 };
  return { kind: 'client', session, operation, principal };
}

describe('a slot', () => {
  it('is assigned by the command that opens the session, whose log position is its epoch', () => {
    const bench = new Bench();
    bench.entry();
    bench.entry(...['a', 'a', 'b'].map((session) => command(write, 1, { session })));
    bench.entry(command(write, 1, { session: 'a' }), command(write, 2, { session: 'c' }));
    expect(['a', 'b', 'c'].map((session) => bench.machine.findSessionSlot(sessionId(session)))).toEqual([
      { slot: 0, epochIndex: 2, epochPosition: 0 },
      { slot: 1, epochIndex: 2, epochPosition: 2 },
      undefined,
    ]);
  });

  it('names the same session as its id', () => {
    const bench = new Bench();
    const claim = open(bench, 'one');
    const second = bench.one(command(write, 2));
    expect(bench.one(bySlot(claim, 2))).toEqual(second);
    const third = bench.one(bySlot(claim, 3));
    expect(bench.one(command(write, 3))).toEqual(third);
    expect(bench.one(command(write, 2)).code).toBe('STALE');
    expect(bench.machine.revision).toBe(3);
  });

  it('is freed when its session closes or expires, and the lowest is assigned first', () => {
    const bench = new Bench();
    open(bench, 'expires');
    bench.nowMs = sessionTtlMs - 1;
    const [, closes] = [open(bench, 'stays'), open(bench, 'closes'), open(bench, 'stays too')];
    expect(bench.one(bySlot(closes, 2, closeSession)).code).toBe('OK');
    bench.nowMs = sessionTtlMs;
    bench.one(expireTables);
    expect(['a', 'b', 'c'].map((session) => open(bench, session).slot)).toEqual([0, 2, 4]);
    // The closed session is removed only now, without freeing the slot of another.
    bench.nowMs = 2 * sessionTtlMs - 1;
    bench.one(expireTables);
    expect(bench.one(bySlot(claimIn(bench, 'b'), 2)).code).toBe('OK');
    expect(['d', 'e', 'f'].map((session) => open(bench, session).slot)).toEqual([1, 3, 5]);
  });

  it('that is reused rejects late commands of the previous session, even with the same id', () => {
    const bench = new Bench();
    const before = open(bench, 'one');
    bench.one(bySlot(before, 2));
    bench.nowMs = sessionTtlMs;
    bench.one(expireTables);
    expect(bench.one(bySlot(before, 2)).code).toBe('SESSION_EXPIRED');
    const now = open(bench, 'one');
    expect(now.slot).toBe(before.slot);
    expect(bench.one(bySlot(before, 2)).code).toBe('SESSION_EXPIRED');
    expect(bench.one(bySlot(now, 2))).toMatchObject({ code: 'OK', revision: 4 });
  });

  it('with a wrong claim matches no session, and opens, changes and reveals nothing', () => {
    const bench = new Bench();
    const claim = open(bench, 'one', 'ada');
    open(bench, 'two', 'ada');
    bench.write();
    const records = (): unknown[] => [...bench.store.records].filter(([key]) => key.startsWith('S/'));
    const before = records();
    bench.nowMs = 1_000;
    const wrongs = Object.entries<number>({ ...claim }).map(([name, value]) => ({ [name]: value + 1 }));
    for (const wrong of [...wrongs, { slot: 2 }, { slot: kvLimits.sessionsMax }, { slot: 2 ** 32 - 1 }]) {
      for (const principal of ['ada', 'eve']) {
        const results = bench.entry(
          ...[1, 2].map((sequence) => bySlot({ ...claim, ...wrong }, sequence, write, principal)),
        );
        const expired = { code: 'SESSION_EXPIRED', revision: 2, count: 0 };
        expect(results, JSON.stringify(wrong)).toEqual([expired, expired]);
      }
    }
    bench.write();
    expect(records()).toEqual(before);
  });

  it('can be used only by its owner', () => {
    const bench = new Bench();
    const claim = open(bench, 'one', 'ada');
    for (const principal of ['eve', undefined]) {
      expect(bench.one(bySlot(claim, 9, closeSession, principal)).code).toBe('DENIED');
    }
    expect(bench.one(bySlot(claim, 2, write, 'ada')).code).toBe('OK');
  });

  it('and later assignments are the same after a restart and after a snapshot', () => {
    const [running, restarted, source] = [new Bench(), new Bench(), new Bench()];
    for (const bench of [running, restarted, source]) {
      const claims = ['e', 'd', 'c', 'b', 'a'].map((session) => open(bench, session));
      bench.write();
      for (const slot of [1, 3]) bench.one(bySlot(claims[slot] as SlotClaim, 2, closeSession));
      bench.write();
    }
    restarted.restart();
    const installed = new Bench();
    const limits = { bytesMax: 100, recordsMax: 2 };
    installed.store = new FakeStore();
    expect(runTransfer(installed.store, { source: source.store, chunksMax: Infinity, limits })).toBe(true);
    installed.machine = openMachine(installed.store);
    const claim = claimIn(running, 'c');
    const hashes = [running, restarted, installed].map((bench) => {
      expect(['x', 'y', 'z'].map((session) => open(bench, session).slot)).toEqual([1, 3, 5]);
      expect(bench.one(bySlot(claim, 2)).code).toBe('OK');
      bench.nowMs = sessionTtlMs;
      bench.one(expireTables);
      return bench.machine.stateHash;
    });
    expect(new Set(hashes).size).toBe(1);
  });

  it('is always the lowest free one, in whatever order slots were freed', async () => {
    const slots = new SessionSlots<string>();
    const takeAll = (count: number): number[] =>
      Array.from({ length: count }, () => {
        const slot = slots.lowestFreeSlot;
        slots.take(slot, 'somebody');
        return slot;
      });
    expect(takeAll(kvLimits.sessionsMax).every((slot, i) => slot === i)).toBe(true);
    const edge = fc.constantFrom(0, 31, 32, 1_023, 1_024, kvLimits.sessionsMax - 1);
    await fc.assert(
      fc.property(fc.uniqueArray(fc.oneof(edge, fc.nat(kvLimits.sessionsMax - 1))), (freed) => {
        for (const slot of freed) slots.free(slot);
        expect(takeAll(freed.length)).toEqual([...freed].sort((a, b) => a - b));
      }),
    );
    expect(() => slots.lowestFreeSlot).toThrow('all session slots are in use');
  });
});

describe('the format level of slots', () => {
  function bootstrappedBelow(): Bench {
    const bench = new Bench();
    bench.machine = machineOf(bench.store);
    bench.machine.load(() => undefined);
    bench.store.drain();
    const formatLevel = commandLevels.sessionSlot - 1;
    bench.machine.applyEntry({ index: 1, term: 1, times: undefined, commands: [], formatLevel });
    bench.one(command(write, 1, { session: 'old' }));
    return bench;
  }

  it('leaves hashes and records below it the same as in the previous version', () => {
    const bench = bootstrappedBelow();
    bench.write();
    expect(bench.machine.stateHash).toBe('e6b0cb292209499f');
    const record = assertDefined(bench.store.records.get(sessionKey(sessionId('old'))), 'the record');
    expect(Buffer.from(record).toString('hex')).toBe(
      '0000000000000000000000000000ea600000000000000000000000000100010000000000000000010000000056cbbfa2',
    );
  });

  it('gives no slot to older sessions, which continue by id', () => {
    const bench = bootstrappedBelow();
    bench.one({ kind: 'raiseFormat', level: commandLevels.sessionSlot });
    for (const sequence of [1, 2]) {
      expect(bench.one(command(write, sequence, { session: 'old' }))).toMatchObject({ revision: sequence });
    }
    expect(bench.machine.findSessionSlot(sessionId('old'))).toBeUndefined();
    expect(open(bench, 'new').slot).toBe(0);
  });
});

describe('a session with a slot', () => {
  function sessionOf(name: string, changes: Partial<SlotClaim> = {}): Session {
    const stamp = {
      sessionId: sessionId(name),
      createdClusterTimeMs: 0,
      sequence: 1,
      acknowledgedThrough: 0,
    };
    const table = new SessionTable();
    const epoch = { epochIndex: 2 ** 40, epochPosition: 3 };
    const session = assertDefined(table.recordCommandArrival(stamp, 0, 'execute', 'ada', epoch), 'the session');
    table.cacheResult(session, 1, { code: 'OK', revision: 1, count: 0 });
    return { ...session, slotClaim: { ...assertDefined(session.slotClaim, 'its slot'), ...changes } };
  }

  it('has slot and epoch in the state hash', () => {
    const hashes = [{}, { slot: 1 }, { epochIndex: 1 }, { epochPosition: 1 }].map((changes) => {
      const effects = new Hash64();
      new SessionTable().addSessionToStateHash(sessionOf('one', changes), 1, effects);
      return effects.toWords().join();
    });
    expect(new Set(hashes).size).toBe(4);
  });

  it('is corrupt if its record is truncated or modified', () => {
    const session = sessionOf('one', { slot: kvLimits.sessionsMax - 1 });
    const record = sessionRecord.encode(session);
    const decode = (bytes: Uint8Array): Session => sessionRecord.decode(sessionKey(session.id), bytes);
    expect(decode(record)).toEqual(session);
    for (let at = 0; at < record.length; at++) {
      expect(() => decode(record.subarray(0, at)), `cut at ${at}`).toThrow(/^store record /);
      const changed = record.map((byte, i) => (i === at ? byte ^ 4 : byte));
      expect(() => decode(changed), `changed at ${at}`).toThrow(/^store record /);
    }
    const beyond = sessionOf('one', { slot: kvLimits.sessionsMax });
    expect(() => decode(sessionRecord.encode(beyond))).toThrow('which is out of range');
    expect(() => decode(sessionRecord.encode({ ...session, isClosed: true }))).toThrow('closed session');
  });

  it('is corrupt if another session has the same slot', () => {
    const table = new SessionTable();
    const restore = (name: string): void =>
      table.loadRecord(sessionKey(sessionId(name)), sessionRecord.encode(sessionOf(name)));
    restore('one');
    expect(() => restore('two')).toThrow(expect.objectContaining({ code: 'CORRUPT' }));
  });
});
