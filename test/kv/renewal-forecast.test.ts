// A renewal is predicted only if no earlier command can change its result, and every prediction comes true.

import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { accessLimits } from '../../src/kv/access/model.js';
import { createSlotClaim, kvLimits, type ClientOperation, type Command } from '../../src/kv/commands.js';
import { AccessBench, principalNamed, readRole, tokenOf, userWith } from '../access/bench.js';
import { iterations } from '../iterations.js';
import { bytes, closeSession, command, deleteRange, expireTables, put, sessionId } from './helpers.js';

const ttlMs = 10_000;
const renew = (...leaseIds: number[]): ClientOperation => ({ kind: 'keepLeases', leaseIds });
const grant = (leaseId: number): ClientOperation => ({ kind: 'grantLease', leaseId, ttlMs, shared: true });
const revoke = (leaseId: number): ClientOperation => ({ kind: 'revokeLease', leaseId });
const attach = (key: string): ClientOperation => ({ kind: 'put', key, value: bytes(''), leaseId: 1 });
const expireLeases: Command = { kind: 'expireLeases' };
const login = (number: number): Command => ({
  kind: 'login',
  token: tokenOf('bob', number, { isLogin: true }),
  passwordHash: 'hash',
});

/** `ada` and `bob` may write below `w/`, and `bob` also below `x/`. At time 0, `ada` has opened a session and granted lease 1. */
function createBench(): AccessBench {
  const bench = new AccessBench();
  bench.change(readRole('w', 'w/', true), readRole('x', 'x/', true), userWith('ada', 'w'), userWith('bob', 'w', 'x'));
  bench.change({ kind: 'setPassword', name: 'bob', passwordHash: 'hash' }, { kind: 'enable' });
  bench.as('ada', grant(1));
  return bench;
}

function lowerLimits<Limits extends object>(limits: Limits, lowered: Partial<Record<keyof Limits, number>>): void {
  const before = { ...limits };
  Object.assign(limits, lowered);
  onTestFinished(() => void Object.assign(limits, before));
}

/** A number sets the time of the commands after it. Returns the prediction and the result of each command. */
function forecastAndApply(bench: AccessBench, steps: readonly (Command | number)[]) {
  const forecast = bench.machine.forecastRenewals();
  let nowMs = bench.nowMs;
  const predicted = steps.flatMap((step) => {
    if (typeof step !== 'number') return { step, nowMs, deadlines: forecast.next(step, nowMs) };
    nowMs = Math.max(nowMs, step);
    return [];
  });
  return predicted.map(({ step, nowMs, deadlines }) => {
    bench.nowMs = nowMs;
    const { code, count } = bench.one(step);
    const leaseIds = step.kind === 'client' && step.operation.kind === 'keepLeases' ? step.operation.leaseIds : [];
    const actualDeadlines = leaseIds.map((id) => bench.machine.leasesAfter(id - 1, 1)?.find((one) => one.id === id));
    return { deadlines, code, count, actualDeadlines: actualDeadlines.map((lease) => lease?.deadlineMs) };
  });
}

type Steps = (of: AccessBench['commandOf'], bench: AccessBench) => (Command | number)[];
const run = (steps: Steps) => {
  const bench = createBench();
  return forecastAndApply(bench, steps(bench.commandOf.bind(bench), bench)).at(-1);
};
const withHeader = (base: Command, header: object) =>
  ({ ...base, session: { ...(base.kind === 'client' ? base.session : {}), ...header } }) as Command;

test.for<[string, Steps, (number | undefined)[]]>([
  ['a bulk delete', (of) => [of('bob', deleteRange('w/', 'w0')), 3_000, of('ada', renew(1))], [13_000]],
  [
    'the end of another session',
    (of) => [of('bob', put('w/a', '')), of('bob', closeSession), of('ada', renew(1))],
    [ttlMs],
  ],
  [
    'the revocation of another lease',
    (of) => [of('bob', grant(2)), of('bob', revoke(2)), of('ada', renew(1))],
    [ttlMs],
  ],
  ['a key that its user may write', (of) => [of('bob', attach('w/a')), of('ada', renew(1))], [ttlMs]],
  ['a login', (of) => [login(1), of('ada', renew(1))], [ttlMs]],
  [
    'an expiry after its renewal',
    (of) => [9_000, of('ada', renew(1)), 15_000, expireLeases, of('ada', renew(1))],
    [25_000],
  ],
  ['the renewal that opens its session', (of) => [of('ada', renew(1), 'new'), 1, of('ada', renew(1), 'new')], [10_001]],
  ['its own first copy', (of) => [of('ada', renew(1))].flatMap((copy) => [copy, 500, copy]), [ttlMs]],
  ['nothing, with a missing lease', (of) => [of('ada', renew(7, 1))], [undefined, ttlMs]],
])('a renewal is predicted behind %s', ([, steps, expected]) => {
  expect(run(steps)).toMatchObject({ deadlines: expected, actualDeadlines: expected, code: 'OK' });
});

