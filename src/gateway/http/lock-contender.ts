// Reads the position of an HTTP caller in the wait queue of a lock, and removes the caller from that queue.

import { prefixEnd } from '../../base/bytes.js';
import { checkKey } from '../../client/internal.js';
import type { Revision } from '../../kv/commands.js';
import type { Backend, BackendCallOptions, Principal } from '../backend.js';
import type { LockPosition } from '../lock-positions.js';
import { findLockPosition } from '../lock-queues.js';

/** How often the holder may change between reading the queue and leaving it. */
const attemptsMax = 8;

export interface LockContender {
  readonly name: string;
  readonly key: string;
}

export async function readLockPosition(
  backend: Backend,
  contender: LockContender,
  options: BackendCallOptions,
): Promise<LockPosition> {
  const [start, key] = [checkKey(`${contender.name}/`), checkKey(contender.key)];
  const span = { start, end: prefixEnd(start) };
  const { principal, timeoutMs } = options;
  const { revision, record: own } = await backend.query({ kind: 'get', key }, options);
  const rights = { operation: 'range', privilege: 'user', keys: [{ ...span, right: 'read' }] } as const;
  if (backend.isAccessEnabled() !== false)
    await backend.authorize({ principal, address: principal.address ?? '' }, rights);
  const position = await findLockPosition(backend, { span, rules: 'native' }, { principal, timeoutMs, revision, own });
  // A repetition of the request may have written the key between the two reads.
  return position.holder?.key === key ? { ...position, own: position.holder, predecessor: undefined } : position;
}

/**
 * Removes the key of a request that lost its credentials or its rights while it waited. The caller can no longer do
 * that, and its key would take the lock and block the queue until its lease ends.
 *
 * The key is removed only while another one holds the lock. Otherwise a repetition of the request, with other
 * credentials, may have been granted it.
 */
export async function leaveLockQueue(
  backend: Backend,
  contender: LockContender,
  token: Revision,
  principal: Principal,
): Promise<void> {
  const { name, key } = contender;
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const { own, holder } = await readLockPosition(backend, contender, { principal });
    if (own?.createRevision !== token || holder === undefined || holder.key === own.key) return;
    const compare = [
      { key, createRevision: token },
      { key: `${name}/${holder.leaseId.toString(16)}`, createRevision: holder.createRevision },
    ];
    const transaction = { compare, success: [{ delete: key }] };
    if ((await backend.withClient(principal, (client) => client.txn(transaction))).succeeded) return;
  }
}
