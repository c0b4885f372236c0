// Read-only access to a local node's data directory for CLI commands. The node may be running.

import { realpathSync, statSync } from 'node:fs';
import { KvorumError } from '../base/errors.js';
import { shellCommand } from '../base/printed-command.js';
import { rejectLegacyDirectory } from '../legacy/directory.js';
import { hasAnonymousClientsMarker } from '../storage/data-dir/anonymous-marker.js';
import { hasIdentity } from '../storage/data-dir/identity.js';
import { NodeDisk } from '../storage/disk/node-disk.js';
import { readOnlyDisk } from '../storage/disk/read-only-disk.js';
import type { Member } from '../wire/clients/responses.js';
import { checkNotMemberDirectory } from './backup/restore-node.js';
import { loggedAddresses, computeAddressState } from './cluster/address-record.js';
import { resolveAddress, type AddressChoice } from './cluster/address-rule.js';
import { readClusterRecord } from './cluster/cluster-record.js';
import { readLocalMember, type LocalMember } from './lifecycle/join.js';
import { readStartRecord } from './lifecycle/start-record.js';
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

/**
 * The cluster file that the member in this directory last ran with. Throws `CONFIG` if that file is gone, if the
 * member needs one and does not know which, or if the directory is a copy, which must not write to the original's backups.
 */
export function findClusterFileAt(
  dataDirectory: string,
  { record }: LocalMember,
  mayDrop: boolean,
): string | undefined {
  const disk = new NodeDisk(dataDirectory);
  const start = readStartRecord(disk);
  const path = start?.clusterFile;
  const original = start?.dataDirectory;
  const isCopy =
    original !== undefined &&
    hasIdentity(new NodeDisk(original)) &&
    realpathSync(original) !== realpathSync(dataDirectory);
  if (path !== undefined && isCopy) {
    if (mayDrop) return undefined;
    throw new KvorumError(
      'CONFIG',
      `${dataDirectory} is a copy of ${original}: give ${shellCommand`--cluster ${path}`} if it replaces that directory, or --drop-settings to run it without the original's settings and backups`,
    );
  }
  if (path !== undefined && statSync(path, { throwIfNoEntry: false })?.isFile() === true) return path;
  // Without a record, the marker still shows whether the last run required certificates.
  const hadTls = start === undefined && record.state === 'formed' && !hasAnonymousClientsMarker(disk);
  if (mayDrop || (path === undefined && !hadTls)) return undefined;
  const cause = path === undefined ? 'TLS' : `the cluster file ${path}, which is gone`;
  throw new KvorumError(
    'CONFIG',
    `this node last ran with ${cause}: give its cluster file with --cluster, or start it once with --drop-settings to use the default settings`,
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
