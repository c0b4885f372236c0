// The audit log: what each level records, the form of a record, and what happens when its output stalls.

import { expect, test } from 'vitest';
import type { ClientCommand } from '../../src/kv/commands.js';
import type { AccessDecision } from '../../src/server/access/authorizer.js';
import { AccessGate, type AccessGateOptions } from '../../src/server/access/gate.js';
import { AuditLog } from '../../src/server/observability/audit-log.js';
import type { AuditLevel } from '../../src/server/observability/audit-records.js';
import { systemTimers } from '../../src/server/platform.js';
import { FakeCaller } from '../server/api/websocket-world.js';
import { AccessBench, userWith } from './bench.js';

/** The output takes one write, and the next only after `drain`. */
function auditLog(level: AuditLevel) {
  let text = '';
  const pending: (() => void)[] = [];
  const log = new AuditLog({
    level,
    nodeId: 'n1',
    timers: systemTimers,
    clock: { nowMs: () => 0, wallMs: () => 1_000.5 },
    output: {
      write: (bytes, done) => {
        text += Buffer.from(bytes).toString();
        pending.push(() => done(null, bytes.length));
      },
      writeSync: (bytes) => bytes.length,
      close: () => undefined,
    },
  });
  const drain = (): Record<string, unknown>[] => {
    while (pending.length > 0) pending.shift()?.();
    return text
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>);
  };
  return { log, drain };
}

function decision(operation: string, outcome: AccessDecision['outcome'], more = {}): AccessDecision {
  const principal = { name: 'kvorum://c/user/ada', tokenId: '00ff' };
  const rights = { operation, privilege: 'user', keys: [] } as const;
  return { principal, user: 'ada', address: '192.0.2.1', rights, outcome, ...more };
}

const change = decision('changeAccess', 'applied', { changes: [{ kind: 'putUser', name: 'bob' }] });

test.each([
  ['denied', ['changeAccess', 'login', 'range']],
  ['writes', ['changeAccess', 'login', 'range', 'put']],
  ['all', ['changeAccess', 'login', 'range', 'put', 'keepLeases', 'get']],
] as const)('the level %s records %j', (level, operations) => {
  const { log, drain } = auditLog(level);
  log.observer(change);
  log.observer(decision('login', 'applied'));
  log.observer(decision('range', 'denied'));
  log.observer(decision('put', 'applied'));
  log.observer(decision('keepLeases', 'applied'));
  log.observer(decision('get', 'allowed'));
  expect(drain().map(({ operation }) => operation)).toEqual(operations);
});

test("the refusal to use another user's lease is recorded at every level", () => {
  const { log, drain } = auditLog('denied');
  const bench = new AccessBench();
  bench.change(userWith('ada'), { kind: 'enable' });
  bench.as('admin', { kind: 'grantLease', leaseId: 1, ttlMs: 10_000 });
  const options = { table: bench.machine.access, clock: { nowMs: () => 0 }, observer: log.observer };
  const gate = new AccessGate(options as unknown as AccessGateOptions);
  for (const user of ['ada', 'admin']) {
    const command = bench.commandOf(user, { kind: 'revokeLease', leaseId: 1 }) as ClientCommand;
    gate.onWriteApplied(new FakeCaller(), command, bench.one(command));
  }
  expect(drain()).toMatchObject([{ operation: 'revokeLease', code: 'DENIED' }]);
});

test('a record names keys as data on one line, and takes nothing else from the result', () => {
  const { log, drain } = auditLog('writes');
  const long = 'k'.repeat(300);
  const keys = [
    { right: 'write', start: 'a\n{"', end: 'a\n{"\0' },
    { right: 'read', start: 'a/', end: 'a0' },
    { right: 'read', start: 'b', end: '\xff' },
    { right: 'read', start: long, end: `${long}\0` },
  ];
  const rights = { operation: 'transaction', privilege: 'user', keys };
  log.observer(decision('', 'applied', { rights, result: { code: 'OK', revision: 7, value: 'secret' } }));
  expect(drain()).toEqual([
    {
      level: 30,
      time: 1_000,
      node: 'n1',
      event: 'audit',
      outcome: 'applied',
      operation: 'transaction',
      user: 'ada',
      principal: 'kvorum://c/user/ada',
      tokenId: '00ff',
      address: '192.0.2.1',
      ranges: [
        { right: 'write', key: 'a\n{"' },
        { right: 'read', prefix: 'a/' },
        { right: 'read', start: 'b', endBase64: '/w==' },
        { right: 'read', key: long.slice(0, 256), isTruncated: true },
      ],
      code: 'OK',
      revision: 7,
      msg: 'audit: transaction applied',
    },
  ]);
});

test('a stalled output loses refusals before access changes, and the loss is counted', () => {
  const { log, drain } = auditLog('denied');
  const sent = 2_000;
  for (let count = 0; count < sent; count++) log.observer(decision('x'.repeat(500), 'denied'));
  const changes = Array.from({ length: 200 }, (_, at) => ({ kind: 'putUser', name: `u${at}` }));
  log.observer({ ...change, changes });
  const records = drain();
  expect(log.lostRecordCount).toBeGreaterThan(0);
  expect(records.filter(({ outcome }) => outcome === 'denied')).toHaveLength(sent - log.lostRecordCount);
  expect(records.flatMap((record) => record['changes'] ?? [])).toEqual(changes);
  expect(records.at(-1)).toMatchObject({ event: 'auditRecordsLost', records: log.lostRecordCount });
});
