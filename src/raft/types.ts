// The basic types of the Raft core. Names follow Figure 2 of the Raft paper.
//
//   log            the Raft log; text output for operators is the logger
//   index          a position in the log, from 1; term 0 and index 0 precede the first entry
//   configuration  the set of voters and learners; program settings are `config`
//   member         a node in the configuration; `peer`: another member; `node`: this process
//   leader lease   the read optimization; a bare `lease` is a client's lease in the store
//   state machine  the application above the log
//   durable        written and synced; the `persisted` input reports it

import type { NodeId } from '../base/env.js';

export type { NodeId };

/** Election term, from 1; 0 before the first. */
export type Term = number;

/** Position in the log, from 1; 0 before the first entry. */
export type LogIndex = number;

/**
 * `command`: a payload for the state machine. `noop`: the empty entry that a new leader commits first (§8).
 * `configuration`: the membership; entry 1 of every log is one.
 */
export type EntryKind = 'command' | 'noop' | 'configuration';

export interface LogEntry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: EntryKind;
  /** Opaque to the core, encoded once; the same bytes go to disk and to the peers. */
  readonly payload: Uint8Array;
}

/** "Persistent state on all servers" (Figure 2), without the log. It is written atomically as one record. */
export interface HardState {
  readonly currentTerm: Term;
  readonly votedFor: NodeId | undefined;
  /**
   * The commit index when this was written, so only a lower bound after a restart. Recovery uses it to
   * distinguish a torn tail from corruption of committed entries.
   */
  readonly commitIndex: LogIndex;
}

/** The voters and learners. During joint consensus (§4.3) both majorities are needed. */
export interface Configuration {
  readonly voters: readonly NodeId[];
  /** The voters of C_old while a change is under way, otherwise absent. */
  readonly outgoingVoters?: readonly NodeId[];
  /** "Non-voting members" (§4.2.1): receive the log, are not counted. */
  readonly learners: readonly NodeId[];
  /** Only with `outgoingVoters`: the payload of the configuration that ends the change. */
  readonly nextConfigurationPayload?: Uint8Array;
}

/** All entries from `firstIndex` up to the next run (or the end of the log) have this term. */
export interface TermRun {
  readonly firstIndex: LogIndex;
  readonly term: Term;
}

/**
 * The log as recovered from disk at startup. It has the terms of all entries but only the latest payloads;
 * older ones are read with a `ReadEntriesRequest`.
 */
export interface RecoveredLog {
  /** The entry just before the first one kept (0, 0 when the log begins at 1): the snapshot point. */
  readonly baseIndex: LogIndex;
  readonly baseTerm: Term;
  readonly lastIndex: LogIndex;
  /** Ascending, no gaps, covers baseIndex+1 .. lastIndex; empty when the log is empty. */
  readonly termRuns: readonly TermRun[];
  /** A contiguous suffix of the log that ends at lastIndex; may be empty. */
  readonly recentEntries: readonly LogEntry[];
  /** All configuration entries except entry 1, ascending. May be absent if there are none. */
  readonly configurations?: readonly LogEntry[];
}

export interface RecoveredState {
  readonly hardState: HardState;
  readonly log: RecoveredLog;
}
