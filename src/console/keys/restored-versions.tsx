// Builds the transaction that gives keys their earlier versions, and describes what it does to their TTLs and leases.

import type { VNode } from 'preact';
import type { Entry } from '../data/entries.js';
import { readLeases } from '../data/leases.js';
import { formatKey, toBytesField, type ByteString } from '../text/bytes.js';
import { pluralize } from '../text/format.js';
import { Notice } from '../ui/parts.js';
import type { ConditionalWrites } from './indexed-writes.js';
import { chooseExpiry, type Expiry } from './restored-expiry.js';

export interface Difference {
  readonly key: ByteString;
  readonly pastEntry: Entry | undefined;
  readonly currentEntry: Entry | undefined;
}

export interface RestorePlan {
  readonly restored: readonly (Difference & { readonly expiry: Expiry })[];
  readonly leftOut: readonly Difference[];
  /** They fail if any of the keys has changed since it was read. */
  readonly writes: ConditionalWrites;
}

export const leftOutReason =
  'a client holds the key with a lease, the earlier lease or TTL has ended, or you may not see one of them';

const namedKeysMax = 10;

export async function planRestores(differences: readonly Difference[]): Promise<RestorePlan> {
  const entries = differences.flatMap(({ pastEntry, currentEntry }) => [pastEntry, currentEntry]);
  const leases = await readLeases(entries.map((entry) => entry?.leaseId ?? 0));
  const planned = differences.map((one) => ({ ...one, expiry: chooseExpiry(one.pastEntry, one.currentEntry, leases) }));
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
