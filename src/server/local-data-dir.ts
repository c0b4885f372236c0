// Read-only access to a local node's data directory for CLI commands. The node may be running.

import { KvorumError } from '../base/errors.js';
import { rejectLegacyDirectory } from '../legacy/directory.js';
import { AccessControlMarker } from '../storage/data-dir/access-marker.js';
import { NodeDisk } from '../storage/disk/node-disk.js';
import { readOnlyDisk } from '../storage/disk/read-only-disk.js';
import type { Member } from '../wire/clients/responses.js';
import { checkNotMemberDirectory } from './backup/restore-node.js';
import { loggedAddresses, computeAddressState } from './cluster/address-record.js';
import { resolveAddress, type AddressChoice } from './cluster/address-rule.js';
import { readClusterRecord } from './cluster/cluster-record.js';
import { readLocalMember, type LocalMember } from './lifecycle/join.js';
import { systemClock, systemEntropy } from './platform.js';
import { createJoinToken, tokenTtl } from './members/token.js';

/** Calls `readLocalMember` on the directory at this path. */
export function readLocalMemberAt(dataDirectory: string): LocalMember | undefined {
  rejectLegacyDirectory(dataDirectory);
  return readLocalMember(new NodeDisk(dataDirectory));
}

/** The member's own logged address, after the edits in `file`. Throws `CONFIG` if an address is in doubt. */
export function readLocalAddressAt(
  dataDirectory: string,
  file: readonly Member[],
  choice: AddressChoice | undefined,
): Pick<LocalMember, 'address' | 'hasLoggedAddress'> | undefined {
  const disk = new NodeDisk(dataDirectory);
  const local = readLocalMember(disk);
  if (local === undefined) return undefined;
  const state = computeAddressState(disk, local.record, file, choice);
  const { members } = loggedAddresses(local.record);
  const own = members.find(({ nodeId }) => nodeId === local.nodeId);
  return { address: own && resolveAddress(state, members, own), hasLoggedAddress: local.hasLoggedAddress };
}

/** Calls `checkNotMemberDirectory` on the directory at this path. */
export function checkNotMemberDirectoryAt(dataDirectory: string): void {
  rejectLegacyDirectory(dataDirectory);
  checkNotMemberDirectory(readOnlyDisk(new NodeDisk(dataDirectory)));
}

/** Throws `CONFIG` if the directory was restored without initial access, and its node has not started yet. */
export function checkRestoredWithAccessAt(dataDirectory: string): void {
  const disk = new NodeDisk(dataDirectory);
  const record = readClusterRecord(disk);
  if (record?.state !== 'forming' || record.admittedNodes === undefined || new AccessControlMarker(disk).isSet) return;
  throw new KvorumError(
    'CONFIG',
    `${dataDirectory} was restored without --initial-access: empty it and restore again with that option, or start without it`,
  );
}

/**
 * Creates a join token. Read access to the cluster secret in the data directory is the authorization. Throws
 * `INVALID_ARGUMENT` if the TTL is too long, and `CONFIG` if the directory is not a member's.
 */
export function makeJoinToken(dataDirectory: string, ttlMs: number = tokenTtl.defaultMs): string {
  if (ttlMs > tokenTtl.maxMs) {
    throw new KvorumError(
      'INVALID_ARGUMENT',
      'a token can be valid for 7 days at most: create it closer to when it is needed',
    );
  }
  const record = readClusterRecord(new NodeDisk(dataDirectory));
  if (record === undefined) {
    throw new KvorumError(
      'CONFIG',
      `${dataDirectory} is not the data directory of a cluster member: pass the directory of a node that runs on this machine`,
    );
  }
  return createJoinToken(record.secret, systemClock, systemEntropy, ttlMs);
}
