// The members of a cluster, as an application or an operator sees and changes them.

import type { CallOptions } from '../options.js';

export interface ClusterMember {
  /** Its name; with some digits behind it where another node had that name before. */
  readonly id: string;
  /** host:port of clients and other nodes. */
  readonly address: string;
  /**
   * `voter`: one of those whose majority decides. `learner`: has the data and no vote, for good. `newcomer`:
   * will vote once it has caught up. `joining`, `leaving`: while a change is under way.
   */
  readonly role: 'voter' | 'learner' | 'newcomer' | 'joining' | 'leaving';
  readonly isLeader: boolean;
  /** Entries of the log that it has yet to get. */
  readonly entriesBehind: number;
  /** What it waits for, or what is wrong with it, in words; empty when all is well. */
  readonly trouble: string;
}

/**
 * Who the members are. A node joins by itself (`kvorum start --join`). One change at a time: others wait for
 * it. Each call resolves when the change has taken effect, also when it had before, and may be repeated. They
 * fail with INVALID_ARGUMENT for a member that there is not; with CONFLICT, saying what to do, where the
 * cluster could not go on with the change; with UNAVAILABLE, TIMEOUT, ABORTED or CLOSED.
 *
 * `id` is a member's id or its name: after `n3` was replaced by `n3.1f0c77ab`, `n3` means the new node.
 */
export interface Members {
  /** All of them, as the leader sees them. */
  list(options?: CallOptions): Promise<readonly ClusterMember[]>;

  /** Lets a learner or a newcomer vote, also where an even number votes then. */
  promote(id: string, options?: CallOptions): Promise<void>;

  /** Ends the membership of a node for good, which stops then. What it holds counts for nothing any more. */
  remove(id: string, options?: CallOptions): Promise<void>;

  /** `by`, which has joined, votes from now on, and `id` is no member any more: in one step. */
  replace(id: string, by: string, options?: CallOptions): Promise<void>;

  /**
   * The member is reached at another address, host:port, from now on. Fails with CONFLICT unless the other
   * voters that run are a majority, since the address may be wrong.
   */
  move(id: string, address: string, options?: CallOptions): Promise<void>;

  /** Another member leads, once it has applied its log. Fails with TIMEOUT when it does not take over. */
  transfer(id: string, options?: CallOptions): Promise<void>;
}
