// etcd's Lease service. Its leases are shared: like etcd's, they have no owner.

import type { ByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import { kvLimits } from '../../../kv/commands.js';
import { afterAllKeys } from '../../../wire/clients/requests.js';
import { revokeOrdinaryLease } from '../../lease-revocation.js';
import type { EtcdContext } from '../context.js';
import { EtcdError, etcdErrors, grpcCodes } from '../errors.js';
import type { MethodRequest, MethodResponse } from '../proto/methods.js';
import type { EtcdCall, Handlers } from '../service.js';
import { isLeaseId, randomLeaseId } from './ids.js';
import { KeepAliveBatcher } from './keep-alive.js';

const ttlSecondsMin = 2;
const pageLimit = 10_000;
/** The memory that one key or lease takes in a response, besides the key's bytes. */
const listItemBytes = 64;

export class LeaseService {
  private readonly context: EtcdContext;
  private readonly keepAliveBatcher: KeepAliveBatcher;

  constructor(context: EtcdContext) {
    this.context = context;
    this.keepAliveBatcher = new KeepAliveBatcher(context);
  }

  get handlers(): Handlers {
    return {
      'Lease.LeaseGrant': (request, call) => this.grant(request, call),
      'Lease.LeaseRevoke': (request, call) => this.revoke(request, call),
      'Lease.LeaseKeepAlive': (requests, call, out) => this.keepAliveBatcher.serve(requests, call, out),
      'Lease.LeaseTimeToLive': (request, call) => this.context.buildInTurn(call, () => this.timeToLive(request, call)),
      'Lease.LeaseLeases': (_request, call) => this.context.buildInTurn(call, () => this.list(call)),
    };
  }

  async grant(
    { ID, TTL }: MethodRequest<'Lease.LeaseGrant'>,
    call: EtcdCall,
  ): Promise<MethodResponse<'Lease.LeaseGrant'>> {
    const { context } = this;
    if (ID !== 0n && !isLeaseId(ID)) {
      const message = `kvorum: lease ID ${ID} is not from 1 to ${Number.MAX_SAFE_INTEGER}; choose another, or 0 for a random one`;
      throw new EtcdError(grpcCodes.INVALID_ARGUMENT, message);
    }
    const ttlMs = Math.max(TTL, ttlSecondsMin) * 1_000;
    if (ttlMs > kvLimits.longLeaseTtlMsMax) throw etcdErrors.leaseTtlTooLarge;
    const leaseId = ID === 0n ? randomLeaseId(context.backend.env.entropy) : Number(ID);
    const operation = { kind: 'grantLease', leaseId, ttlMs, shared: true } as const;
    const { code, revision } = await context.backend
      .execute({ kind: 'write', operation }, context.backendCallOptions(call))
      .catch(rethrowGrantError);
    if (code === 'CONFLICT') throw etcdErrors.leaseExists;
    return { header: context.buildHeader(revision), ID: BigInt(leaseId), TTL: ttlMs / 1_000 };
  }

  async revoke(
    { ID }: MethodRequest<'Lease.LeaseRevoke'>,
    call: EtcdCall,
  ): Promise<MethodResponse<'Lease.LeaseRevoke'>> {
    const { context } = this;
    if (!isLeaseId(ID)) throw etcdErrors.leaseNotFound;
    const { revision } = await revokeOrdinaryLease(context.backend, Number(ID), context.backendCallOptions(call));
    return { header: context.buildHeader(revision) };
  }

  /**
   * The query goes to the leader, because only the leader's lease clock advances between Raft log entries.
   * TTL -1 means "no such lease".
   */
  private async timeToLive(
    request: MethodRequest<'Lease.LeaseTimeToLive'>,
    call: EtcdCall,
  ): Promise<MethodResponse<'Lease.LeaseTimeToLive'>> {
    const { context } = this;
    const { ID } = request;
    if (!isLeaseId(ID)) return { header: context.buildHeader(), ID, TTL: -1 };
    const keys: ByteString[] = [];
    try {
      for (;;) {
        const after = request.keys ? (keys.at(-1) ?? '') : afterAllKeys;
        const query = {
          kind: 'leaseKeys',
          leaseId: Number(ID),
          after,
          limit: pageLimit,
          onLeader: true,
        } as const;
        const page = await context.backend.query(query, context.backendCallOptions(call));
        for (const { key } of page.keys) {
          context.reserveBytes(call, key.length + listItemBytes);
          keys.push(key);
        }
        if (page.more) continue;
        const [TTL, grantedTTL] = [Math.floor(page.remainingMs / 1_000), Math.ceil(page.ttlMs / 1_000)];
        return { header: context.buildHeader(), ID, TTL, grantedTTL, keys };
      }
    } catch (error) {
      if (KvorumError.is(error, 'LEASE_NOT_FOUND')) return { header: context.buildHeader(), ID, TTL: -1 };
      throw error;
    }
  }

  private async list(call: EtcdCall): Promise<MethodResponse<'Lease.LeaseLeases'>> {
    const { context } = this;
    const leases: { ID: bigint }[] = [];
    for (;;) {
      const after = Number(leases.at(-1)?.ID ?? 0);
      const page = await context.backend.query(
        { kind: 'leases', after, limit: pageLimit },
        context.backendCallOptions(call),
      );
      context.reserveBytes(call, listItemBytes * page.leases.length);
      for (const { leaseId } of page.leases) leases.push({ ID: BigInt(leaseId) });
      if (!page.more) return { header: context.buildHeader(), leases };
    }
  }
}

/** A limit on the number of leases is temporary, because other leases expire. */
function rethrowGrantError(error: unknown): never {
  throw KvorumError.is(error, 'LEASE_LIMIT') && error.outcome === 'none' ? etcdErrors.tooManyRequests : error;
}
