// Regression tests for membership bugs found by simulated churn, and tests of the membership checker.

import { describe, expect, it } from 'vitest';
import { testCluster } from '../../src/testing/index.js';
import { planOf } from '../../src/sim/plan/generate.js';
import type { Fault, MemberRequest } from '../../src/sim/plan/faults.js';
import type { Knobs, MachinePlan, Plan, PlannedOperation } from '../../src/sim/plan/plan.js';
import { runSimulation, type SimulationResult } from '../../src/sim/run/simulator.js';
import { World } from '../../src/sim/run/world.js';
import { encodeMembers, type MemberRole } from '../../src/wire/commands/members.js';
import { errorOf } from '../errors.js';
import { CheckerFixture, type Fake } from './checkers-fixture.js';
import { planWith } from './regressions.js';

/** Without a core, the current members must converge. */
function withoutCore(plan: Plan): Plan {
  const { core, ...rest } = plan;
  return rest;
}

/** The first `founders` of n1 to n3 form a cluster, and s1, s2, s3 are there to join. */
function run(
  founders: number,
  faults: readonly Fault[],
  { knobs, ...others }: Omit<Partial<Plan>, 'knobs'> & { readonly knobs?: Partial<Knobs> } = {},
): SimulationResult {
  const plan = withoutCore(planWith(1, faults));
  const [first] = plan.machines;
  const spares = ['s1', 's2', 's3'].map((name) => ({ ...(first as MachinePlan), name }));
  const machines = plan.machines.slice(0, founders);
  return runSimulation({ ...plan, machines, spares, ...others, knobs: { ...plan.knobs, ...knobs } });
}

const join = (atMs: number, node: number, name: string, replaces?: number): Fault => {
  return { kind: 'join', atMs, node, name, ...(replaces === undefined ? {} : { replaces }) };
};

const change = (atMs: number, what: MemberRequest['change'], node: number): Fault => {
  return { kind: 'changeMember', atMs, node, change: what };
};

describe('a node that joins', () => {
  it("with a member's name replaces that member, whichever node leads", () => {
    const faults = [join(2_000, 3, 'n1', 0), join(3_500, 4, 'n2', 1), join(5_000, 5, 'n3', 2)];
    const { violations, coverage } = run(3, faults);
    expect(violations).toEqual([]);
    expect(coverage).toMatchObject({ 'node joined': 3, 'removed while it led': 2 });
  });

  it("with a member's name is authenticated by its certificate", () => {
    const { violations, coverage } = run(3, [join(2_000, 3, 'n1', 0)], { knobs: { certificates: true } });
    expect(violations).toEqual([]);
    expect(coverage).toMatchObject({ 'node joined': 1 });
  });

  // An address does not identify a member (jgroups-raft#24).
  it("finds a new member at a founding member's address", () => {
    const { violations, coverage } = run(1, [
      join(2_000, 1, 's1'),
      change(2_600, 'promote', 1),
      change(3_200, 'remove', 0),
      join(3_800, 0, 'm1'),
      // The leader may be backing off from dialing this address, at which n1 has stopped.
      change(4_800, 'promote', 0),
      change(5_200, 'remove', 1),
      join(5_600, 2, 's2'),
      change(5_900, 'promote', 2),
    ]);
    expect(violations).toEqual([]);
    expect(coverage).toMatchObject({ 'node joined': 3, 'removed while it led': 2 });
  });
});

it('a member under repair does not wait for a peer that is removed meanwhile', () => {
  const { machines } = planOf(2, { nodes: 5 });
  const faults: readonly Fault[] = [
    { kind: 'loss', atMs: 2_500, node: 4 },
    { kind: 'damage', atMs: 3_000, node: 1, downMs: 300, damage: 'bitFlip', position: 0.3 },
    { kind: 'changeMember', atMs: 5_000, node: 4, change: 'remove' },
  ];
  const plan = withoutCore(planWith(2, faults));
  const { violations, coverage } = runSimulation({ ...plan, machines, spares: [] });
  expect(violations).toEqual([]);
  expect(coverage).toMatchObject({ 'member votes again': 1 });
});

// A member keeps its identity at a new address (jgroups-raft#24).
it('a lagging node finds a leader that has moved twice meanwhile', () => {
  const moves = [2_155, 2_195].map((atMs) => change(atMs, 'move', 0));
  const operations = Array.from({ length: 12 }, (_, i): PlannedOperation => {
    return { atMs: 900 + 60 * i, client: 0, kind: 'put', key: 'key', condition: 'any', valueBytes: 50 };
  });
  const { violations, coverage } = run(1, [join(2_000, 1, 's1'), ...moves], {
    // It gets a snapshot first, and then one entry after the other.
    knobs: { snapshotLogEntriesMax: 10, inFlightMessagesMax: 1, appendEntriesMax: 1 },
    clients: [{ name: 'c1', concurrency: 4, timeoutMs: 5_000 }],
    operations,
    conditions: { latencyUsMin: 1_000, latencyUsMean: 5_000, loss: 0, duplication: 0, reordering: 0 },
    store: { readUsMean: 20, batchUsMin: 100, batchUsMean: 50_000 },
    healMs: 30_000,
  });
  expect(violations).toEqual([]);
  expect(coverage).toMatchObject({ 'node joined': 1 });
});

it('a token admits only one node', () => {
  const second = { ...join(2_300, 4, 's2'), sharesToken: true } as Fault;
  const { violations, coverage } = run(3, [join(2_000, 3, 's1'), second]);
  expect(violations).toEqual([]);
  expect(coverage).toMatchObject({ 'node joined': 1, 'join refused': 1 });
});

