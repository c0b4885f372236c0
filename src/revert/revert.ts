// The two phases of a revert, without their output. `prepareRevert` only reads, and `applyPlan` only needs its plan.

import { fromByteString, type ByteString } from '../base/bytes.js';
import { indexedPrefixesMethod, type IndexedPrefixes } from '../client/history/indexed-prefixes.js';
import type { KitResource } from '../kit/overview/discovery.js';
import { KeyOwners } from '../kit/overview/key-owner.js';
import type { KeySpan, Revision } from '../kv/commands.js';
import type { Decision, Outcome, Period, PlannedKey, RevertRules } from './decision.js';
import type { PlanStorage } from './plan-file.js';
import { findDifferences } from './plan.js';
import type { RevertStore } from './store.js';

const examplesMax = 5;
const kitResourcesMax = 20;

/** An outcome, or `expired` for a `changedLater` key that may have expired. */
export type Group = Outcome | 'expired';

export function groupOf({ outcome, mayHaveExpired }: Decision): Group {
  return outcome === 'changedLater' && mayHaveExpired === true ? 'expired' : outcome;
}

/** Sums up the decisions of a plan or of a revert, and keeps the first few keys of each group. */
export class Tally {
  readonly counts: Record<Outcome, number> = { ...zeroCounts };
  readonly examples = new Map<Group, ByteString[]>();
  /** The `changedLater` keys that may have expired. */
  expired = 0;
  /** The keys that something else has already reverted. */
  revertedEarlier = 0;
  /** The collections with a built index in which a plan restores records. */
  readonly indexedPrefixes: IndexedPrefixes = new Map();
  total = 0;

  add(decision: Decision): void {
    const { outcome, planned } = decision;
    this.total++;
    this.counts[outcome]++;
    if (groupOf(decision) === 'expired') this.expired++;
    const examples = this.examples.get(groupOf(decision)) ?? [];
    if (examples.length < examplesMax) this.examples.set(groupOf(decision), [...examples, planned.key]);
  }

  get hasWrites(): boolean {
    return this.counts.restore + this.counts.delete > 0;
  }

  /** The keys that do not get their old state. */
  get keptCount(): number {
    return this.total - this.counts.restore - this.counts.delete - this.counts.done;
  }

  countOf(group: Group): number {
    if (group === 'expired') return this.expired;
    return this.counts[group] - (group === 'changedLater' ? this.expired : 0);
  }
}

const zeroCounts = { restore: 0, delete: 0, done: 0, changedLater: 0, leased: 0, notRestored: 0, ttlEnded: 0 };

export interface PrepareOptions extends Omit<RevertRules, 'to'> {
  readonly spans: readonly KeySpan[];
  readonly period: Period;
  /** A revision at or after the end of the period, at which the keys' current states are read. */
  readonly planRevision: Revision;
  /** Absent if the plan is only shown. */
  readonly storage?: PlanStorage<PlannedKey> | undefined;
  readonly tally: Tally;
}

/** Returns the first logs, queues and services that the period has changed. */
export async function prepareRevert(store: RevertStore, options: PrepareOptions): Promise<KitResource[]> {
  const { spans, period, planRevision, storage, tally } = options;
  const owners = new KeyOwners(store.client, [period.from, period.to, planRevision]);
  const resourceByPrefix = new Map<string, KitResource>();
  for await (const found of findDifferences(store, spans, period, planRevision)) {
    for (const one of found) if (one === 'changedBack') tally.revertedEarlier++;
    const differences = found.filter((one) => one !== 'changedBack');
    const keys = differences.map(({ planned }) => planned);
    const decisions = await store.decideAll(keys, { ...options, to: period.to });
    const restored = decisions.filter(({ outcome }) => outcome === 'restore').map(({ planned }) => planned.key);
    for (const indexed of await store.client[indexedPrefixesMethod](restored, { signal: store.signal }))
      tally.indexedPrefixes.set(...indexed);
    for (const decision of decisions) {
      tally.add(decision);
      if (decision.outcome === 'done' && decision.planned.state.revision > period.to) tally.revertedEarlier++;
    }
    await storage?.append(keys);
    const entries = differences
      .flatMap(({ records }) => records)
      .map(({ key, value, leaseId }) => ({ keyText: Buffer.from(fromByteString(key)).toString(), value, leaseId }));
    for (const owner of await Promise.all(entries.map((entry) => owners.find(entry))))
      if (owner !== undefined && resourceByPrefix.size < kitResourcesMax) resourceByPrefix.set(owner.prefix, owner);
  }
  return [...resourceByPrefix.values()];
}
