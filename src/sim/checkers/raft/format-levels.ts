// Checks the format level rules of kv/format-level.ts in mixed-version clusters. A member never appends an
// entry or holds a state above the level its software supports. The level never decreases, and it is upgraded
// only after every member has run software that supports the new level.

import type { NodeId } from '../../../base/env.js';
import type { Violations } from '../violations.js';
import type { RaftObservation, RaftChecker } from './node-view.js';

interface SupportedLevels {
  /** The highest level supported by the current process, and by any process that ran on the node. */
  readonly formatLevelMax: number;
  readonly highestEverSupportedLevel: number;
}

export class FormatLevelChecker implements RaftChecker {
  private readonly violations: Violations;
  private readonly supportedLevelsByNode = new Map<NodeId, SupportedLevels>();
  /** The highest level of any state or entry so far. */
  private highestSeenLevel = 0;

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** The highest level that any member has in its state or log. */
  get highestLevel(): number {
    return this.highestSeenLevel;
  }

  /** Records that a process started with support for levels up to `formatLevelMax`. */
  onProcessStarted(nodeId: NodeId, formatLevelMax: number): void {
    const highestEverSupportedLevel = Math.max(
      formatLevelMax,
      this.supportedLevelsByNode.get(nodeId)?.highestEverSupportedLevel ?? 0,
    );
    this.supportedLevelsByNode.set(nodeId, { formatLevelMax, highestEverSupportedLevel });
  }

  observe(now: RaftObservation, before: RaftObservation | undefined, earlier: RaftObservation | undefined): void {
    const known = this.supportedLevelsByNode.get(now.nodeId);
    if (known === undefined) return;
    this.checkEntries(now, known);
    this.checkState(now, known, before ?? earlier);
  }

  private checkEntries(now: RaftObservation, known: SupportedLevels): void {
    const { nodeId, raft, appendedFrom, lastIndex } = now;
    for (let index = appendedFrom; index <= lastIndex; index++) {
      const entry = raft.entry(index);
      // A command batch's first byte is its level. Entries no longer in memory were checked when appended.
      if (entry?.kind !== 'command') continue;
      const level = entry.payload[0] ?? 0;
      this.checkNewLevel(now, level);
      if (level <= known.formatLevelMax) continue;
      this.violations.add(
        'formatLevel',
        nodeId,
        `appended entry ${index} of format level ${level}; its software supports up to ${known.formatLevelMax}`,
      );
    }
  }

  private checkState(now: RaftObservation, known: SupportedLevels, previous: RaftObservation | undefined): void {
    const { nodeId, stateMachine } = now;
    if (stateMachine === undefined) return;
    const level = stateMachine.formatLevel;
    this.checkNewLevel(now, level);
    if (level > known.formatLevelMax) {
      const message = `has a state of format level ${level}; its software supports up to ${known.formatLevelMax}`;
      this.violations.add('formatLevel', nodeId, message);
    }
    // A crash may lose applied state that was not yet stored, so compare only once the node has caught up.
    const isStored = previous !== undefined && stateMachine.appliedIndex >= previous.appliedIndex;
    if (isStored && level < previous.formatLevel) {
      const message = `its format level decreased from ${previous.formatLevel} to ${level}`;
      this.violations.add('formatLevel', nodeId, message);
    }
  }

  /** When a level first appears, every voter must already have run software that supports it. */
  private checkNewLevel({ nodeId, raft }: RaftObservation, level: number): void {
    if (level <= this.highestSeenLevel) return;
    this.highestSeenLevel = level;
    for (const member of raft.configuration.voters) {
      const newest = this.supportedLevelsByNode.get(member)?.highestEverSupportedLevel ?? 0;
      if (newest >= level) continue;
      this.violations.add(
        'formatLevel',
        nodeId,
        `is at format level ${level}, but ${member} never ran software that supports it (at most ${newest})`,
      );
    }
  }
}
