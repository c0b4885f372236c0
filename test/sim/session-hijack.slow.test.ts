// Tests authenticated sessions: a real cluster with a session hijacker, and the checker with nodes that obey
// it.

import { describe, expect, it } from 'vitest';
import { anonymousPrincipal } from '../../src/server/api/caller.js';
import { checkHijackResponse } from '../../src/sim/checkers/clients/session-hijack.js';
import { Violations } from '../../src/sim/checkers/violations.js';
import type { Fault } from '../../src/sim/plan/faults.js';
import type { Plan, PlannedOperation } from '../../src/sim/plan/plan.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { World } from '../../src/sim/run/world.js';
import { futureFormatLevel } from '../../src/sim/world/machine/versions.js';
import type { ServerFrame } from '../../src/wire/clients/responses.js';
import { planWith } from './regressions.js';

describe("a user of another user's session", () => {
  const error = (code: string): ServerFrame => {
    return { kind: 'error', requestId: 1, code, message: '', outcome: 'none' };
  };
  const foundIn = (response: ServerFrame): string[] => {
    const violations = new Violations(() => 0);
    checkHijackResponse('c1', response, violations);
    return violations.list.map(({ id, where, message }) => `${id} ${where}: ${message}`);
  };

  it('may be rejected', () => {
    expect(['DENIED', 'NOT_LEADER', 'SESSION_EXPIRED'].flatMap((code) => foundIn(error(code)))).toEqual([]);
  });

  it('must not get its results or learn its progress', () => {
    const written = { kind: 'written', requestId: 1, revision: 1, count: 0, current: undefined } as const;
    expect(foundIn({ ...written, code: 'OK' })).toEqual([
      expect.stringMatching(/^stranger c1: .* written instead of DENIED$/),
    ]);
    expect(foundIn(error('STALE'))).toEqual([expect.stringMatching(/^stranger c1: .* STALE instead of DENIED$/)]);
  });
});

describe('a cluster under constant session hijacking', () => {
  const operations = Array.from({ length: 100 }, (_, i): PlannedOperation => {
    const operation = { client: i % 2, kind: 'put', key: 'key', condition: 'any', valueBytes: 20 } as const;
    return { ...operation, atMs: 1_500 + 60 * i };
  });
  const thefts = Array.from({ length: 100 }, (_, i): Fault => {
    return { kind: 'theft', atMs: 1_500 + 60 * i, client: i % 2 };
  });
  const hijackPlan = (users: readonly Pick<Plan['clients'][number], 'user'>[]): Plan => {
    const clients = users.map((user, i) => ({
      name: `c${i + 1}`,
      concurrency: 4,
      timeoutMs: 5_000,
      ...user,
    }));
    return { ...planWith(1, thefts), clients, operations };
  };

  it('is unaffected, and denies the hijacker', () => {
    const { violations, coverage } = runSimulation(hijackPlan([{ user: 'ada' }, { user: 'bob' }]));
    expect(violations).toEqual([]);
    expect(coverage['session denied to another']).toBeGreaterThan(50);
  });

  it('has nothing to deny when clients are anonymous', () => {
    const { violations, coverage } = runSimulation(hijackPlan([{}, {}]));
    expect(violations).toEqual([]);
    expect(coverage['session denied to another']).toBeUndefined();
  });
});

describe('a leader whose cluster may not support principals', () => {
  const operation = { kind: 'put', key: 'k', value: new Uint8Array() };
  const ada = { principal: { name: 'kvorum://sim/user/ada' } };

  /** A new leader's responses before and after it has applied all earlier commits. */
  const responsesFor = (formatLevelMax: number, caller: object, session: object = {}): unknown[] => {
    const plan = planWith(5, []);
    const machines = plan.machines.map((machine) => ({ ...machine, formatLevelMax }));
    const world = new World({ ...plan, machines }, 'words');
    const leader = () => world.machines.find(({ node }) => node?.raft?.role === 'leader')?.node;
    const isNewest = () => leader()?.raft?.currentTerm === leader()?.stateMachine?.appliedTerm;
    const request = (): unknown => {
      const { services } = leader() as unknown as {
        services: {
          requestService: { checkWrite(command: object, caller: object): { readonly code: string } | undefined };
        };
      };
      return services.requestService.checkWrite({ session, operation }, caller)?.code;
    };
    while (leader() === undefined) world.step(Infinity);
    expect(isNewest()).toBe(false);
    const before = request();
    while (!isNewest()) world.step(Infinity);
    return [before, request()];
  };

  it('accepts authenticated writes only once it knows the level, and others immediately', () => {
    // In a mixed-version run, principals belong to the newer version.
    expect(responsesFor(futureFormatLevel - 1, ada)).toEqual(['UNAVAILABLE', undefined]);
    expect(responsesFor(futureFormatLevel - 1, { principal: anonymousPrincipal })).toEqual([undefined, undefined]);
    expect(responsesFor(futureFormatLevel, ada)).toEqual([undefined, undefined]);
  });

  it('makes the client retry a write by slot until it has applied the upgrade', () => {
    const caller = { principal: anonymousPrincipal };
    expect(responsesFor(futureFormatLevel - 1, caller, { slot: 0 })).toEqual(['UNAVAILABLE', 'UNAVAILABLE']);
    expect(responsesFor(futureFormatLevel, caller, { slot: 0 })).toEqual([undefined, undefined]);
  });
});
