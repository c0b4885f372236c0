// Makes the data folder of the first node of a restored cluster: a store out of the backup, and the record of
// a new cluster whose only voter is this node. The others of the cluster file are taken in by it once it
// runs, and get everything from it. A crash on the way leaves no member: the next start with a backup begins
// anew, and one without is refused (restore-marker.ts).

import { toHex } from '../../base/bytes.js';
import type { Disk, Entropy, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { thisSoftware } from '../../kv/format-level.js';
import type { Stores } from '../../kv/store.js';
import { firstCurrent, readCurrent } from '../../storage/folder/current.js';
import { openDataFolder } from '../../storage/folder/data-folder.js';
import { walExists } from '../../storage/wal/wal.js';
import { readFormationRecord, writeFormationRecord } from '../cluster/formation-record.js';
import { fieldLimits } from '../../wire/limits.js';
import { ClusterSecret } from '../peers/secret.js';
import { systemClock } from '../platform.js';
import { markRestore, unmarkRestore } from './restore-marker.js';
import { restoreStore, type RestoredStore } from './restore.js';

export interface RestoreNodeOptions {
  readonly disk: Disk;
  readonly stores: Stores;
  readonly entropy: Entropy;
  readonly nodeId: NodeId;
  readonly address: string;
  /** The other nodes of the cluster file. */
  readonly others: readonly NodeId[];
  readonly backup: AsyncIterable<Uint8Array>;
}

const idBytes = 16;

/**
 * Throws `CONFIG` unless this is the one node of the cluster file that may begin a cluster: that with the
 * smallest id, as at a first start (server/life/forming.ts). Nobody is asked, so it holds for nodes that
 * start at once or cannot reach each other, and no stranger has a say.
 */
export function checkMayRestore(nodeId: NodeId, members: readonly { readonly nodeId: NodeId }[]): void {
  const [first] = members.map((member) => member.nodeId).sort();
  if (first === nodeId) return;
  const fact = `only node ${first}, the smallest id of the cluster file, may restore a backup`;
  const advice = `give the backup to ${first}, and start ${nodeId} empty and without --restore`;
  const otherwise = `if there is no ${first} any more, take it out of the cluster file of every node`;
  throw new KvorumError(
    'CONFIG',
    `${fact}, since two that did would be two clusters: ${advice}; ${otherwise}`,
  );
}

/**
 * Throws `CONFIG` for a folder that is or was a member's: its store may be the only one. A restore that was
 * interrupted leaves a store and nothing else of a member, so it may begin again.
 */
export function checkNoMember(disk: Disk): void {
  if (readFormationRecord(disk) !== undefined) {
    const advice = 'give it an empty one; to start the node on what it has, leave out --restore';
    throw new KvorumError('CONFIG', `the data folder is that of a member of a cluster already: ${advice}`);
  }
  if (readCurrent(disk) !== undefined || walExists(disk, firstCurrent.log)) {
    const fact = 'the data folder holds what a member has stored, though its cluster.json is gone';
    throw new KvorumError(
      'CONFIG',
      `${fact}: give it an empty one, and keep this one until it is not needed`,
    );
  }
}

/**
 * Durable when it resolves. Rejects with `CONFIG` for the folder of a member, with `CORRUPT` or `FORMAT` for
 * a backup that cannot be used, and with `DISK`.
 */
export async function restoreNode(options: RestoreNodeOptions): Promise<void> {
  const { disk, stores, entropy, nodeId, address, others, backup } = options;
  checkNoMember(disk);
  markRestore(disk);
  const { instanceId } = openDataFolder({ disk, entropy, nodeId });
  const { formatLevel, header } = await restoreFirstStore(stores, backup);
  const clusterId = toHex(entropy.bytes(idBytes));
  const earlierIds = [...header.earlierIds, header.clusterId].slice(-fieldLimits.earlierClustersMax);
  const formation = { clusterId, members: [{ nodeId, instanceId, address }], formatLevel, earlierIds };
  const secret = ClusterSecret.draw(entropy);
  writeFormationRecord(disk, { state: 'forming', formation, secret, admits: others });
  unmarkRestore(disk);
}

/** Makes the store that an empty node begins with. */
export function restoreFirstStore(stores: Stores, backup: AsyncIterable<Uint8Array>): Promise<RestoredStore> {
  const pieces = backup[Symbol.asyncIterator]();
  const wallTimeMs = Math.round(systemClock.wallMs());
  return new Promise((resolve, reject) => {
    const read: Parameters<typeof restoreStore>[0]['read'] = (done) => {
      pieces.next().then(
        ({ value }) => setImmediate(done, undefined, value as Uint8Array | undefined),
        (error: unknown) => setImmediate(done, error as Error, undefined),
      );
    };
    const options = { stores, storeName: firstCurrent.store, software: thisSoftware, wallTimeMs, read };
    restoreStore(options, (error, restored) => {
      if (restored === undefined) reject(error ?? new Error('nothing was restored'));
      else resolve(restored);
    });
  });
}
