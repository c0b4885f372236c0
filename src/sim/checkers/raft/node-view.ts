// The checkers' read-only view of a node, and an incrementally updated mirror of its log. The mirror stores a
// hash of the log prefix at each index, so checking that "the logs are identical in all entries up through
// the given index" (Log Matching, Figure 3.2) takes one comparison.

import { Hash64 } from '../../../base/hash.js';
import type { NodeId } from '../../../base/env.js';
import type { Configuration, LogEntry, LogIndex, Term } from '../../../raft/types.js';

/** The read-only part of the production Raft core that the checkers use. */
export interface RaftView {
  readonly role: string;
  readonly currentTerm: Term;
  readonly votedFor: NodeId | undefined;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  /** The index and term of the last compacted entry; both 0 if the log starts at 1. */
  readonly baseIndex: LogIndex;
  readonly baseTerm: Term;
  readonly lastIndex: LogIndex;
  /** The last index that is on this node's disk. */
  readonly durableIndex: LogIndex;
  /** While true, the node neither votes nor stands for election. */
  readonly isCatchingUp: boolean;
  /** When its timer is due, by its own clock. */
  readonly deadlineMs: number;
  /** The configuration in effect, and the index of its entry (0 for the bootstrap configuration). */
  readonly configuration: Configuration;
  readonly configurationIndex: LogIndex;
  termAt(index: LogIndex): Term | undefined;
  /** The entry if it is in memory. */
  entry(index: LogIndex): LogEntry | undefined;
  /** What a leader knows of its followers; empty in other roles. */
  progress(): readonly PeerView[];
}

export interface PeerView {
  readonly peer: NodeId;
  readonly inFlightMessages: number;
  /** Payload bytes. */
  readonly inFlightBytes: number;
}

/** The read-only part of the production state machine that the checkers use. */
export interface StateMachineView {
  readonly appliedIndex: LogIndex;
  /** The last index whose effects are durable in the store. */
  readonly durableAppliedIndex: LogIndex;
  readonly formatLevel: number;
  /** The last applied configuration entry; `undefined` if there was none after bootstrap. */
  readonly configuration: { readonly index: LogIndex; readonly payload: Uint8Array } | undefined;
  /**
   * Hash of the state after the entry at `index`; `undefined` when it is not kept any more, or not yet
   * known.
   */
  stateHashAt(index: LogIndex): string | undefined;
}

/** A node's state after one event, with the changes to its log since the previous observation. */
export interface RaftObservation {
  readonly nodeId: NodeId;
  /**
   * The integer part counts process starts, from 1. The fraction counts replica replacements within the
   * process, after a snapshot install or a disk repair.
   */
  readonly incarnation: number;
  readonly role: string;
  readonly currentTerm: Term;
  readonly votedFor: NodeId | undefined;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly durableAppliedIndex: LogIndex;
  /** The state machine's format level; 0 if there is no state machine. */
  readonly formatLevel: number;
  readonly baseIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly durableIndex: LogIndex;
  readonly isCatchingUp: boolean;
  /** The number of disk repairs started on this node. */
  readonly startedRepairCount: number;
  readonly log: ShadowLog;
  /** The first index truncated since the previous observation, if any. */
  readonly truncatedFrom: LogIndex | undefined;
  /** The first index appended since the previous observation; `lastIndex + 1` if none. */
  readonly appendedFrom: LogIndex;
  readonly stateMachine: StateMachineView | undefined;
  /** The live Raft instance, not a snapshot of it. */
  readonly raft: RaftView;
}

/** Checks a Raft property on each observation that differs from the node's previous one. */
export interface RaftChecker {
  /**
   * `before` is the previous observation of the same incarnation, or `undefined` right after a start. In that
   * case `earlier` is the last observation of the previous incarnation, if there was one.
   */
  observe(now: RaftObservation, before: RaftObservation | undefined, earlier: RaftObservation | undefined): void;
}

/**
 * Whether a newly observed replica was rebuilt from a corrupt disk, and so may have forgotten votes and
 * acknowledgements. It is enough to know that a repair began: an interrupted repair starts no replica and
 * leaves the corruption to be detected again, so the repair must have completed.
 */
export function wasRepairedSince(now: RaftObservation, earlier: RaftObservation | undefined): boolean {
  return now.isCatchingUp && now.startedRepairCount > (earlier?.startedRepairCount ?? 0);
}

/**
 * Whether the nodes that satisfy `predicate` form a majority of every voter set. This does not reuse Raft's quorum
 * code, which is under test.
 */
export function isMajority(
  { voters, outgoingVoters = voters }: Configuration,
  predicate: (nodeId: NodeId) => boolean,
): boolean {
  return [voters, outgoingVoters].every((all) => 2 * all.filter(predicate).length > all.length);
}

export class ShadowLog {
  /** The base index when the log was first observed (array position 0). Entries compacted later are kept. */
  readonly baseIndex: LogIndex;
  private readonly terms: Term[];
  private readonly hashes: (number | undefined)[];

  /**
   * `baseHash` is the hash of entries 1 .. `baseIndex` as seen on other nodes; `undefined` if no node had
   * them.
   */
  constructor(baseIndex: LogIndex, baseTerm: Term, baseHash: number | undefined) {
    this.baseIndex = baseIndex;
    this.terms = [baseTerm];
    this.hashes = [baseHash];
  }

  get lastIndex(): LogIndex {
    return this.baseIndex + this.terms.length - 1;
  }

  termAt(index: LogIndex): Term | undefined {
    return this.terms[index - this.baseIndex];
  }

  /** Hash of the entries 1 .. index, a number below 2^53; `undefined` outside baseIndex .. lastIndex. */
  hashAt(index: LogIndex): number | undefined {
    return this.hashes[index - this.baseIndex];
  }

  /**
   * Updates the mirror from the node's log, and returns the first truncated and appended indexes. For an
   * entry that is not in memory, `hashOf` supplies the hash seen on other nodes at the same index and term.
   */
  update(
    raft: RaftView,
    hashOf: (index: LogIndex, term: Term) => number | undefined,
  ): { truncatedFrom: LogIndex | undefined; appendedFrom: LogIndex } {
    const lastBefore = this.lastIndex;
    let common = Math.min(lastBefore, raft.lastIndex);
    // By Log Matching equal terms at an index mean equal logs below it, so the walk stops at the first
    // agreement.
    while (common > this.baseIndex && raft.termAt(common) !== this.termAt(common)) common--;
    this.terms.length = common - this.baseIndex + 1;
    this.hashes.length = this.terms.length;
    for (let index = common + 1; index <= raft.lastIndex; index++) {
      const term = raft.termAt(index) ?? 0;
      const entry = raft.entry(index);
      const known = entry === undefined ? hashOf(index, term) : undefined;
      this.hashes.push(known ?? hashEntry(this.hashAt(index - 1) ?? 0, term, entry));
      this.terms.push(term);
    }
    return {
      truncatedFrom: common < lastBefore ? common + 1 : undefined,
      appendedFrom: common + 1,
    };
  }
}

function hashEntry(previous: number, term: Term, entry: LogEntry | undefined): number {
  const hash = new Hash64().addNumber(previous).addNumber(term);
  if (entry !== undefined)
    hash.addText(entry.kind).addNumber(entry.term).addNumber(entry.index).addBytes(entry.payload);
  const [high, low] = hash.toWords();
  return (high >>> 11) * 0x1_0000_0000 + low;
}
