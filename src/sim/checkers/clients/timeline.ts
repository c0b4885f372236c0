// Indexes a store's history so that checkers can query the state at any revision. The data comes from raw
// store records, not from the code that serves clients.

import { appendTo, partitionPoint } from '../../../base/collections.js';

/** One version of one key, or its deletion, in the store's history. */
export interface VersionFact {
  readonly revision: number;
  readonly key: string;
  readonly deleted: boolean;
  readonly value: string;
  readonly createRevision: number;
  readonly version: number;
}

export class Timeline {
  /** By ascending revision. */
  readonly facts: readonly VersionFact[];
  private readonly byKey = new Map<string, VersionFact[]>();
  private readonly byRevision = new Map<number, VersionFact[]>();
  private readonly byValue = new Map<string, VersionFact[]>();
  private readonly keys: string[];

  /** `facts`: the complete history, by ascending revision. */
  constructor(facts: readonly VersionFact[]) {
    this.facts = facts;
    for (const fact of facts) {
      appendTo(this.byKey, fact.key, fact);
      appendTo(this.byRevision, fact.revision, fact);
      if (!fact.deleted) appendTo(this.byValue, fact.value, fact);
    }
    this.keys = [...this.byKey.keys()].sort();
  }

  /** The newest version of a key at a revision; `undefined` when it does not exist then. */
  at(key: string, revision: number): VersionFact | undefined {
    const ofKey = this.byKey.get(key) ?? [];
    const newest = ofKey[partitionPoint(ofKey, (fact) => fact.revision <= revision) - 1];
    return newest?.deleted === false ? newest : undefined;
  }

  /** Up to `limit` keys from `start` on that exist at the revision, ascending. */
  range(start: string, limit: number, revision: number): VersionFact[] {
    const found: VersionFact[] = [];
    for (const key of this.keys) {
      const fact = key >= start ? this.at(key, revision) : undefined;
      if (fact !== undefined && found.length < limit) found.push(fact);
    }
    return found;
  }

  writtenAt(revision: number): readonly VersionFact[] {
    return this.byRevision.get(revision) ?? [];
  }

  withValue(value: string): readonly VersionFact[] {
    return this.byValue.get(value) ?? [];
  }
}
