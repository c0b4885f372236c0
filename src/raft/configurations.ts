// Tracks the configurations in the log. The latest one takes effect as soon as it is appended, committed or
// not ("a server always uses the latest configuration in its log", dissertation §4.1). If its entry is
// truncated, the previous one takes effect again. Configurations older than the latest committed one are
// dropped. The rules for changes are in membership.ts.

import { assert } from '../base/assert.js';
import { isVoter } from './quorum.js';
import type { Configuration, LogIndex, NodeId } from './types.js';

/** A configuration and the index of its entry. */
export interface IndexedConfiguration {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

export class ConfigurationHistory {
  /**
   * The configurations in log order; never empty. The first one is committed, and the others are not known to
   * be committed.
   */
  private readonly history: IndexedConfiguration[];

  /** `committed` is the latest configuration at or below the commit index. It may precede the log's base. */
  constructor(committed: IndexedConfiguration) {
    this.history = [committed];
  }

  /** The configuration in effect. */
  get latest(): Configuration {
    return this.latestEntry.configuration;
  }

  /** The log index of the configuration in effect. */
  get latestIndex(): LogIndex {
    return this.latestEntry.index;
  }

  append(index: LogIndex, configuration: Configuration): void {
    assert(
      index > this.latestIndex,
      () => `the configuration at index ${index} is not newer than the latest one, at index ${this.latestIndex}`,
    );
    this.history.push({ index, configuration });
  }

  /** Drops the configurations at or after `firstIndex`. */
  truncateSuffix(firstIndex: LogIndex): void {
    while (this.history.length > 1 && this.latestIndex >= firstIndex) this.history.pop();
  }

  /** Drops the configurations superseded by one at or below the commit index `index`. */
  commitThrough(index: LogIndex): void {
    while (this.history.length > 1 && (this.history[1] as IndexedConfiguration).index <= index) this.history.shift();
  }

  /**
   * Whether the node is a voter in the latest committed configuration or any later one. A node that an
   * uncommitted configuration removes may still be needed to commit or overwrite that entry (§4.2.2).
   */
  isVoterInAny(node: NodeId): boolean {
    return this.history.some(({ configuration }) => isVoter(configuration, node));
  }

  private get latestEntry(): IndexedConfiguration {
    return this.history[this.history.length - 1] as IndexedConfiguration;
  }
}
