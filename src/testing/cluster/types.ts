// The public option and result types of the test cluster. They are kept apart so that users' compilers do not
// load the server's type declarations.

import type { ClientLimits } from '../../client/engine/limits.js';

/** Options of `testCluster`. */
export interface TestClusterOptions {
  /** The number of nodes, 1 to 7. Default 3. */
  readonly nodes?: number | undefined;
  /** An integer 0 .. 2^32-1 that determines delays, election timeouts and ids. Default 1. */
  readonly seed?: number | undefined;
  /**
   * The round trip between any two nodes in virtual milliseconds, an integer 0 .. 300. Clients stay close to every
   * node. Default 0, which leaves the 0.2 ms of a local network.
   */
  readonly roundTripMs?: number | undefined;
  /**
   * `'virtual'`, the default, runs as fast as possible while a call is pending, and is deterministic. Use `'real'` if
   * the code under test does real I/O: time then passes continuously, no faster than the real clock.
   */
  readonly time?: 'virtual' | 'real' | undefined;
  /**
   * The date at which the wall clocks start, as a `Date` or in Unix milliseconds. A run repeats only with the same
   * date, which a failure prints. Default: now.
   */
  readonly startDate?: Date | number | undefined;
  /**
   * How much history the nodes retain. `'production'`, the default, is what a real node does: 75 minutes, and the newest
   * 10,000 revisions regardless of their age. `'short'` compacts what is older than a minute.
   */
  readonly history?: 'short' | 'production' | undefined;
}

/** Options of a test cluster's `client`. */
export interface TestClientOptions {
  /**
   * The client's name in `partition` and `cut`: 1 to 64 letters, digits, `.`, `_` or `-`. Default c1, c2, …
   */
  readonly name?: string | undefined;
  /** The default timeout of its calls in virtual milliseconds, 1 .. 2^31-1. Default 10,000. */
  readonly timeoutMs?: number | undefined;
  /** A token from `kv.access` that authenticates the client. Default: the client is anonymous. */
  readonly token?: string | undefined;
  /** Overrides the client's default limits. */
  readonly limits?: Partial<ClientLimits> | undefined;
}

/** Options of a test cluster's `skip`. */
export interface SkipOptions {
  /** Whether the skipped time also counts for keys with a TTL. Locks and other leases still do not age. Default false. */
  readonly expireTtls?: boolean | undefined;
}

/** The time limit of a test cluster's waits. */
export interface WaitOptions {
  /** Virtual milliseconds. 1 .. 2^31-1; default 10,000. */
  readonly timeoutMs?: number | undefined;
}

/**
 * A snapshot of a node's state. Optional fields are absent while the node is down or not yet in a cluster.
 */
export interface NodeView {
  readonly id: string;
  readonly state: 'running' | 'paused' | 'down';
  /** The number of times it has been started. */
  readonly starts: number;
  /** Its Raft role, as the node sees it. */
  readonly role?: string;
  /** The node that it believes is the leader. */
  readonly leader?: string;
  readonly term?: number;
  readonly lastIndex?: number;
  readonly commitIndex?: number;
  readonly appliedIndex?: number;
  /** The store's revision at `appliedIndex`. */
  readonly revision?: number;
  /** A hash of the replicated state at `appliedIndex`; equal on all nodes at the same index. */
  readonly stateHash?: string;
}
