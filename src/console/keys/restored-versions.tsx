// Builds the transaction that gives keys their earlier versions, with the rules of `undo` for TTLs and leases. It never
// restores an expiring key as a permanent one, and leaves alone a key that a client holds with a lease.

import type { VNode } from 'preact';
import type { Entry } from '../data/entries.js';
import { readLeases, type Lease } from '../data/leases.js';
import { formatKey, toBytesField, type ByteString } from '../text/bytes.js';
import { pluralize } from '../text/format.js';
import { Notice } from '../ui/parts.js';
import type { ConditionalWrites } from './indexed-writes.js';

export interface Difference {
  readonly key: ByteString;
  readonly pastEntry: Entry | undefined;
  readonly currentEntry: Entry | undefined;
}

/** The fields of a put that decide when its key expires. */
type Expiry = { readonly ttlMs?: number; readonly lease?: number; readonly keepLease?: true };

export interface RestorePlan {
  readonly restored: readonly (Difference & { readonly expiry: Expiry })[];
  readonly leftOut: readonly Difference[];
  /** They fail if any of the keys has changed since it was read. */
  readonly writes: ConditionalWrites;
}

export const leftOutReason = 'a client holds the key with a lease, or the earlier lease or TTL has ended or is gone';

const ttlMsMin = 1_000;
const ttlMsMax = 400 * 86_400_000;
const namedKeysMax = 10;

export async function planRestores(differences: readonly Difference[]): Promise<RestorePlan> {
  const entries = differences.flatMap(({ pastEntry, currentEntry }) => [pastEntry, currentEntry]);
  const leases = await readLeases(entries.map((entry) => entry?.leaseId ?? 0));
  const planned = differences.map((one) => ({ ...one, expiry: chooseExpiry(one, leases) }));
  const restored = planned.flatMap(({ expiry, ...one }) => (expiry === undefined ? [] : [{ ...one, expiry }]));
  const compare = restored.map(({ key, currentEntry }) => ({
    ...toBytesField('key', key),
    ...(currentEntry === undefined ? { exists: false } : { modRevision: currentEntry.modRevision }),
  }));
  const success = restored.map(({ key, pastEntry, expiry }) =>
    pastEntry === undefined
      ? toBytesField('delete', key)
      : { ...toBytesField('put', key), ...toBytesField('value', pastEntry.value), ...expiry },
  );
  return { restored, leftOut: planned.filter(({ expiry }) => expiry === undefined), writes: { compare, success } };
}

/** `undefined` if the key must stay as it is. */
function chooseExpiry({ pastEntry, currentEntry }: Difference, leases: ReadonlyMap<number, Lease>): Expiry | undefined {
  const [pastId, currentId] = [pastEntry?.leaseId ?? 0, currentEntry?.leaseId ?? 0];
  const [past, current] = [leases.get(pastId), leases.get(currentId)];
  if (pastId !== 0 && pastId === currentId) return { keepLease: true };
  if (current !== undefined && current.holdsTtlKeys !== true) return undefined;
  if (pastId === 0) return {};
  if (past === undefined || past.remainingMs <= 0) return undefined;
  if (past.holdsTtlKeys === true) return { ttlMs: toTtlMs(past.remainingMs) };
  // The holder of a deleted lock or claim has given it up, and would never release a restored one.
  return currentEntry === undefined ? undefined : { lease: pastId };
}

/**
 * A TTL is rounded up by at most 5%, so up to there the longest `ttlMs` covers what its writer asked for. A longer time,
 * which only the copy of an etcd lease has, is left for the node to refuse.
 */
function toTtlMs(remainingMs: number): number {
  return remainingMs > 1.05 * ttlMsMax ? remainingMs : Math.min(Math.max(remainingMs, ttlMsMin), ttlMsMax);
}

/** What the plan does beyond writing the values. */
export function RestoreConsequences({ plan: { restored, leftOut } }: { readonly plan: RestorePlan }): VNode {
  const countOf = (matches: (one: RestorePlan['restored'][number]) => boolean): number =>
    restored.filter(matches).length;
  const changes = [
    [countOf(({ expiry }) => expiry.ttlMs !== undefined), 'the time that the earlier TTL has left'],
    [countOf(({ expiry }) => expiry.lease !== undefined), 'the earlier lease'],
    [
      countOf(({ pastEntry, currentEntry }) => pastEntry?.leaseId === 0 && Boolean(currentEntry?.leaseId)),
      'no TTL, as at that revision',
    ],
  ] as const;
  return (
    <>
      {changes.map(([count, expiry]) => count > 0 && <p>{`${pluralize(count, 'key')} will have ${expiry}.`}</p>)}
      {leftOut.length > 0 && (
        <Notice tone="warn">
          <span>
            It leaves out {pluralize(leftOut.length, 'leased key')}, because {leftOutReason}:{' '}
            <code>
              {leftOut
                .slice(0, namedKeysMax)
                .map(({ key }) => formatKey(key))
                .join(', ')}
            </code>
            {leftOut.length > namedKeysMax && ' and more'}.
          </span>
        </Notice>
      )}
    </>
  );
}
