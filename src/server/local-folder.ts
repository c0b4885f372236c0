// What commands do with the data folder of a node on the same machine, by its path. The node may be running:
// nothing is written.

import { KvorumError } from '../base/errors.js';
import { refuseLegacyDirectory } from '../legacy/directory.js';
import { NodeDisk } from '../storage/disk/node-disk.js';
import { readOnlyDisk } from '../storage/disk/read-only-disk.js';
import { checkNoMember } from './backup/restore-node.js';
import { readFormationRecord } from './cluster/formation-record.js';
import { readOwnFolder, type OwnFolder } from './life/own-folder.js';
import { systemClock, systemEntropy } from './platform.js';
import { makeToken, tokenLife } from './members/token.js';

/** As `readOwnFolder`. */
export function ownFolderAt(dataDirectory: string): OwnFolder | undefined {
  refuseLegacyDirectory(dataDirectory);
  return readOwnFolder(new NodeDisk(dataDirectory));
}

/** As `checkNoMember`. */
export function checkNoMemberAt(dataDirectory: string): void {
  refuseLegacyDirectory(dataDirectory);
  checkNoMember(readOnlyDisk(new NodeDisk(dataDirectory)));
}

/**
 * A token that lets a node join: who can read the secret of the cluster there is one who may let others in.
 * Throws `INVALID_ARGUMENT` for a time that is too long, `CONFIG` where no member has its folder.
 */
export function makeJoinToken(dataDirectory: string, lifeMs: number = tokenLife.defaultMs): string {
  if (lifeMs > tokenLife.maxMs) {
    throw new KvorumError(
      'INVALID_ARGUMENT',
      'a token is good for 7 days at most: make it when it is needed',
    );
  }
  const record = readFormationRecord(new NodeDisk(dataDirectory));
  if (record === undefined) {
    const fact = `${dataDirectory} is not the data folder of a member of a cluster`;
    throw new KvorumError('CONFIG', `${fact}: give that of a node that runs on this machine`);
  }
  return makeToken(record.secret, systemClock, systemEntropy, lifeMs);
}
