// The reserve of sessions that format level 13 keeps for leases and for the gateway.

import { expect, test } from 'vitest';
import { kvLimits, type ClientCommand, type ClientOperation, type Command } from '../../src/kv/commands.js';
import { toGatewaySessionId } from '../../src/kv/tables/session-reserve.js';
import { tableUsageWarnings } from '../../src/server/resources/table-usage.js';
import { AccessBench } from '../access/bench.js';
import { command, expireTables, put, sessionId } from './helpers.js';

const renewal: ClientOperation = { kind: 'keepLeases', leaseIds: [] };
const grant = { kind: 'grantLease', leaseId: 1, ttlMs: 5_000 } as const;
const firstPut = (number: number): Command => command(put('a', ''), 1, { session: `put${number}` });

function gatewayPut(number: number): Command {
  const first = firstPut(number) as ClientCommand;
  return { ...first, session: { ...first.session, sessionId: toGatewaySessionId(sessionId(`put${number}`)) } };
}

function countAccepted(bench: AccessBench, length: number, create: (number: number) => Command): number {
  return bench.entry(...Array.from({ length }, (_, number) => create(number))).filter(({ code }) => code === 'OK')
    .length;
}

test('the reserve begins with format level 13', () => {
  const bench = new AccessBench(12);
  countAccepted(bench, kvLimits.sessionsMax, firstPut);
  const tryBoth = (): string[] => bench.entry(command(grant, 1), gatewayPut(0)).map(({ code }) => code);
  expect(tryBoth()).toEqual(['SESSION_LIMIT', 'SESSION_LIMIT']);
  bench.one({ kind: 'raiseFormat', level: 13 });
  expect(tryBoth()).toEqual(['OK', 'OK']);
});

test('leases and the gateway have bounded reserves, whose sessions have no slot and displace no other', () => {
  const bench = new AccessBench();
  countAccepted(bench, kvLimits.sessionsMax, firstPut);
  expect(bench.one(command({ ...grant, holdsTtlKeys: true }, 1)).code).toBe('SESSION_LIMIT');
  expect(countAccepted(bench, 2_001, (number) => command(renewal, 1, { session: `lease${number}` }))).toBe(2_000);
  expect(countAccepted(bench, 2_001, gatewayPut)).toBe(2_000);
  bench.write();
  bench.restart();
  expect(bench.machine.findSessionSlot(sessionId('lease0'))).toBeUndefined();
  const { revision } = bench.machine;
  expect(bench.entry(firstPut(0), gatewayPut(0)).map(({ code }) => code)).toEqual(['OK', 'OK']);
  expect(bench.machine.revision).toBe(revision);
});

test('a node warns from 80% of the sessions until they expire', () => {
  const bench = new AccessBench();
  countAccepted(bench, 7_999 - bench.machine.tableSize('sessions'), firstPut);
  expect(tableUsageWarnings(bench.machine, 0)).toEqual([]);
  bench.one(firstPut(9_000));
  expect(tableUsageWarnings(bench.machine, 0).join()).toContain('8000 of the 10000 sessions that the cluster may have');
  bench.nowMs = kvLimits.sessionTtlMs;
  bench.one(expireTables);
  expect(tableUsageWarnings(bench.machine, 0)).toEqual([]);
});
