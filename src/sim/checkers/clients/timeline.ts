// Indexes a store's history so that checkers can query the state at any revision. The data comes from raw
// store records, not from the code that serves clients.

import { appendTo, partitionPoint } from '../../../base/collections.js';

/** One version of one key, or its deletion, in the store's history. */
export interface StoredVersion {
  readonly revision: number;
  readonly key: string;
  readonly deleted: boolean;
  readonly value: string;
  readonly createRevision: number;
  readonly version: number;
}

export class StoreTimeline {
  /** By ascending revision. */
  readonly versions: readonly StoredVersion[];
  private readonly versionsByKey = new Map<string, StoredVersion[]>();
  private readonly versionsByRevision = new Map<number, StoredVersion[]>();
  private readonly versionsByValue = new Map<string, StoredVersion[]>();
  private readonly keys: string[];

  /** `versions`: the complete history, by ascending revision. */
  constructor(versions: readonly StoredVersion[]) {
    this.versions = versions;
    for (const fact of versions) {
      appendTo(this.versionsByKey, fact.key, fact);
      appendTo(this.versionsByRevision, fact.revision, fact);
      if (!fact.deleted) appendTo(this.versionsByValue, fact.value, fact);
    }
    this.keys = [...this.versionsByKey.keys()].sort();
  }

  /** The newest version of a key at a revision; `undefined` when it does not exist then. */
  versionAt(key: string, revision: number): StoredVersion | undefined {
    const ofKey = this.versionsByKey.get(key) ?? [];
    const newest = ofKey[partitionPoint(ofKey, (fact) => fact.revision <= revision) - 1];
    return newest?.deleted === false ? newest : undefined;
  }

  /** Up to `limit` keys from `start` on that exist at the revision, ascending. */
  range(start: string, limit: number, revision: number): StoredVersion[] {
    const found: StoredVersion[] = [];
    for (const key of this.keys) {
      const fact = key >= start ? this.versionAt(key, revision) : undefined;
      if (fact !== undefined && found.length < limit) found.push(fact);
    }
    return found;
  }

  versionsWrittenAt(revision: number): readonly StoredVersion[] {
    return this.versionsByRevision.get(revision) ?? [];
  }

  versionsWithValue(value: string): readonly StoredVersion[] {
    return this.versionsByValue.get(value) ?? [];
  }
}
