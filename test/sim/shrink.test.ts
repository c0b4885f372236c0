// Tests the shrinker: it removes what is not needed, and leaves a valid plan that violates the same
// invariant.

import { describe, expect, it } from 'vitest';
import type { InvariantId, Violation } from '../../src/sim/checkers/violations.js';
import { checkReferences } from '../../src/sim/plan/file-references.js';
import { readPlan, writePlan } from '../../src/sim/plan/file.js';
import { planOf } from '../../src/sim/plan/generate.js';
import type { Plan } from '../../src/sim/plan/plan.js';
import { type ShrinkProgress, shrinkPlan, planSize } from '../../src/sim/run/shrink.js';
import { truncatePlan, withoutClient, withoutMachine } from '../../src/sim/plan/shrink-steps.js';

const plan = planOf(2, { safetyMs: 20_000, nodes: 5, families: ['kill', 'partition', 'pause', 'storm'] });

function violation(id: InvariantId, timeMs = plan.safetyMs): Violation {
  return { id, timeUs: timeMs * 1000, where: 'n1', message: 'made up' };
}

/** Fails as long as the plan has a kill, two writes of the first client and three machines. */
function failsWithRequiredParts({ faults, operations, machines }: Plan): Violation | undefined {
  const kills = faults.filter(({ kind }) => kind === 'crash').length;
  const writes = operations.filter(({ client, kind }) => client === 0 && kind === 'put').length;
  return kills >= 1 && writes >= 2 && machines.length >= 3 ? violation('logMatching') : undefined;
}

describe('shrinking', () => {
  it('leaves what the failure needs, and nothing else', () => {
    const { plan: small, violation: found } = shrinkPlan(plan, { check: failsWithRequiredParts });
    expect(found.id).toBe('logMatching');
    expect(failsWithRequiredParts(small)).toBeDefined();
    expect(planSize(small)).toBe(3);
    expect(small.machines).toHaveLength(3);
    expect(small.clients).toHaveLength(1);
    expect(small.safetyMs).toBeLessThan(plan.safetyMs);
    expect(small.conditions).toMatchObject({ loss: 0, duplication: 0, reordering: 0 });
    expect(readPlan(writePlan(small))).toEqual(small);
  });

  it('runs only valid plans', () => {
    shrinkPlan(plan, {
      check: (candidate) => {
        checkReferences(candidate);
        return failsWithRequiredParts(candidate);
      },
    });
  });

  it('keeps only the relevant step of a transaction', () => {
    const steps = ['a', 'b', 'c'].map((key) => ({ op: 'append', key }) as const);
    const transaction = { atMs: 1, client: 0, kind: 'transaction', key: 'a', condition: 'any' } as const;
    const operations = [{ ...transaction, valueBytes: 16, steps, readsFirst: true }];
    const check = (candidate: Plan): Violation | undefined => {
      checkReferences(candidate);
      const isThere = candidate.operations[0]?.steps?.some(({ key }) => key === 'b') === true;
      return isThere ? violation('strictSerializability') : undefined;
    };
    const { plan: small } = shrinkPlan({ ...plan, operations }, { check });
    expect(small.operations).toMatchObject([{ key: 'b', steps: [{ key: 'b' }], readsFirst: false }]);
  });

  it('does not accept a violation of a different invariant', () => {
    const check = (candidate: Plan): Violation | undefined => {
      if (failsWithRequiredParts(candidate) !== undefined) return violation('logMatching');
      return candidate.faults.length > 0 ? violation('electionSafety') : undefined;
    };
    const { plan: small, violation: found } = shrinkPlan(plan, { check });
    expect(found.id).toBe('logMatching');
    expect(failsWithRequiredParts(small)).toBeDefined();
  });

  it('cuts the run right after a violation that was seen on the way', () => {
    const check = ({ safetyMs }: Plan): Violation | undefined =>
      safetyMs > 7_000 ? violation('logMatching', 7_000) : undefined;
    const { plan: small, runs } = shrinkPlan(plan, { check });
    expect(small.safetyMs).toBe(7_001);
    expect(planSize(small)).toBe(0);
    expect(runs).toBeLessThan(200);
  });

  it('tries other seeds when a removal shifts the timing', () => {
    // Fails for two seeds in three, whatever the plan contains.
    const check = ({ seed }: Plan): Violation | undefined =>
      seed === plan.seed || seed % 3 !== 0 ? violation('logMatching') : undefined;
    expect(planSize(shrinkPlan(plan, { check }).plan)).toBe(0);
  });

  it('stops on request, with the best plan so far', () => {
    let runs = 0;
    const seen: ShrinkProgress[] = [];
    const result = shrinkPlan(plan, {
      check: (candidate) => {
        runs++;
        return failsWithRequiredParts(candidate);
      },
      runsMax: 20,
      onProgress: (progress) => seen.push(progress),
    });
    expect(result.runs).toBe(20);
    expect(runs).toBe(20);
    expect(failsWithRequiredParts(result.plan)).toBeDefined();
    expect(seen.at(-1)?.runs).toBe(20);
    expect(shrinkPlan(plan, { check: failsWithRequiredParts, isOver: () => true }).plan).toEqual(plan);
  });

  it('rejects a plan that passes', () => {
    expect(() => shrinkPlan(plan, { check: () => undefined })).toThrow(/violates no invariant/);
  });
});

describe('shrinking a steadiness violation', () => {
  const steadyPlan = planOf(2, { shape: 'widowed' });

  it('keeps the workload, machines and settings that the limits assume', () => {
    const check = ({ faults }: Plan): Violation | undefined =>
      faults.some(({ kind }) => kind === 'stuckDisk') ? violation('steadiness', steadyPlan.safetyMs) : undefined;
    const { plan: small } = shrinkPlan(steadyPlan, { check });
    expect(small.faults).toMatchObject([{ kind: 'stuckDisk' }]);
    expect(small.safetyMs).toBeLessThan(steadyPlan.safetyMs);
    expect(small).toEqual({ ...truncatePlan(steadyPlan, small.safetyMs), faults: small.faults });
  });

  it('shrinks such a plan fully if it violates another invariant', () => {
    expect(planSize(shrinkPlan(steadyPlan, { check: failsWithRequiredParts }).plan)).toBe(3);
  });
});

describe('the steps', () => {
  it('keep indexes and names consistent', () => {
    for (let seed = 1; seed <= 60; seed++) {
      const drawn = planOf(seed);
      for (const client of drawn.clients.keys()) checkReferences(withoutClient(drawn, client));
      for (const node of drawn.machines.keys()) {
        const smaller = withoutMachine(drawn, node);
        if (smaller !== undefined) checkReferences(smaller);
      }
      checkReferences(truncatePlan(drawn, drawn.safetyMs / 3));
    }
  });

  it('never leave a cluster without machines, or a core that is a minority', () => {
    expect(withoutMachine({ ...plan, machines: plan.machines.slice(0, 1) }, 0)).toBeUndefined();
    const others = [3, 4].map((node) => ({ node, state: 'dead' as const }));
    const withCore = { ...plan, core: { nodes: [0, 1, 2], others } };
    expect(withoutMachine(withCore, 0)).toBeUndefined();
    expect(withoutMachine(withCore, 3)?.core).toEqual({
      nodes: [0, 1, 2],
      others: [{ node: 3, state: 'dead' }],
    });
  });
});
