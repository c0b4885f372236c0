// The identity of a data directory. `identity.json` holds the node id and a random `instanceId`, which peers
// compare. A directory never gets a second `instanceId`: a node that lost its data and returned under its old
// name could vote twice in one term.

import { toHex } from '../../base/bytes.js';
import type { Disk, Entropy, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { readJsonFile, writeJsonFile } from './json-file.js';

export interface DirectoryIdentity {
  readonly nodeId: NodeId;
  /** 32 random hexadecimal digits, chosen when the directory was first used. */
  readonly instanceId: string;
}

export interface DataDirectoryOptions {
  readonly disk: Disk;
  readonly entropy: Entropy;
  readonly nodeId: NodeId;
  /** The node is not yet in a cluster, so its id may change. Default false. */
  readonly isUnassigned?: boolean;
}

const identityPath = 'identity.json';
/**
 * Increment this whenever the layout of the directory or its stores changes. Otherwise older data would look
 * corrupt.
 */
const formatVersion = 2;

/**
 * Returns the directory's identity, creating it durably if the directory is new. The caller must hold the
 * lock (lock.ts). Throws `IDENTITY` for another node's directory, `FORMAT` for an older format,
 * `CORRUPT` for a corrupt or newer file, or `DISK`.
 */
export function openDataDirectory({ disk, entropy, nodeId, isUnassigned }: DataDirectoryOptions): DirectoryIdentity {
  const found = readIdentity(disk);
  if (found === undefined) {
    const identity = { nodeId, instanceId: toHex(entropy.bytes(16)) };
    writeJsonFile(disk, identityPath, formatVersion, identity);
    return identity;
  }
  const { nodeId: ownerId, instanceId } = found;
  if (ownerId !== nodeId && isUnassigned === true) {
    writeJsonFile(disk, identityPath, formatVersion, { nodeId, instanceId });
    return { nodeId, instanceId };
  }
  if (ownerId !== nodeId) {
    throw new KvorumError(
      'IDENTITY',
      `the data directory belongs to node ${ownerId}, not ${nodeId}: start it as ${ownerId}, or give ${nodeId} its own directory`,
      {
        details: { path: identityPath, nodeId: ownerId },
      },
    );
  }
  // A process killed just after the rename may have left the directory entry unsynced.
  disk.syncDirectorySync('.');
  return { nodeId, instanceId };
}

/** Whether a node has used the directory. */
export function hasIdentity(disk: Disk): boolean {
  return disk.existsSync(identityPath);
}

/** The directory's identity, or `undefined` if no node has used it. Throws `FORMAT`, `CORRUPT` or `DISK`. */
export function readIdentity(disk: Disk): DirectoryIdentity | undefined {
  const fields = readJsonFile(disk, identityPath, formatVersion);
  if (fields === undefined) return undefined;
  const { nodeId, instanceId } = fields;
  if (typeof nodeId !== 'string' || nodeId === '') throw malformedError('nodeId', 'a name');
  if (typeof instanceId !== 'string' || !/^[0-9a-f]{32}$/.test(instanceId)) {
    throw malformedError('instanceId', '32 hexadecimal digits');
  }
  return { nodeId, instanceId };
}

function malformedError(field: string, expected: string): KvorumError {
  const message = `${identityPath} is damaged: its "${field}" is not ${expected}; restore the data directory, or replace the member`;
  return new KvorumError('CORRUPT', message, { details: { path: identityPath, field } });
}
