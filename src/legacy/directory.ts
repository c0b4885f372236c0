// Recognises a data directory of the first release, whose data must be migrated, and reads its JSON
// files. This code never writes to the directory.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { shellCommand } from '../base/printed-command.js';
import { KvorumError } from '../base/errors.js';
import { NodeDisk } from '../storage/disk/node-disk.js';
import { readOnlyDisk } from '../storage/disk/read-only-disk.js';
import { readJsonFile } from '../storage/data-dir/json-file.js';

export interface LegacyMember {
  readonly nodeId: string;
  readonly clusterId: string;
}

const fileFormatVersion = 1;

/**
 * Whether the directory belongs to the legacy release. One of the two files is enough, so a directory with
 * one corrupt file is still recognised and left untouched.
 */
export function isLegacyDirectory(dataDirectory: string): boolean {
  return ['identity.json', 'cluster.json'].some((name) => {
    try {
      return /^\{\s*"formatVersion": 1,/.test(readFileSync(join(dataDirectory, name), 'latin1'));
    } catch {
      return false;
    }
  });
}

/** Throws `CORRUPT` for a missing or corrupt file, and `CONFIG` if the node never joined a cluster. */
export function readLegacyMember(dataDirectory: string): LegacyMember {
  const disk = readOnlyDisk(new NodeDisk(dataDirectory));
  const nodeId = readJsonFile(disk, 'identity.json', fileFormatVersion)?.['nodeId'];
  if (typeof nodeId !== 'string') throw missingFileError(dataDirectory, 'identity.json');
  const record = readJsonFile(disk, 'cluster.json', fileFormatVersion);
  if (record === undefined && disk.existsSync('current.json')) throw missingFileError(dataDirectory, 'cluster.json');
  if (record?.['state'] !== 'formed') {
    throw new KvorumError(
      'CONFIG',
      `${dataDirectory} was created by the first release (data format 1) for a node that never joined a cluster: it holds no data, remove it`,
    );
  }
  // Without `current.json`, an old store that a snapshot has replaced could be mistaken for the current
  // store.
  if (record['namesPair'] === true && !disk.existsSync('current.json')) {
    throw missingFileError(dataDirectory, 'current.json');
  }
  const { clusterId } = record['formation'] as { readonly clusterId: string };
  return { nodeId, clusterId };
}

/**
 * Rejects a directory of the first release by throwing `FORMAT` with the migration steps. It also throws the
 * errors of `readLegacyMember`. Does nothing for any other directory.
 */
export function rejectLegacyDirectory(dataDirectory: string): void {
  if (!isLegacyDirectory(dataDirectory)) return;
  const { nodeId } = readLegacyMember(dataDirectory);
  const steps = [
    `${dataDirectory} holds data of the first release (data format 1), which must be migrated; nothing was changed.`,
    '1. Stop all nodes.',
    `2. Save a majority of them, each to its own file: ${shellCommand`kvorum backup save ${`${nodeId}.backup`} --data-dir ${dataDirectory}`} (and so on).`,
    '3. Find the backup with the highest term and index: kvorum backup verify FILES.',
    '4. Restore that one: start every node on an empty data directory, the one with the smallest id with --restore FILE.',
    'Keys, history, versions and revisions stay the same. See docs/operations/upgrading.md.',
  ];
  throw new KvorumError('FORMAT', steps.join(' '), {
    details: { path: 'identity.json', found: fileFormatVersion, known: 2 },
  });
}

function missingFileError(dataDirectory: string, name: string): KvorumError {
  return new KvorumError('CORRUPT', `${join(dataDirectory, name)} is missing: use another node's data directory`, {
    details: { path: name },
  });
}
