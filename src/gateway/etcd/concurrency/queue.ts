// The wait queue behind etcd's locks and elections. Each contender writes `<name>/<lease id in hexadecimal>`,
// and the oldest key under `<name>/` is the holder. The native locks and the recipes in etcd's client libraries
// use the same keys, so all three exclude each other.

import { prefixEnd, type ByteString } from '../../../base/bytes.js';
import { kvLimits, type KeyRecord, type KeySpan, type LeaseId, type Revision } from '../../../kv/commands.js';
import { runCleanup } from '../../clean-up.js';
import { PositionFinder, type LockPosition } from '../../lock-positions.js';
import { findLockPosition } from '../../lock-queues.js';
import { checkMayRead } from '../auth/caller.js';
import { backendTimeoutMs, type EtcdContext } from '../context.js';
import { etcdErrors } from '../errors.js';
import type { ReadView } from '../kv/view.js';
import { isLeaseId } from '../lease/ids.js';
import type { LeaseService } from '../lease/service.js';
import type { EtcdCall } from '../service.js';
import { waitForNextChange } from './next-change.js';

export interface Contender {
  readonly name: ByteString;
  /** 0 gets a new lease, which nothing renews. */
  readonly lease: number;
  readonly value: Uint8Array;
}

export interface LockHolder {
  readonly key: ByteString;
  readonly leaseId: LeaseId;
  readonly createRevision: Revision;
  /** The revision at which it was seen to be the oldest. */
  readonly revision: Revision;
}

const defaultTtlSeconds = 60;

export function queueSpan(name: ByteString): KeySpan {
  if (name.length >= kvLimits.keyBytesMax) throw etcdErrors.requestTooLarge;
  return { start: `${name}/`, end: prefixEnd(`${name}/`) };
}

export function singleKeySpan(key: ByteString): KeySpan {
  return { start: key, end: `${key}\0` };
}

/**
 * Joins the queue and resolves once the contender is its holder. If that fails, it leaves the queue, and revokes
 * the lease if it has granted one.
 */
export async function acquire(
  context: EtcdContext,
  leases: LeaseService,
  contender: Contender,
  call: EtcdCall,
): Promise<LockHolder> {
  const span = queueSpan(contender.name);
  // A caller that cannot read the queue would only block the others.
  await checkMayRead(context, call, [span]);
  if (contender.lease !== 0) return enqueue(context, call, span, contender);
  const leaseId = Number((await leases.grant({ ID: 0n, TTL: defaultTtlSeconds }, call)).ID);
  try {
    return await enqueue(context, call, span, { ...contender, lease: leaseId });
  } catch (error) {
    const operation = { kind: 'revokeLease', leaseId } as const;
    await runCleanup(call.principal, (principal) =>
      context.backend.execute({ kind: 'write', operation }, { principal }),
    );
    throw error;
  }
}

async function enqueue(
  context: EtcdContext,
  call: EtcdCall,
  span: KeySpan,
  { lease: leaseId, value }: Contender,
): Promise<LockHolder> {
  if (!isLeaseId(leaseId)) throw etcdErrors.leaseNotFound;
  const key = `${span.start}${leaseId.toString(16)}`;
  if (key.length > kvLimits.keyBytesMax) throw etcdErrors.requestTooLarge;
  // The put and the delete below ignore the call's deadline, or a key could stay in the queue without a
  // waiter.
  const detached = { ...context.backendCallOptions(call), timeoutMs: backendTimeoutMs };
  // Write the key even if it exists. It keeps its position in the queue, but gets a new `modRevision`. If an
  // earlier attempt on another node is then cancelled, its conditional delete fails and leaves the key alone.
  const put = { kind: 'put', key, value, leaseId } as const;
  const { revision } = await context.backend.execute({ kind: 'write', operation: put }, detached);
  try {
    return await waitUntilFirst(context, call, span, key, revision);
  } catch (error) {
    const operation = { kind: 'delete', key, condition: { kind: 'modRevision', revision } } as const;
    await runCleanup(call.principal, (principal) =>
      context.backend.execute({ kind: 'write', operation }, { principal }),
    );
    throw error;
  }
}

/**
 * One linearizable read must show both the contender's own key and no older one. Otherwise a waiter whose lease
 * has expired could be granted the lock (etcd#11456).
 */
async function waitUntilFirst(
  context: EtcdContext,
  call: EtcdCall,
  span: KeySpan,
  key: ByteString,
  writtenAt: Revision,
): Promise<LockHolder> {
  for (;;) {
    const { own, predecessor, revision } = await readPosition(context, call, span, key);
    if (own === undefined || own.createRevision > writtenAt) throw etcdErrors.sessionExpired;
    if (call.isCancelled) throw etcdErrors.cancelled;
    if (predecessor === undefined) return { key, leaseId: own.leaseId, createRevision: own.createRevision, revision };
    await waitForNextChange(
      context,
      call,
      { ranges: [singleKeySpan(predecessor.key), singleKeySpan(key)], only: 'deletes' },
      revision,
    );
  }
}

async function readPosition(
  context: EtcdContext,
  call: EtcdCall,
  span: KeySpan,
  key: ByteString,
): Promise<LockPosition> {
  const { revision, record: own } = await context.backend.query({ kind: 'get', key }, context.backendCallOptions(call));
  if (own === undefined) throw etcdErrors.sessionExpired;
  await checkMayRead(context, call, [span]);
  return findLockPosition(context.backend, { span, rules: 'etcd' }, { principal: call.principal, revision, own });
}

/** The holder's record, with its value. */
export async function readHolder(view: ReadView, span: KeySpan): Promise<KeyRecord | undefined> {
  const finder = new PositionFinder({ span, rules: 'etcd' }, []);
  for await (const records of view.scan(span, { reverse: false, keysOnly: true, limit: Infinity })) finder.add(records);
  return finder.holder === undefined ? undefined : view.readKey(finder.holder.key, false);
}
