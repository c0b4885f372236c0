// What all etcd services of one node share: the backend, the settings, response headers and call deadlines.

import type { Millis } from '../../base/env.js';
import type { Revision } from '../../kv/commands.js';
import type { Member } from '../../wire/clients/responses.js';
import type { Backend, BackendCallOptions, ClusterInfo } from '../backend.js';
import { drainedPerTickMax, gatewayPrincipal } from '../context.js';
import { ResponseBudget, ResponseReservation } from '../response-budget.js';
import { EtcdError, etcdErrors, grpcCodes } from './errors.js';
import { hashToId, toEtcdMemberId } from './ids.js';
import type { MessageInit } from './proto/schema.js';
import type { EtcdCall } from './service.js';

export interface EtcdSettings {
  /** Operations in one transaction, counted as etcd does. */
  readonly txnOpsMax: number;
  /** The silence after which a watch with `progress_notify` gets a progress notification. */
  readonly progressMs: Millis;
  /** How long a call with `hasleader` waits for a leader. */
  readonly electionTimeoutMs: Millis;
  /** The memory for responses that are being built, over all calls. */
  readonly bufferedBytesMax: number;
  /** Whether the node's address speaks TLS. */
  readonly isSecure: boolean;
  /** A member's address for etcd clients; `undefined` if it has none. Default: the member's own address. */
  readonly findClientAddress?: (member: Member) => string | undefined;
}

export type Header = MessageInit<'ResponseHeader'>;

/** The version that the API reports. Clients enable features by it. */
export const etcdVersion = '3.5.30';

/** The longest wait for a write or for one step of a read, as in etcd. */
export const backendTimeoutMs = 7_000;

export const responseBytesMax = 64 * 1_048_576;
export const responseTooLargeError: EtcdError = new EtcdError(
  grpcCodes.RESOURCE_EXHAUSTED,
  `kvorum: the response is over the limit of ${responseBytesMax} bytes; read the range in pages, with a limit`,
);

export class EtcdContext {
  readonly backend: Backend;
  readonly settings: EtcdSettings;
  /**
   * The highest revision in any header from this node. Serializable reads wait for it, because a relayed
   * write can be acknowledged before this node has applied it.
   */
  reportedRevision: Revision = 0;
  /** Set when a graceful stop begins. Calls are still served, except those that wait without end. */
  isDraining = false;
  private readonly drainCallbacks = new Set<() => void>();
  private readonly responseBudget: ResponseBudget;
  private term = 0;
  private totalReservedBytes = 0;
  private etcdIds: { readonly cluster: bigint; readonly member: bigint } | undefined;

  constructor(backend: Backend, settings: EtcdSettings) {
    this.backend = backend;
    this.settings = settings;
    this.responseBudget = new ResponseBudget(backend.env, settings.bufferedBytesMax);
  }

  /** Throws "server stopped" while the node is not a running member. */
  cluster(): ClusterInfo {
    const cluster = this.backend.cluster();
    if (cluster === undefined) throw etcdErrors.stopped;
    return cluster;
  }

  /** Throws like `cluster`. */
  members(): ReturnType<Backend['members']> {
    this.cluster();
    return this.backend.members();
  }

  /** etcd's id of a member. */
  etcdMemberId(nodeId: string): bigint {
    return toEtcdMemberId(this.cluster().clusterId, nodeId);
  }

  /** A response header. Default: at this node's applied revision. Never throws once a call has been admitted. */
  buildHeader(revision: Revision = this.backend.cluster()?.revision ?? this.reportedRevision): Header {
    const cluster = this.backend.cluster();
    if (cluster !== undefined) {
      this.etcdIds ??= { cluster: hashToId(cluster.clusterId), member: this.etcdMemberId(cluster.nodeId) };
      // Patroni abandons a node whose term is lower than one it has seen.
      this.term = Math.max(this.term, cluster.term);
    }
    this.reportedRevision = Math.max(this.reportedRevision, revision);
    return { cluster_id: this.etcdIds?.cluster, member_id: this.etcdIds?.member, revision, raft_term: this.term };
  }

  /**
   * The options for the next backend call on behalf of `call`. Throws if the call is cancelled or overdue. A
   * backend call is not aborted once it has started, so a cancelled call counts against the limits on
   * concurrent calls until its work ends.
   */
  backendCallOptions(call: EtcdCall, timeoutMsMax = backendTimeoutMs): BackendCallOptions {
    if (call.isCancelled) throw etcdErrors.cancelled;
    const leftMs = Math.ceil(call.deadlineMs - this.nowMs());
    if (leftMs <= 0) throw etcdErrors.timedOut;
    const { name, tokenId, jwt, address } = call.principal;
    const principal = { name, tokenId, jwt, address, connection: call.connection };
    return { principal, timeoutMs: Math.min(leftMs, timeoutMsMax) };
  }

  /**
   * Moves an empty store past revision 0. etcd's clients read revision 0 as "the latest", so no response may
   * report it.
   */
  async ensureNonZeroRevision(call: EtcdCall): Promise<void> {
    const command = { kind: 'write', operation: { kind: 'beginRevisions' } } as const;
    const { revision } = await this.backend.execute(command, this.backendCallOptions(call));
    await this.backend.waitForRevision(revision, this.backendCallOptions(call));
  }

  /** Waits until this node has applied all earlier writes. It needs no credentials, and reveals nothing. */
  async waitForEarlierWrites(call: EtcdCall): Promise<void> {
    await this.backend.readIndex({ ...this.backendCallOptions(call), principal: gatewayPrincipal });
  }

  /** Builds a response that may be large. `build` may run twice: see `ResponseReservation.run`. */
  buildInTurn<T>(call: EtcdCall, build: () => Promise<T>, isLarge = false): Promise<T> {
    call.reservation ??= new ResponseReservation(this.responseBudget, call);
    const discard = (error: unknown): never => {
      this.reserveBytes(call, -call.reservedMemoryBytes);
      throw error;
    };
    return call.reservation.run(() => build().catch(discard), isLarge);
  }

  /**
   * Accounts for memory that the call's response takes; negative if it shrinks. Throws above the limits. Call it only
   * within `buildInTurn`.
   */
  reserveBytes(call: EtcdCall, bytes: number): void {
    if (call.reservedMemoryBytes + bytes > responseBytesMax) throw responseTooLargeError;
    call.reservation?.resize(call.reservedMemoryBytes + bytes);
    if (bytes > 0 && this.totalReservedBytes + bytes > this.settings.bufferedBytesMax) throw etcdErrors.tooManyRequests;
    call.reservedMemoryBytes += bytes;
    this.totalReservedBytes += bytes;
  }

  /** Called when a unary call's handler has finished, and its transport takes over the response. */
  releaseBytes(call: EtcdCall): void {
    this.totalReservedBytes -= call.reservedMemoryBytes;
  }

  beginDrain(): void {
    this.isDraining = true;
    let count = 0;
    for (const callback of this.drainCallbacks) {
      if (++count > drainedPerTickMax) return this.backend.env.timers.defer(() => this.beginDrain());
      this.drainCallbacks.delete(callback);
      callback();
    }
  }

  /** Calls back when a graceful stop begins, or at once if it has begun. Returns a function that cancels this. */
  onDrain(callback: () => void): () => void {
    if (this.isDraining) callback();
    else this.drainCallbacks.add(callback);
    return () => void this.drainCallbacks.delete(callback);
  }

  nowMs(): Millis {
    return this.backend.env.clock.nowMs();
  }

  sleep(delayMs: Millis): Promise<void> {
    return new Promise((resolve) => this.backend.env.timers.set(delayMs, resolve));
  }
}
