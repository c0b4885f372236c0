// Runs the two phases of a revert as the command does, with the plan in memory.

import { expect } from 'vitest';
import type { KvorumClient } from '../../src/client/index.js';
import { applyPlan, type RevertWrites } from '../../src/revert/apply.js';
import type { Outcome, Period, PlannedKey, RevertRules } from '../../src/revert/decision.js';
import { spansOfPrefixes } from '../../src/revert/plan.js';
import { prepareRevert, Tally } from '../../src/revert/revert.js';
import { RevertStore } from '../../src/revert/store.js';
import type { TestCluster } from '../../src/testing/index.js';
import { wallStartMs } from '../../src/sim/world/scheduler.js';

/** The time on the nodes' wall clocks. */
export const wallTimeOf = (cluster: TestCluster): number => Math.floor(wallStartMs + cluster.now);

export const revisionOf = async (kv: KvorumClient): Promise<number> => (await kv.getWithRevision('any')).revision;

export async function contents(kv: KvorumClient, prefix = 'a/'): Promise<Record<string, string>> {
  return Object.fromEntries((await kv.range({ prefix }).all()).map((entry) => [entry.keyText, entry.text()]));
}

export async function during(kv: KvorumClient, mistake: () => Promise<unknown>): Promise<Period> {
  const from = await revisionOf(kv);
  await mistake();
  return { from, to: await revisionOf(kv) };
}

export async function plan(kv: KvorumClient, period: Period, prefixes = ['a/'], rules: Omit<RevertRules, 'to'> = {}) {
  const store = new RevertStore(kv);
  const keys: PlannedKey[] = [];
  const storage = { append: async (some: readonly PlannedKey[]) => void keys.push(...some), read: () => keys };
  const spans = spansOfPrefixes(prefixes);
  const planRevision = await store.currentRevision(spans[0]?.start ?? '');
  const tally = new Tally();
  const kit = await prepareRevert(store, { ...rules, spans, period, planRevision, storage, tally });
  const unverified = new Set<string>();
  let writes: RevertWrites | undefined;
  const apply = async (afterKey?: () => Promise<void>): Promise<Record<string, Outcome>> => {
    const outcomes: Record<string, Outcome> = {};
    writes = await applyPlan(store, storage, {
      ...rules,
      to: period.to,
      planRevision,
      onDecided: ({ planned, outcome }, mayHideDelete) => {
        if (planned.key in outcomes) expect.unreachable(`${planned.key} was decided twice`);
        outcomes[planned.key] = outcome;
        if (mayHideDelete) unverified.add(planned.key);
        return afterKey?.();
      },
    });
    return outcomes;
  };
  return { kit, tally, apply, unverified, writes: () => writes ?? expect.unreachable('the revert has not ended') };
}

export const revert = async (...given: Parameters<typeof plan>) => (await plan(...given)).apply();
