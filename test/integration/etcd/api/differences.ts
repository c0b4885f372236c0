// The differences from etcd that the comparison allows. Each is listed in docs/reference/etcd-api.md.

import { bytes, type Call, type Message } from './requests.js';
import { mapMessage, type Event, type WatchResponse } from './store.js';

export const duplicateKey = '3 INVALID_ARGUMENT: etcdserver: duplicate key given in txn request';

/** The call for which etcd does what kvorum does for `call`. */
export function equivalentForEtcd({ method, request }: Call): Call {
  // Without an order, etcd sorts only the first `limit + 1` keys.
  const ordered = (part: Message): Message =>
    part['sort_order'] === 'None' && part['sort_target'] !== 'Key' ? { ...part, sort_order: 'Ascend' } : part;
  // In a transaction, etcd takes a negative revision for a compacted one.
  const latest = (part: Message): Message =>
    method === 'txn' && Number(part['revision']) < 0 ? { ...part, revision: 0 } : part;
  return { method, request: mapMessage(request, (part) => latest(ordered(part))) };
}

/**
 * Transactions without effect, of which etcd rejects at least one if `request` writes a key twice. etcd misses
 * a put in a deleted range that is open-ended, and a delete in a nested transaction after a put in another.
 */
export function duplicateProbes(request: Message): Call[] {
  const isOpen = ({ range_end }: Message): boolean => String(range_end) === '\0';
  const closed = mapMessage(request, (part) => (isOpen(part) ? { ...part, range_end: bytes('\xff\xff') } : part));
  const reverse = (steps: unknown): unknown[] => [...(steps as unknown[])].reverse();
  const reversed = mapMessage(closed, (part) =>
    'compare' in part ? { ...part, success: reverse(part['success']), failure: reverse(part['failure']) } : part,
  );
  const never = { key: bytes('a'), result: 'Less', version: 0 };
  return [closed, reversed].map((request_txn) => ({
    method: 'txn',
    request: { compare: [never], success: [{ request_txn }] },
  }));
}

/** Reduces the ids and the term of a header to whether they are set, and makes bytes readable. */
export function comparable(response: object): Message {
  const identities = ['cluster_id', 'member_id', 'raft_term'];
  const convert = ([name, value]: [string, unknown]): [string, unknown] => {
    if (identities.includes(name)) return [name, value !== '0'];
    return [name, Buffer.isBuffer(value) ? value.toString('latin1') : value];
  };
  return mapMessage(response, (part) => Object.fromEntries(Object.entries(part).map(convert)));
}

/** Rounds the time that a lease has left to hours, because it depends on the moment of the call. */
export function withoutClock({ method }: Call, response: Message): Message {
  const seconds = Number(response['TTL']);
  const isRemaining = method === 'leaseKeepAlive' || method === 'leaseTimeToLive';
  return isRemaining && seconds > 0 ? { ...response, TTL: `${Math.ceil(seconds / 3_600)} h` } : response;
}

/** etcd lists leases, and the keys of a lease, in random order. */
export function sorted(response: Message): Message {
  const { keys, leases } = response as { keys?: Buffer[]; leases?: { ID: string }[] };
  if (keys !== undefined) return { ...response, keys: [...keys].sort((a, b) => a.compare(b)) };
  if (leases === undefined) return response;
  return { ...response, leases: [...leases].sort((a, b) => Number(a.ID) - Number(b.ID)) };
}

/**
 * The output of a watch without its headers and the grouping of its events, which depend on timing. Events of
 * the compacted revision are left out: etcd has lost their previous values, and in some versions the deletions.
 */
export function watchOutput(responses: readonly WatchResponse[], compacted: number): Message[] {
  const isKept = ({ kv }: Event): boolean => Number(kv.mod_revision) !== compacted;
  return responses
    .flatMap((response): object[] =>
      response.events.length > 0 ? response.events.filter(isKept) : [{ ...response, header: undefined }],
    )
    .map(comparable);
}
