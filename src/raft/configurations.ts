// The configurations of the log, as a member knows them. The newest one in the log is in effect from the
// moment it is appended, committed or not ("a server always uses the latest configuration in its log",
// dissertation §4.1); when its entry is removed, the one before it is in effect again. What comes before the
// newest committed one is of no account any more. Holds no rule about changes: see membership.ts.

import { assert } from '../base/assert.js';
import { isVoter } from './quorum.js';
import type { Configuration, LogIndex, NodeId } from './types.js';

/** A configuration and the entry that it came with. */
export interface ConfigurationAt {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

export class Configurations {
  /** Ascending; only the first one may be committed, and it is known to be. Never empty. */
  private readonly known: ConfigurationAt[];

  /** `committed`: the newest one at or below the commit index, or from before the log begins. */
  constructor(committed: ConfigurationAt) {
    this.known = [committed];
  }

  /** The one in effect. */
  get latest(): Configuration {
    return this.last.configuration;
  }

  /** Of the entry that it came with. */
  get latestIndex(): LogIndex {
    return this.last.index;
  }

  append(index: LogIndex, configuration: Configuration): void {
    assert(index > this.latestIndex, () => `configuration ${index} comes after that of ${this.latestIndex}`);
    this.known.push({ index, configuration });
  }

  /** The entries from `firstIndex` on are removed. */
  truncateSuffix(firstIndex: LogIndex): void {
    while (this.known.length > 1 && this.latestIndex >= firstIndex) this.known.pop();
  }

  /** Everything through `index` is committed. */
  commitThrough(index: LogIndex): void {
    while (this.known.length > 1 && (this.known[1] as ConfigurationAt).index <= index) this.known.shift();
  }

  /**
   * Whether the node votes in the newest committed configuration or in one that came after it. Who is outside
   * the one in effect may be needed to bring that about, or to replace it, as long as it is not committed
   * (§4.2.2).
   */
  mayVoteYet(node: NodeId): boolean {
    return this.known.some(({ configuration }) => isVoter(configuration, node));
  }

  private get last(): ConfigurationAt {
    return this.known[this.known.length - 1] as ConfigurationAt;
  }
}
