// Serves LeaseKeepAlive. The keep-alives that a principal sends in one event-loop tick, on any streams, become
// one command. A response has TTL 0 only if the lease does not exist, because clients then give up their locks
// and leadership (patroni#3595); any other failure ends the stream, and the client opens a new one.

import { kvLimits, type LeaseId, type Revision } from '../../../kv/commands.js';
import type { Renewal } from '../../../wire/clients/responses.js';
import type { Principal } from '../../backend.js';
import { principalKey } from '../../context.js';
import { backendTimeoutMs, type EtcdContext } from '../context.js';
import { etcdErrors, grpcCodes, toEtcdError } from '../errors.js';
import type { MethodRequest, MethodResponse } from '../proto/methods.js';
import type { ReceivedRequests } from '../request-queue.js';
import type { EtcdCall, ResponseStream } from '../service.js';
import { isLeaseId } from './ids.js';
import { LeaderLossMonitor } from './leader-loss.js';

type Response = MethodResponse<'Lease.LeaseKeepAlive'>;

interface RenewalBatch {
  /** The position of each lease in the command. */
  readonly indexByLeaseId: Map<LeaseId, number>;
  readonly result: Promise<{ readonly revision: Revision; readonly leases?: readonly Renewal[] | undefined }>;
}

/** Requests of one stream that may await their responses. */
const streamPendingRequestsMax = 2_000;
/**
 * While this many keep-alives await their responses on the whole node, each stream reads only one request at
 * a time.
 */
const nodePendingRequestsMax = 20_000;

export class KeepAliveBatcher {
  private readonly context: EtcdContext;
  /** The batch that each principal is still filling. */
  private readonly batchesByPrincipal = new Map<string, RenewalBatch>();
  private readonly leaderLoss: LeaderLossMonitor;
  private pendingRequestCount = 0;

  constructor(context: EtcdContext) {
    this.context = context;
    this.leaderLoss = new LeaderLossMonitor(context);
  }

  /** Responds in the order of the requests, and resolves after the response to the last one. */
  serve(
    requests: ReceivedRequests<MethodRequest<'Lease.LeaseKeepAlive'>>,
    call: EtcdCall,
    out: ResponseStream<Response>,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      let responded = Promise.resolve();
      // A stream whose requests have ended, as every JSON stream's have, ends by itself.
      const endOpenStream = (): void => {
        if (!requests.isEnded) reject(etcdErrors.stopped);
      };
      const ignoreDrain = this.context.onDrain(() => void responded.then(endOpenStream, reject));
      // After "no leader", etcd's Go client would stop renewing the leases whose context requires a leader.
      const ignoreLoss = call.requiresLeader ? this.leaderLoss.onLoss(() => reject(etcdErrors.timedOut)) : undefined;
      const read = async (): Promise<void> => {
        let pending = 0;
        for await (const { ID } of requests) {
          pending++;
          responded = Promise.all([this.keepAlive(ID, call), responded]).then(([response]) => {
            pending--;
            out.send(response);
          });
          responded.catch(reject);
          if (pending >= streamPendingRequestsMax || this.pendingRequestCount >= nodePendingRequestsMax)
            await responded;
          if (!out.isWritable) await out.waitForDrain();
        }
        await responded;
      };
      read().finally(ignoreDrain).finally(ignoreLoss).then(resolve, reject);
    });
  }

  private async keepAlive(ID: bigint, call: EtcdCall): Promise<Response> {
    const { context } = this;
    if (!isLeaseId(ID)) return { header: context.buildHeader(), ID };
    const principal = { ...call.principal, connection: call.connection };
    while (!call.isCancelled) {
      const { indexByLeaseId, result } = this.getOrCreateBatch(principal);
      const position = indexByLeaseId.get(Number(ID)) ?? indexByLeaseId.size;
      indexByLeaseId.set(Number(ID), position);
      this.pendingRequestCount++;
      const { revision, leases } = await result.finally(() => this.pendingRequestCount--);
      const renewal = leases?.[position];
      if (renewal === undefined) throw etcdErrors.timedOut;
      if (renewal.state === 'denied') throw etcdErrors.permissionDenied;
      if (renewal.state === 'missing') return { header: context.buildHeader(revision), ID };
      // The node has seen only the address of the batch's first keep-alive.
      context.backend.recordRenewal(Number(ID), principal);
      // Clients count the TTL from when the response arrives, so report the time that remains. If none
      // remains, renew again.
      if (renewal.remainingMs > 0)
        return { header: context.buildHeader(revision), ID, TTL: Math.ceil(renewal.remainingMs / 1_000) };
    }
    throw etcdErrors.cancelled;
  }

  private getOrCreateBatch(principal: Principal): RenewalBatch {
    const name = principalKey(principal);
    const open = this.batchesByPrincipal.get(name);
    if (open !== undefined && open.indexByLeaseId.size < kvLimits.keptLeasesMax) return open;
    const { backend } = this.context;
    const indexByLeaseId = new Map<LeaseId, number>();
    const result = new Promise<void>((resolve) => backend.env.timers.defer(resolve))
      .then(() => {
        if (this.batchesByPrincipal.get(name)?.indexByLeaseId === indexByLeaseId) this.batchesByPrincipal.delete(name);
        const operation = { kind: 'keepLeases', leaseIds: [...indexByLeaseId.keys()] } as const;
        return backend.execute({ kind: 'write', operation }, { principal, timeoutMs: backendTimeoutMs });
      })
      .catch((error: unknown) => {
        const status = toEtcdError(error);
        const isFinal = status.code === grpcCodes.PERMISSION_DENIED || status.code === grpcCodes.UNAUTHENTICATED;
        throw isFinal ? status : etcdErrors.timedOut;
      });
    const batch = { indexByLeaseId, result };
    this.batchesByPrincipal.set(name, batch);
    return batch;
  }
}
