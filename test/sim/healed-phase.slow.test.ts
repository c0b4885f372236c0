// Tests the healed phase: permanent faults outside the core must not block it, and a core that cannot work is
// reported.

import { describe, expect, it } from 'vitest';
import type { PermanentFault, HealedQuorumPlan, Fault } from '../../src/sim/plan/faults.js';
import { planOf } from '../../src/sim/plan/generate.js';
import { leaderPlaceholder } from '../../src/sim/plan/faults.js';
import type { Plan } from '../../src/sim/plan/plan.js';
import { runSimulation } from '../../src/sim/run/simulator.js';

function planFor(nodes: number, core: HealedQuorumPlan, faults: readonly Fault[] = [], seed = 1): Plan {
  const plan = planOf(seed, { nodes, safetyMs: 4_000, families: [] });
  return { ...plan, core, faults };
}

const coreWithout = (nodes: number, states: Readonly<Record<number, PermanentFault>>): HealedQuorumPlan => ({
  nodes: Array.from({ length: nodes }, (_, i) => i).filter((node) => states[node] === undefined),
  others: Object.entries(states).map(([node, state]) => ({ node: Number(node), state })),
});

describe('a core', () => {
  it('converges with an outside node in any state, even one that led or was ahead', () => {
    for (const state of ['dead', 'cut', 'deaf', 'mute', 'flapping', 'sick', 'stuck'] as const) {
      for (const node of [0, 1, 2]) {
        // The leader is isolated for a while beforehand.
        const ways = [
          [leaderPlaceholder.name, 'n1'],
          [leaderPlaceholder.name, 'n2'],
          [leaderPlaceholder.name, 'n3'],
        ] as const;
        const cut: Fault = { kind: 'cut', atMs: 2_000, untilMs: 3_900, ways };
        const plan = planFor(3, coreWithout(3, { [node]: state }), [cut], 10 + node);
        expect(runSimulation(plan).violations, `n${node + 1} ${state}`).toEqual([]);
      }
    }
  });

  it('gets more time while a leader with a permanently slow disk works off a backlog (seed 9910101)', () => {
    const plan = { ...planOf(9_910_101), healMs: 3_000 };
    const { violations, virtualMs } = runSimulation(plan);
    expect(violations).toEqual([]);
    expect(virtualMs).toBeGreaterThan(plan.safetyMs + plan.healMs);
  });

  it('converges although its flapping leader keeps a quorum (seed 9920095)', () => {
    const plan = planOf(9_920_095);
    const { violations, virtualMs } = runSimulation(plan);
    expect(violations).toEqual([]);
    expect(virtualMs).toBeGreaterThan(plan.safetyMs + plan.healMs / 2);
  });

  it('replaces a leader whose disk hangs while both followers lack its entries (seed 81650271)', () => {
    const { violations, trace } = runSimulation(planOf(81_650_271));
    expect(violations).toEqual([]);
    expect(JSON.stringify(trace)).toContain('n3 stays stuck permanently');
  });

  it('of three converges while two outside nodes can send but not receive', () => {
    const plan = planFor(5, coreWithout(5, { 1: 'deaf', 3: 'flapping' }));
    const { violations, coverage } = runSimulation(plan);
    expect(violations).toEqual([]);
    expect(coverage).toMatchObject({ 'core without a node': 1, 'node heard and deaf for ever': 1 });
  });

  it('sees a wiped node stop, even if it was paused until healing', () => {
    const faults: Fault[] = [
      { kind: 'damage', atMs: 2_000, node: 0, downMs: 500, damage: 'wipe', position: 0 },
      { kind: 'pause', atMs: 2_501, node: 0, forMs: 1_499, resume: 'timersFirst' },
    ];
    expect(runSimulation(planFor(3, coreWithout(3, { 0: 'sick' }), faults)).violations).toEqual([]);
  });

  it('converges when a client gets the lock at the moment of healing', () => {
    // The lease is granted and the lock requested before healing, and the response arrives after it.
    const holder = { client: 0, atMs: 3_988, ttlMs: 2_000, holdsMs: 100, endsBy: 'revoking' } as const;
    const plan = { ...planFor(3, coreWithout(3, {})), operations: [], leaseholders: [holder] };
    const { violations, coverage } = runSimulation(plan);
    expect(violations).toEqual([]);
    expect(coverage).toMatchObject({ 'lock taken': 1 });
  });

  it('without a majority is reported as unavailable in time', () => {
    const plan = planFor(5, coreWithout(5, { 0: 'dead', 1: 'cut', 2: 'mute' }), [], 2);
    const { violations, virtualMs } = runSimulation(plan);
    expect(violations[0]).toMatchObject({ id: 'availability' });
    expect(violations[0]?.message).toMatch(/^0 of \d clients could read and write \d+ ms after healing/);
    expect(virtualMs).toBeLessThan(4_000 + 20 * 600 + 4_200);
  });

  it('whose members differ at the end is reported', () => {
    // Node 3 is listed in the core, but its disk never completes a write.
    const plan = planFor(3, { nodes: [0, 1, 2], others: [{ node: 2, state: 'stuck' }] });
    const { violations } = runSimulation(plan);
    expect(violations.map(({ id }) => id)).toEqual(['convergence']);
    expect(violations[0]?.message).toMatch(/: n3 has /);
  });
});

it('a hand-over for a store that is slow without any fault is no unnecessary election', () => {
  const plan = planOf(790_386);
  // The key index would spare the leader its slow reads.
  const { violations, trace } = runSimulation({ ...plan, seed: 5, knobs: { ...plan.knobs, cacheBytesMax: 1 } });
  expect(violations).toEqual([]);
  expect(JSON.stringify(trace)).toContain('handsOverForStore');
});
