// The public types for listing and changing cluster members.

import type { CallOptions } from '../options.js';

/** A member of the cluster, as `members.list` returns it. */
export interface ClusterMember {
  /** The node's name, with a suffix (`n3.1f0c77ab`) if an earlier node had the same name. */
  readonly id: string;
  /** The `host:port` that clients and other nodes connect to. */
  readonly address: string;
  /**
   * - `voter`: counts towards the quorum.
   * - `learner`: replicates the data but does not vote.
   * - `newcomer`: a learner that is promoted once it has caught up.
   * - `joining`, `leaving`: gains or loses its vote in a membership change that is in progress.
   */
  readonly role: 'voter' | 'learner' | 'newcomer' | 'joining' | 'leaving';
  readonly isLeader: boolean;
  /** The number of log entries that it has not yet received. */
  readonly entriesBehind: number;
  /** Describes what the member is waiting for or what is wrong with it. Empty if it is healthy. */
  readonly trouble: string;
}

/**
 * Lists and changes the cluster's members. A node is added by starting it with `kvorum start --join`. Changes
 * run one at a time. Each call is idempotent and resolves once the change has taken effect.
 *
 * Calls fail with INVALID_ARGUMENT for an unknown member; with CONFLICT, saying what to do, if the change
 * would leave the cluster unable to operate; and with UNAVAILABLE, TIMEOUT, ABORTED or CLOSED.
 *
 * `id` is a member's id or its name: after `n3` was replaced by `n3.1f0c77ab`, `n3` means the new node.
 */
export interface Members {
  /**
   * Lists all members, as the leader sees them.
   *
   * @example
   * ```ts
   * for (const { id, role, address } of await kv.members.list()) console.log(id, role, address);
   * ```
   */
  list(options?: CallOptions): Promise<readonly ClusterMember[]>;

  /**
   * Makes a learner or newcomer a voter, even if that results in an even number of voters.
   *
   * @example
   * ```ts
   * await kv.members.promote('n4');
   * ```
   */
  promote(id: string, options?: CallOptions): Promise<void>;

  /**
   * Removes a member permanently. The node stops, and its data no longer counts as a replica.
   *
   * @example
   * ```ts
   * await kv.members.remove('n3');
   * ```
   */
  remove(id: string, options?: CallOptions): Promise<void>;

  /**
   * In one step, makes `by` a voter and removes `id`. The node `by` must have joined already.
   *
   * @example
   * ```ts
   * await kv.members.replace('n3', 'n4');
   * ```
   */
  replace(id: string, by: string, options?: CallOptions): Promise<void>;

  /**
   * Changes a member's address (`host:port`). Because the address may be wrong, this fails with CONFLICT
   * unless the other running voters form a majority.
   *
   * @example
   * ```ts
   * await kv.members.move('n2', '10.0.0.12:7401');
   * ```
   */
  move(id: string, address: string, options?: CallOptions): Promise<void>;

  /**
   * Transfers leadership to a member, once it has applied its log. Fails with TIMEOUT if it does not take
   * over.
   *
   * @example
   * ```ts
   * await kv.members.transfer('n2');
   * ```
   */
  transfer(id: string, options?: CallOptions): Promise<void>;
}