test.for<[string, Steps]>([
  ['a revocation', (of) => [of('bob', revoke(1)), of('ada', renew(1))]],
  ['an expiry of leases', (of) => [ttlMs, expireLeases, of('ada', renew(1))]],
  ['an expiry of sessions', (of) => [kvLimits.sessionTtlMs, expireTables, of('ada', renew(1))]],
  ['the end of its session', (of) => [of('ada', closeSession), of('ada', renew(1))]],
  ['a key that its user may not write', (of) => [of('bob', attach('x/a')), of('ada', renew(1))]],
  [
    'a sequential key',
    (of) => {
      const success = [{ kind: 'putStamped', prefix: 'x/', value: bytes(''), leaseId: 1 } as const];
      return [of('bob', { kind: 'transaction', compare: [], success, failure: [] }), of('ada', renew(1))];
    },
  ],
  [
    'a change of access',
    (of) => [of('admin', { kind: 'changeAccess', changes: [userWith('ada')] }), of('ada', renew(1))],
  ],
  [
    'a login that revokes another',
    (of) => {
      lowerLimits(accessLimits, { userLoginsMax: 1, userFleetLoginsMax: 1 });
      return [login(1), login(2), of('ada', renew(1))];
    },
  ],
  [
    'its acknowledgement',
    (of) => [withHeader(of('ada', put('w/a', '')), { sequence: 9, acknowledgedThrough: 8 }), of('ada', renew(1))],
  ],
  [
    'another use of its sequence',
    (of) => [withHeader(of('ada', deleteRange('w/', 'w0')), { sequence: 3 }), of('ada', renew(1))],
  ],
  [
    'sessions that fill the table',
    (of) => {
      lowerLimits(kvLimits, { sessionsMax: 3 });
      return [of('bob', put('w/a', '')), of('ada', renew(1), 'new')];
    },
  ],
  [
    'the end of its new session by a guessed slot',
    (of, bench) => {
      const opening = of('ada', renew(1), 'new');
      const session = createSlotClaim(sessionId('new'), 2, {
        epochIndex: bench.machine.appliedIndex + 1,
        epochPosition: 0,
      });
      const closing = {
        ...of('ada', closeSession, 'new'),
        session: { ...session, sequence: 2, acknowledgedThrough: 0 },
      };
      return [opening, closing as Command, of('ada', renew(1), 'new')];
    },
  ],
  [
    'nothing, with a guard',
    (of) => [{ ...of('ada', renew(1)), guard: { key: 'w/lock', createRevision: 1 } } as Command],
  ],
  [
    'nothing, without an authorization',
    () => [command(renew(1), 2, { session: 'ada', principal: principalNamed('ada') })],
  ],
])('a renewal that fails behind %s is not predicted', ([, steps]) => {
  const { deadlines, code, count } = run(steps) ?? expect.unreachable();
  expect(code === 'OK' && count === 1).toBe(false);
  expect(deadlines).toBeUndefined();
});

test('a missing lease is not predicted behind its grant', () => {
  expect(run((of) => [of('ada', grant(2)), of('ada', renew(2))])).toMatchObject({ deadlines: undefined, count: 1 });
});

test('a TTL lease is not predicted, because it can be aged', () => {
  const { leaseTtlMsMax } = kvLimits;
  const bench = createBench();
  bench.as('ada', { kind: 'grantLease', leaseId: 2, ttlMs: leaseTtlMsMax, holdsTtlKeys: true });
  const steps = [
    { kind: 'ageTtlLeases', byMs: leaseTtlMsMax } as const,
    expireLeases,
    bench.commandOf('ada', renew(2)),
  ];
  expect(forecastAndApply(bench, steps).at(-1)).toMatchObject({ deadlines: undefined, count: 0 });
});

test('every prediction equals the result of applying the commands', async () => {
  const id = fc.integer({ min: 1, max: 3 });
  const operation = fc.oneof(
    { weight: 8, arbitrary: fc.array(id, { minLength: 1, maxLength: 2 }).map((ids) => renew(...ids)) },
    id.map(grant),
    id.map(revoke),
    fc.constantFrom(attach('w/a'), attach('x/a'), deleteRange('', undefined), closeSession),
  );
  const client = fc.record({
    user: fc.constantFrom('ada', 'ada', 'bob'),
    session: fc.constantFrom('', '', '', '2'),
    operation,
    header: fc.constantFrom({}, {}, {}, {}, { sequence: 2 }, { acknowledgedThrough: 3 }),
  });
  const step = fc.oneof({ weight: 6, arbitrary: client }, fc.constantFrom(expireLeases, expireTables, 4_000, 30_000));
  let predictionCount = 0;
  const property = fc.property(fc.array(fc.array(step), { maxLength: 3 }), (rounds) => {
    const bench = createBench();
    let nowMs = 0;
    for (const round of rounds) {
      const steps = round.map((each) => {
        if (typeof each === 'number') return (nowMs += each);
        if (!('user' in each)) return each;
        return withHeader(bench.commandOf(each.user, each.operation, each.user + each.session), each.header);
      });
      for (const { deadlines, code, count, actualDeadlines } of forecastAndApply(bench, steps)) {
        if (deadlines === undefined) continue;
        predictionCount++;
        expect([code, count]).toEqual(['OK', deadlines.filter((each) => each !== undefined).length]);
        // A retry reports its first copy, after which the lease may have been renewed or revoked.
        for (const [at, deadlineMs] of deadlines.entries())
          expect(actualDeadlines[at] ?? Infinity).toBeGreaterThanOrEqual(deadlineMs ?? 0);
      }
    }
  });
  await fc.assert(property, { numRuns: iterations(20_000, 200) });
  expect(predictionCount).toBeGreaterThan(50);
});
