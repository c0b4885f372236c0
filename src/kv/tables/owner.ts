// Ownership of sessions and leases. The owner is the principal that created the session or lease, and no
// other principal may use it. A session or lease that was created anonymously has no owner, and any client
// may use it. The same holds for one created before the format level that introduced principals, so that
// clients keep their sessions and leases through the upgrade.

import type { ByteString } from '../../base/bytes.js';
import { kvLimits, type PrincipalName } from '../commands.js';
import { corrupt } from '../records/schema.js';

/** The owner of a shared lease, which every principal may use. No identity has this name. */
export const sharedOwner: PrincipalName = '*';

/** An undefined `owner` allows all principals. An undefined `principal` is anonymous. */
export function mayUse(owner: PrincipalName | undefined, principal: PrincipalName | undefined): boolean {
  return owner === undefined || owner === principal || owner === sharedOwner;
}

/** Counts sessions or leases by their owner. */
export class OwnerCounts {
  private readonly counts = new Map<PrincipalName | undefined, number>();

  of(owner: PrincipalName | undefined): number {
    return this.counts.get(owner) ?? 0;
  }

  add(owner: PrincipalName | undefined, by: 1 | -1): void {
    const count = this.of(owner) + by;
    if (count === 0) this.counts.delete(owner);
    else this.counts.set(owner, count);
  }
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
    throw corrupt(storeKey, `has an invalid owner at byte ${at}`);
  }
  return record.toString('latin1', at + 1, at + 1 + length);
}
