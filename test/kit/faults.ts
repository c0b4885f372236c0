// Seeded faults for the kit's workloads: leader crashes, paused and cut-off clients, lost responses, compaction and
// restores. Everything is healed when `injectFaults` returns.

import { Prng } from '../../src/base/prng.js';
import type { Kvorum } from '../../src/client/index.js';
import type { TestCluster } from '../../src/testing/index.js';

/** The seeds to run: `count` of them, or KVORUM_KIT_SEEDS from KVORUM_KIT_FIRST_SEED on. */
export function kitSeeds(count: number): number[] {
  const first = Number(process.env['KVORUM_KIT_FIRST_SEED'] || 1);
  return Array.from({ length: Number(process.env['KVORUM_KIT_SEEDS'] || count) }, (_, at) => first + at);
}

export interface FaultPlan {
  /** The names of the clients that may be paused or cut off. */
  readonly victims: readonly string[];
  /** The longest fault. It should exceed the victims' TTLs and timeouts. */
  readonly faultMsMax: number;
  /** Called directly after each restore, and so while the victims still believe in the old cluster. */
  readonly onRestore?: () => void;
}

export async function backupOf(kv: Kvorum): Promise<Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of await kv.backup()) chunks.push(chunk);
  return chunks;
}

export async function compactAll(kv: Kvorum): Promise<void> {
  await kv.compact((await kv.put('compaction', '')).revision);
}

/** Injects every kind of fault once, in an order that depends on the cluster's seed. */
export async function injectFaults(cluster: TestCluster, plan: FaultPlan): Promise<void> {
  const random = new Prng(cluster.seed);
  const admin = cluster.client({ name: 'admin', timeoutMs: 60_000 });
  const aWhile = (): Promise<void> => cluster.advance(random.integer(plan.faultMsMax / 2, plan.faultMsMax));
  const victims = (): string[] => {
    const first = random.pick(plan.victims);
    return plan.victims.filter((name) => name === first || random.chance(0.4));
  };
  const faults = [
    async (): Promise<void> => {
      const leader = await cluster.waitFor(() => cluster.leader);
      cluster.crash(leader);
      await aWhile();
      cluster.restart(leader);
    },
    async (): Promise<void> => {
      const paused = victims();
      for (const name of paused) cluster.pause(name);
      await aWhile();
      if (random.chance(0.5)) await compactAll(admin);
      for (const name of paused) cluster.resume(name);
    },
    async (): Promise<void> => {
      cluster.partition(victims(), cluster.nodes);
      await aWhile();
      cluster.heal();
    },
    async (): Promise<void> => {
      for (const name of victims()) for (const node of cluster.nodes) cluster.cut(node, name);
      await aWhile();
      cluster.heal();
    },
    (): Promise<void> => compactAll(admin),
    async (): Promise<void> => {
      const backup = await backupOf(admin);
      await cluster.advance(random.integer(0, plan.faultMsMax / 4));
      await cluster.restore(backup);
      plan.onRestore?.();
    },
  ];
  while (faults.length > 0) {
    await cluster.advance(random.integer(200, plan.faultMsMax / 2));
    await faults.splice(random.integer(0, faults.length - 1), 1)[0]?.();
  }
}
