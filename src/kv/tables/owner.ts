// Ownership of sessions and leases. The owner is the principal that created the session or lease, and no
// other principal may use it. A session or lease that was created anonymously has no owner, and any client
// may use it. The same holds for one created before the format level that introduced principals, so that
// clients keep their sessions and leases through the upgrade.

import type { ByteString } from '../../base/bytes.js';
import { principalToUserName } from '../access/model.js';
import { kvLimits, type PrincipalName } from '../commands.js';
import { corruptRecordError } from '../records/schema.js';

/**
 * The prefix of the owner of a shared lease, which every principal may use. No identity starts with this
 * character.
 */
const sharedOwnerPrefix = '*';
/** The prefix of a token's principal on a cluster without TLS (`tokenUri`). */
const anyClusterPrefix = 'kvorum://*/';

/** The owner to record for a shared lease, so that the lease counts against the lease limit of `grantor`. */
export function sharedOwner(grantor: PrincipalName | undefined): PrincipalName {
  return grantor === undefined ? sharedOwnerPrefix : `${sharedOwnerPrefix}/user/${principalToUserName(grantor) ?? ''}`;
}

/**
 * The owner of a restored TTL lease. The new cluster may have other users, so the lease is shared, and counts against no
 * user's limit.
 */
export const restoredOwner: PrincipalName = `${sharedOwnerPrefix}/restored`;

export function isSharedOwner(owner: PrincipalName | undefined): boolean {
  return owner?.startsWith(sharedOwnerPrefix) === true;
}

/**
 * Whether `principal` is the owner. Turning TLS on or off changes the principal of a user's tokens, so the
 * same user name under the wildcard cluster also matches. The user thus keeps its sessions and leases.
 */
export function isOwner(owner: PrincipalName | undefined, principal: PrincipalName | undefined): boolean {
  if (owner === principal) return true;
  if (owner === undefined || principal === undefined) return false;
  const hasWildcard = owner.startsWith(anyClusterPrefix) || principal.startsWith(anyClusterPrefix);
  return hasWildcard && principalToUserName(owner) === principalToUserName(principal);
}

/** An undefined `owner` allows all principals. An undefined `principal` is anonymous. */
export function mayUseOwned(owner: PrincipalName | undefined, principal: PrincipalName | undefined): boolean {
  return owner === undefined || isOwner(owner, principal) || isSharedOwner(owner);
}

/** Counts sessions or leases by the user that they count against. */
export class OwnerCounts {
  private readonly countsByQuotaKey = new Map<string | undefined, number>();

  countFor(owner: PrincipalName | undefined): number {
    return this.countsByQuotaKey.get(quotaKey(owner)) ?? 0;
  }

  /** Each count with its user's name or, for an owner that is no user, with that owner. */
  entries(): Iterable<[string | undefined, number]> {
    return this.countsByQuotaKey.entries();
  }

  add(owner: PrincipalName | undefined, by: 1 | -1): void {
    const count = this.countFor(owner) + by;
    if (count === 0) this.countsByQuotaKey.delete(quotaKey(owner));
    else this.countsByQuotaKey.set(quotaKey(owner), count);
  }
}

/** The name of the user that an owner counts against or, for an owner that is no user, that owner. */
export function quotaKey(owner: PrincipalName | undefined): string | undefined {
  return principalToUserName(owner === sharedOwnerPrefix ? undefined : owner) ?? owner;
}

/** The encoded size of an owner, which also counts against a table's limit. */
export function ownerBytes(owner: PrincipalName | undefined): number {
  return owner === undefined ? 0 : 1 + owner.length;
}

/** Writes a u8 length and the name, or nothing if there is no owner. Returns the end offset. */
export function writeOwner(into: Buffer, at: number, owner: PrincipalName | undefined): number {
  if (owner === undefined) return at;
  into[at] = owner.length;
  return at + 1 + into.write(owner, at + 1, 'latin1');
}

/** Reads the owner at offset `at` of a record that ends at `end`. Throws CORRUPT. */
export function readOwner(record: Buffer, at: number, end: number, storeKey: ByteString): PrincipalName {
  const length = at < end ? (record[at] as number) : 0;
  if (length === 0 || length > kvLimits.principalBytesMax || at + 1 + length > end) {
    throw corruptRecordError(storeKey, `has an invalid owner at byte ${at}`);
  }
  return record.toString('latin1', at + 1, at + 1 + length);
}
