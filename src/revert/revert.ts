// The two phases of a revert, without their output. `prepareRevert` only reads, and `applyPlan` only needs its plan.

import { fromByteString, type ByteString } from '../base/bytes.js';
import type { KitResource } from '../kit/overview/discovery.js';
import { KeyOwners } from '../kit/overview/key-owner.js';
import type { KeySpan, Revision } from '../kv/commands.js';
import type { Decision, Outcome, Period } from './decision.js';
import type { PlanStorage } from './plan-file.js';
import { findDifferences } from './plan.js';
import type { RevertStore } from './store.js';

const examplesMax = 5;
const kitResourcesMax = 20;

/** Counts the keys by outcome, and keeps the first few of each. */
export class Tally {
  readonly counts: Record<Outcome, number> = { ...zeroCounts };
  readonly examples = new Map<Outcome, ByteString[]>();
  total = 0;

  add({ outcome, planned }: Decision): void {
    this.total++;
    this.counts[outcome]++;
    if (this.counts[outcome] <= examplesMax)
      this.examples.set(outcome, [...(this.examples.get(outcome) ?? []), planned.key]);
  }
}

const zeroCounts = { restore: 0, delete: 0, done: 0, changedLater: 0, leased: 0, notRestored: 0 };

export interface PrepareOptions {
  readonly spans: readonly KeySpan[];
  readonly period: Period;
  /** A revision at or after the end of the period, at which the keys' current states are read. */
  readonly planRevision: Revision;
  /** Absent if the plan is only shown. */
  readonly storage?: PlanStorage | undefined;
  readonly tally: Tally;
}

/** Returns the first logs, queues and services that the period has changed. */
export async function prepareRevert(store: RevertStore, options: PrepareOptions): Promise<KitResource[]> {
  const { spans, period, planRevision, storage, tally } = options;
  const owners = new KeyOwners(store.client, [period.from, period.to, planRevision]);
  const resourceByPrefix = new Map<string, KitResource>();
  for await (const differences of findDifferences(store, spans, period, planRevision)) {
    const keys = differences.map(({ planned }) => planned);
    for (const decision of await store.decideAll(keys, period.to)) tally.add(decision);
    await storage?.append(keys);
    const entries = differences
      .flatMap(({ records }) => records)
      .map(({ key, value, leaseId }) => ({ keyText: Buffer.from(fromByteString(key)).toString(), value, leaseId }));
    for (const owner of await Promise.all(entries.map((entry) => owners.find(entry))))
      if (owner !== undefined && resourceByPrefix.size < kitResourcesMax) resourceByPrefix.set(owner.prefix, owner);
  }
  return [...resourceByPrefix.values()];
}
