// Responses to writes. They are built during apply, where nothing may throw.

import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import type { CommandResult, SessionHeader } from '../../../src/kv/commands.js';
import { currentFormatSupport } from '../../../src/kv/format-level.js';
import { Applier } from '../../../src/server/replica/applier.js';
import type { PendingWrite } from '../../../src/server/api/proposals.js';
import type { Reads } from '../../../src/server/api/reads.js';
import { Requests } from '../../../src/server/api/requests.js';
import type { StatusRequests } from '../../../src/server/api/status-requests.js';
import { SessionLimiter } from '../../../src/server/api/session-limiter.js';
import { decodeCommand, encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { VirtualTime } from '../../fake-time.js';
import { FakeStore } from '../../kv/fake-store.js';
import { command, ifRevision, openMachine, put } from '../../kv/helpers.js';
import { createProposals } from './create-proposals.js';
import { FakeCaller } from './websocket-world.js';
import { openAccess, unexpected } from './open-access.js';

const conflict: CommandResult = { code: 'CONFLICT', revision: 3, count: 0 };
const sessionSlot = { slot: 4, epochIndex: 9, epochPosition: 2 };

function world(getAt: (key: string) => undefined) {
  const damaged: Error[] = [];
  const proposals = createProposals();
  const requests = new Requests({
    access: openAccess,
    login: unexpected,
    proposals,
    reads: { tryReadSync: getAt } as unknown as Reads,
    clock: new VirtualTime().clock,
    sessionLimiter: new SessionLimiter({ clock: new VirtualTime().clock, sessionsPerAddressPercent: 25 }),
    checkWrite: () => undefined,
    findSessionSlot: () => sessionSlot,
    statusRequests: {} as StatusRequests,
    upgradeFormat: () => undefined,
    handleMemberRequest: () => undefined,
    onCorruption: (error) => damaged.push(error),
    scheduleFlush: () => undefined,
  });
  return { requests, proposals, damaged };
}

function writeOf(caller: FakeCaller, requestId: number, key: string): PendingWrite {
  const encodedCommand = encodeCommand(command(put(key, 'v', ifRevision(1)), requestId));
  const decoded = decodeCommand(encodedCommand);
  if (decoded.kind !== 'client') throw new Error('not a command of a client');
  return { caller, requestId, encodedCommand, command: decoded, arrivedMs: 0, timeoutMs: 1_000 };
}

test('a conflict at revision 0 returns no entry, whatever was written since', () => {
  const { requests } = world((key) => {
    throw new Error(`${key} is read as it is now`);
  });
  const caller = new FakeCaller();
  requests.respondToWrite(writeOf(caller, 1, 'key'), { ...conflict, revision: 0 });
  expect(caller.responses).toMatchObject([{ code: 'CONFLICT', revision: 0, current: undefined }]);
});

test('the session slot is returned with an applied write, to clients that support it and lack it', () => {
  const { requests } = world(() => undefined);
  const reported = (supportsSlots: boolean, code: CommandResult['code'], session?: SessionHeader): unknown => {
    const caller = Object.assign(new FakeCaller(), { supportsSlots });
    const write = writeOf(caller, 2, 'key');
    const command = { ...write.command, session: session ?? write.command.session };
    requests.respondToWrite({ ...write, command }, { ...conflict, code });
    const response = caller.responses[0] ?? expect.unreachable('no answer');
    return 'sessionSlot' in response ? response.sessionSlot : 'nothing';
  };
  expect([reported(true, 'OK'), reported(true, 'CONFLICT')]).toEqual([sessionSlot, sessionSlot]);
  expect([reported(false, 'OK'), reported(true, 'DENIED')]).toEqual(['nothing', 'nothing']);
  const bySlot = {
    ...sessionSlot,
    sessionIdFirstInt32: 1,
    sessionIdSecondInt32: 2,
    sequence: 2,
    acknowledgedThrough: 0,
  };
  expect(reported(true, 'OK', bySlot)).toBe('nothing');
});

test('a write whose entry another leader overwrote fails, whatever the result of the new entry', () => {
  const { proposals } = world(() => undefined);
  const write = writeOf(new FakeCaller(), 1, 'a');
  proposals.add(write);
  proposals.onAppended(
    proposals.takeBatches(1, () => ({ clusterTimeMs: 1, wallTimeMs: 1 })),
    3,
    7,
  );
  expect(proposals.findBatch(7, 4)).toBeUndefined();
  const responses: unknown[] = [];
  proposals.onEntryApplied(7, 4, [{ code: 'OK', revision: 1, count: 0 }], (...response) => responses.push(response));
  expect(responses).toEqual([[write, undefined, false]]);
});

test('when leadership ends, only writes already in the log have an unknown outcome', () => {
  const { requests } = world(() => undefined);
  const caller = new FakeCaller();
  requests.failLostLeadership(writeOf(caller, 1, 'a'), true);
  requests.failLostLeadership(writeOf(caller, 2, 'b'), false);
  expect(caller.responses).toMatchObject([
    { requestId: 1, code: 'NOT_LEADER', outcome: 'unknown' },
    { requestId: 2, code: 'NOT_LEADER', outcome: 'none' },
  ]);
});

describe('a response that cannot be built', () => {
  const broken = (key: string): undefined => {
    if (key === 'broken') throw new Error('no such thing');
  };

  test('becomes an error for its caller, and other callers get their responses', () => {
    const { requests, damaged } = world(broken);
    const [a, b] = [new FakeCaller(), new FakeCaller()];
    requests.respondToWrite(writeOf(a, 1, 'broken'), conflict);
    requests.respondToWrite(writeOf(b, 1, 'whole'), conflict);
    expect(a.responses).toMatchObject([{ kind: 'error', requestId: 1, code: 'INTERNAL', outcome: 'unknown' }]);
    const [response] = a.responses;
    expect(response?.kind === 'error' && response.message).toMatch(/cannot be built: no such thing/);
    expect(b.responses).toMatchObject([{ kind: 'written', code: 'CONFLICT', revision: 3 }]);
    expect(damaged).toEqual([]);
  });

  test('because the store is corrupt stops the node without throwing', () => {
    const error = new KvorumError('CORRUPT', 'a rotten record');
    const { requests, damaged } = world(() => {
      throw error;
    });
    const caller = new FakeCaller();
    requests.respondToWrite(writeOf(caller, 1, 'k'), conflict);
    expect(damaged).toEqual([error]);
    expect(caller.responses).toMatchObject([{ code: 'CORRUPT', outcome: 'unknown' }]);
  });

  test('does not interrupt apply, in the same entry or later ones', () => {
    const { requests, proposals } = world(broken);
    const time = new VirtualTime();
    const store = new FakeStore();
    const stateMachine = openMachine(store);
    const caller = new FakeCaller();
    const failures: Error[] = [];
    const fail = (error: Error): void => void failures.push(error);
    const formatSupport = currentFormatSupport;
    const context = { env: time, config: { sliceMs: 2 }, formatSupport, stateMachine, store, fail };
    const applier = new Applier(context, {
      proposedEntries: proposals,
      isStoreBehind: () => false,
      // Pretend that there was an earlier write, since nothing is read for a response at revision 0.
      onEntryApplied: (index, term, results) =>
        proposals.onEntryApplied(index, term, results, (write, result) =>
          requests.respondToWrite(write, result && { ...result, revision: 1 }),
        ),
      onSliceApplied: () => undefined,
    });
    const keys = ['whole', 'broken', 'whole'];
    for (const round of [0, 1]) {
      keys.forEach((key, i) => proposals.add(writeOf(caller, 1 + i + 3 * round, key)));
      const batches = proposals.takeBatches(1, () => ({ clusterTimeMs: 1, wallTimeMs: 1 }));
      proposals.onAppended(batches, 1, 1 + round);
      const payload = batches[0]?.payload ?? new Uint8Array();
      applier.enqueue([{ index: 1 + round, term: 1, kind: 'command', payload }]);
      for (let i = 0; i < 10; i++) {
        time.run(10);
        store.drain();
      }
    }
    expect(failures).toEqual([]);
    expect(stateMachine.appliedIndex).toBe(2);
    expect(caller.responses.map(({ requestId }) => requestId)).toEqual([1, 2, 3, 4, 5, 6]);
    const kinds = caller.responses.map(({ kind }) => kind);
    expect(kinds).toEqual(['written', 'error', 'written', 'written', 'error', 'written']);
    expect(proposals.pendingCommandCount).toBe(0);
  });
});

test('a put without a condition that repeats the sequence of a conflict learns nothing of its key', () => {
  const { requests } = world((key) => {
    throw new Error(`${key} is read without the right to`);
  });
  const caller = new FakeCaller();
  const write = writeOf(caller, 1, 'key');
  requests.respondToWrite({ ...write, command: { ...write.command, operation: put('other', 'v') } }, conflict);
  expect(caller.responses).toMatchObject([{ code: 'CONFLICT', current: undefined }]);
});
