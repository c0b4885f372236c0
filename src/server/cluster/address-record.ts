// Reads and writes `addresses.json`, in which a node remembers its cluster file and the edits that the log does
// not have yet (address-rule.ts).

import { isDeepStrictEqual } from 'node:util';
import type { Disk } from '../../base/env.js';
import { isNoSpace } from '../../storage/disk/errno.js';
import { readIdentity } from '../../storage/data-dir/identity.js';
import { readJsonFile, writeJsonFile } from '../../storage/data-dir/json-file.js';
import type { Member } from '../../wire/clients/responses.js';
import { decodeMembers, initialMembers } from '../../wire/commands/members.js';
import {
  applyClusterFile,
  noAddressState,
  type AddressChoice,
  type AddressState,
  type LoggedAddresses,
} from './address-rule.js';
import type { ClusterRecord } from './cluster-record.js';

const recordPath = 'addresses.json';
const formatVersion = 1;

/** The addresses in a member's `cluster.json`. */
export function loggedAddresses({ bootstrap, members }: ClusterRecord): LoggedAddresses {
  const applied = members === undefined ? initialMembers(bootstrap) : decodeMembers(members.payload);
  return { index: members?.index ?? 0, members: applied.members, bootstrapMembers: bootstrap.members };
}

/** The state after reading `file`. Writes nothing. Throws `CONFIG` if an address is in doubt, or `CORRUPT`. */
export function computeAddressState(
  disk: Disk,
  record: ClusterRecord | undefined,
  file: readonly Member[],
  choice: AddressChoice | undefined,
  startAddress?: string,
): AddressState {
  const listed = file.map(({ nodeId, address }) => ({ nodeId, address }));
  const logged = record && { ...loggedAddresses(record), ownId: record.memberId ?? readIdentity(disk)?.nodeId };
  return applyClusterFile(readAddressState(disk), listed, logged, choice, startAddress);
}

/** A full disk must not stop the node. The next start derives the state again from the earlier one. */
export function saveAddressState(disk: Disk, state: AddressState): void {
  // The file has no field for a value that is `undefined`.
  if (isDeepStrictEqual(JSON.parse(JSON.stringify(state)), readAddressState(disk))) return;
  try {
    writeJsonFile(disk, recordPath, formatVersion, { ...state });
  } catch (error) {
    if (!isNoSpace(error)) throw error;
  }
}

function readAddressState(disk: Disk): AddressState {
  // The checksum shows that `saveAddressState` wrote the fields.
  return (readJsonFile(disk, recordPath, formatVersion) as AddressState | undefined) ?? noAddressState;
}