it('a new leader refuses a change that needs a member which died before it was elected', async () => {
  await using c = await testCluster();
  const dead = c.leader;
  c.crash(dead);
  await c.waitFor(() => c.leader);
  const follower = c.nodes.find((node) => node !== dead && node !== c.leader);
  expect(await errorOf(c.remove(follower))).toMatchObject({ code: 'CONFLICT' });
  await c.client().put('a', '1');
});

describe('the membership checker', () => {
  const members = (roles: Readonly<Record<string, MemberRole>>, instance = '0', usedBy = 'a'): Uint8Array => {
    const ids = Object.entries(roles);
    return encodeMembers({
      members: ids.map(([nodeId, role]) => {
        const where = { address: `${nodeId}:1`, isMoved: true, replaces: undefined };
        return { nodeId, instanceId: instance.repeat(32), role, ...where };
      }),
      usedTokens: [{ tokenId: '0'.repeat(16), nodeId: usedBy, expiresMs: 1 }],
      removedIds: [],
    });
  };
  const first = members({ a: 'voter', b: 'voter' });
  /** Node `a` commits the configuration entries 2 and 3. */
  const found = (second: Uint8Array, more: Partial<Fake> = {}): string[] => {
    const fake = { term: 2, terms: [1, 2, 2], committed: 3, configurations: { 2: first, 3: second } };
    return new CheckerFixture().see('a', { ...fake, configurationIndex: 3, ...more }).ids;
  };

  it('requires voter changes to use a joint configuration', () => {
    expect(found(members({ a: 'voter', b: 'leaving' }))).toEqual([]);
    expect(found(members({ a: 'voter', b: 'voter', c: 'newcomer' }))).toEqual([]);
    expect(found(members({ a: 'voter' }))).toEqual(['members']);
    expect(found(members({ a: 'voter', b: 'voter', c: 'voter' }))).toEqual(['members']);
  });

  it('requires a node to use the latest configuration in its log', () => {
    expect(found(first, { configurationIndex: 2 })).toEqual(['members']);
    expect(found(first, { configurationIndex: 4 })).toEqual(['members']);
  });

  it('requires a leader to commit an entry of its own term first', () => {
    const leader = { role: 'leader', term: 2, terms: [1, 2, 2], configurations: { 3: first } };
    const seen = (committed: number): string[] =>
      new CheckerFixture().see('b', { term: 2 }).see('a', { ...leader, committed, configurationIndex: 3 }).ids;
    expect(seen(2)).not.toContain('members');
    expect(seen(1)).toContain('members');
  });

  it('requires an id to belong to one directory, and a token to admit one node', () => {
    expect(found(members({ a: 'voter', b: 'voter' }, '1'))).toEqual(['identity', 'identity']);
    expect(found(members({ a: 'voter', b: 'voter' }, '0', 'b'))).toEqual(['identity']);
  });

  it('requires all nodes to agree on the members at each index', () => {
    const applied = { applied: 3, members: { index: 3, payload: first } };
    expect(found(first, applied)).toEqual([]);
    expect(found(first, { ...applied, members: { index: 2, payload: first } })).toEqual(['members']);
  });
});

const stop = (atMs: number, node: number, downMs: number): Fault => {
  const fates = { unsynced: 'all', entries: 'all', machine: 'kill' } as const;
  return { kind: 'crash', atMs, node, downMs, afterEffects: 0, ...fates };
};

it('the simulator destroys no node that a majority needs, when only a node with an old configuration runs', () => {
  const lose = (atMs: number, node: number): Fault => ({ kind: 'loss', atMs, node });
  // While n1 is down, s1 replaces n3 and is lost. Then n1 runs alone, and still counts on n3.
  const replacement = [stop(1_500, 0, 4_000), join(2_500, 3, 's1', 2), lose(4_500, 3)];
  const outage = [stop(5_000, 1, 2_000), stop(5_000, 2, 2_000)];
  const { violations, coverage } = run(3, [...replacement, ...outage, lose(6_500, 0)]);
  expect(violations).toEqual([]);
  expect(coverage).toMatchObject({ 'node joined': 1, 'fault: loss': 2 });
});

it('a wiped machine forgets the configuration of its previous node', () => {
  const { machines, scheduler } = new World(planWith(1, []), 'words', undefined);
  const [machine] = machines;
  while (scheduler.nowUs < 2_000_000) scheduler.step(2_000_000);
  machine?.destroy();
  expect(machine?.lastMembership?.configuration.voters).toHaveLength(3);
  machine?.resetAsInitialMember({ members: [] });
  expect(machine?.lastMembership).toBeUndefined();
});

describe('the simulator leaves no corrupt node among two voters', () => {
  const corrupt = (atMs: number, downMs: number): Fault => {
    return { kind: 'damage', atMs, node: 2, downMs, damage: 'bitFlip', position: 0.3 };
  };

  it('when only a node that missed its own removal is running', () => {
    const removal = [stop(2_000, 0, 3_200), change(3_500, 'remove', 0)];
    const faults = [...removal, stop(5_000, 1, 2_000), stop(5_000, 2, 2_000), corrupt(6_000, 1_000)];
    const { violations, coverage } = run(3, faults);
    expect(violations).toEqual([]);
    expect(coverage['stopped as removed']).toBeGreaterThan(0);
  });

  it('when a removal is due while no node is running', () => {
    const outage = [corrupt(2_000, 1_000), stop(2_500, 0, 500), stop(2_500, 1, 500)];
    const { violations, coverage } = run(3, [...outage, change(2_800, 'remove', 0)]);
    expect(violations).toEqual([]);
    // The removal is never requested, so the leader does not have to reject it.
    expect(coverage['member change refused'] ?? 0).toBe(0);
    expect(coverage).toMatchObject({ 'member rebuilt': 1, 'member votes again': 1 });
  });
});
