// Clients with names: a thief of their sessions is shown to a cluster, and his checker is shown nodes that
// listen to him.

import { describe, expect, it } from 'vitest';
import { anonymous } from '../../src/server/front/caller.js';
import { checkThief } from '../../src/sim/checkers/clients/thieves.js';
import { Violations } from '../../src/sim/checkers/violations.js';
import type { Fault } from '../../src/sim/plan/faults.js';
import type { Plan, PlannedOperation } from '../../src/sim/plan/plan.js';
import { runSimulation } from '../../src/sim/run/simulator.js';
import { World } from '../../src/sim/run/world.js';
import { newerLevel } from '../../src/sim/world/machine/software.js';
import type { ServerFrame } from '../../src/wire/clients/answers.js';
import { planWith } from './regressions.js';

describe('whoever uses the session of another one', () => {
  const error = (code: string): ServerFrame => {
    return { kind: 'error', requestId: 1, code, message: '', outcome: 'none' };
  };
  const foundIn = (answer: ServerFrame): string[] => {
    const violations = new Violations(() => 0);
    checkThief('c1', answer, violations);
    return violations.list.map(({ id, where, message }) => `${id} ${where}: ${message}`);
  };

  it('may be refused', () => {
    expect(['DENIED', 'NOT_LEADER', 'SESSION_EXPIRED'].flatMap((code) => foundIn(error(code)))).toEqual([]);
  });

  it('may neither get its outcomes nor hear how far it is', () => {
    const written = { kind: 'written', requestId: 1, revision: 1, count: 0, current: undefined } as const;
    expect(foundIn({ ...written, code: 'OK' })).toEqual([expect.stringMatching(/^stranger c1: .* written$/)]);
    expect(foundIn(error('STALE'))).toEqual([expect.stringMatching(/^stranger c1: .* STALE$/)]);
  });
});

describe('a cluster whose clients are robbed all the time', () => {
  const operations = Array.from({ length: 100 }, (_, i): PlannedOperation => {
    const operation = { client: i % 2, kind: 'put', key: 'key', condition: 'any', valueBytes: 20 } as const;
    return { ...operation, atMs: 1_500 + 60 * i };
  });
  const thefts = Array.from({ length: 100 }, (_, i): Fault => {
    return { kind: 'theft', atMs: 1_500 + 60 * i, client: i % 2 };
  });
  const robbed = (users: readonly Pick<Plan['clients'][number], 'user'>[]): Plan => {
    const clients = users.map((user, i) => ({
      name: `c${i + 1}`,
      concurrency: 4,
      timeoutMs: 5_000,
      ...user,
    }));
    return { ...planWith(1, thefts), clients, operations };
  };

  it('does not mind, and denies the thief what is not his', () => {
    const { violations, coverage } = runSimulation(robbed([{ user: 'ada' }, { user: 'bob' }]));
    expect(violations).toEqual([]);
    expect(coverage['session denied to another']).toBeGreaterThan(50);
  });

  it('has nothing to deny where they have no names', () => {
    const { violations, coverage } = runSimulation(robbed([{}, {}]));
    expect(violations).toEqual([]);
    expect(coverage['session denied to another']).toBeUndefined();
  });
});

describe('a leader of a cluster that may know no names', () => {
  const operation = { kind: 'put', key: 'k', value: new Uint8Array() };
  const ada = { principal: { name: 'kvorum://sim/user/ada' } };

  /** What a new leader says before and after it has applied all that was committed before it. */
  const answersOf = (formatLevelMax: number, caller: object, session: object = {}): unknown[] => {
    const plan = planWith(5, []);
    const machines = plan.machines.map((machine) => ({ ...machine, formatLevelMax }));
    const world = new World({ ...plan, machines }, 'words');
    const leader = () => world.machines.find(({ node }) => node?.raft?.role === 'leader')?.node;
    const isNewest = () => leader()?.raft?.currentTerm === leader()?.stateMachine?.appliedTerm;
    const ask = (): unknown => {
      const { services } = leader() as unknown as {
        services: {
          api: { refuseWrite(command: object, caller: object): { readonly code: string } | undefined };
        };
      };
      return services.api.refuseWrite({ session, operation }, caller)?.code;
    };
    while (leader() === undefined) world.step(Infinity);
    expect(isNewest()).toBe(false);
    const before = ask();
    while (!isNewest()) world.step(Infinity);
    return [before, ask()];
  };

  it('takes writes in a name only once it knows that, and all others at once', () => {
    // In a world where versions meet, the newer one brings the names.
    expect(answersOf(newerLevel - 1, ada)).toEqual(['UNAVAILABLE', undefined]);
    expect(answersOf(newerLevel - 1, { principal: anonymous })).toEqual([undefined, undefined]);
    expect(answersOf(newerLevel, ada)).toEqual([undefined, undefined]);
  });

  it('has a write by slot sent again as long as it has not applied the raise', () => {
    const caller = { principal: anonymous };
    expect(answersOf(newerLevel - 1, caller, { slot: 0 })).toEqual(['UNAVAILABLE', 'UNAVAILABLE']);
    expect(answersOf(newerLevel, caller, { slot: 0 })).toEqual([undefined, undefined]);
  });
});
