// Simulated members with a corrupt log or store, or that fall behind the retained log. They recover
// automatically, lose nothing and break no promise, as the simulator's checkers verify.

import { describe, expect, it } from 'vitest';
import type { CorruptionKind } from '../../../src/sim/plan/faults.js';
import { planOf } from '../../../src/sim/plan/generate.js';
import type { Fault } from '../../../src/sim/plan/faults.js';
import type { Plan } from '../../../src/sim/plan/plan.js';
import { runSimulation } from '../../../src/sim/run/simulator.js';

const shortLog = { snapshotLogEntriesMax: 12, snapshotLogBytesMax: 65_536, snapshotChunkBytes: 4_096 };

/** Three nodes under the load of a seed, with only these faults. */
function planOfThree(seed: number, faults: readonly Fault[]): Plan {
  const plan = planOf(seed, { nodes: 3, safetyMs: 12_000 });
  const core = { nodes: [0, 1, 2], others: [] };
  return { ...plan, core, families: ['by hand'], faults, knobs: { ...plan.knobs, ...shortLog } };
}

function run(plan: Plan): { output: (message: string) => number; marks: Readonly<Record<string, number>> } {
  const { violations, trace, coverage } = runSimulation(plan);
  expect(violations).toEqual([]);
  return { output: (message) => trace.filter((line) => line.includes(message)).length, marks: coverage };
}

const corruption = (kind: CorruptionKind, atMs: number, node: number, position = 0.4): Fault => {
  return { kind: 'damage', atMs, node, downMs: 300, damage: kind, position };
};

describe('a corrupt disk in a cluster', () => {
  it.each([
    ['log', 'bitFlip', 3],
    ['store', 'storeOpen', 4],
  ] as const)('is repaired from the other members: the %s', (what, kind, seed) => {
    const { output } = run(planOfThree(seed, [corruption(kind, 4_000, 1), corruption(kind, 8_000, 1, 0.6)]));
    expect(output(`recovering from corruption: the ${what}`)).toBe(2);
    expect(output('all required members responded')).toBe(2);
    expect(output('repair complete')).toBeGreaterThan(0);
  });

  it('is not repaired while another member is down', () => {
    const away = { machine: 'kill', unsynced: 'all', entries: 'all', afterEffects: 0 } as const;
    const crash: Fault = { kind: 'crash', atMs: 3_900, node: 2, downMs: 4_000, ...away };
    const { output } = run(planOfThree(5, [crash, corruption('storeOpen', 4_000, 1)]));
    expect(output('recovering from corruption')).toBe(1);
    expect(output('all required members responded')).toBe(1);
  });
});

describe('a member that was down', () => {
  it('gets a snapshot when the others no longer have the entries it needs', () => {
    const away = { machine: 'power', unsynced: 'none', entries: 'none', afterEffects: 0 } as const;
    const crashes = [0, 1, 2].map((node): Fault => {
      return { kind: 'crash', atMs: 1_500 + 3_500 * node, node, downMs: 2_500, ...away };
    });
    const { output } = run(planOfThree(6, crashes));
    expect(output('snapshot installed')).toBeGreaterThan(0);
  });
});
