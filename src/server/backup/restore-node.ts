// Creates the data directory of a restored cluster's first node: a store built from the backup, and the
// record of a new cluster whose only voter is this node. Once running, it adds the other nodes of the cluster
// file and replicates the data to them.
//
// After a crash midway the node is not a member. The next start with a backup starts over, and a start
// without one is rejected (restore-marker.ts).

import { toHex } from '../../base/bytes.js';
import type { Disk, Entropy, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { majorityOf } from '../../base/failure-tolerance.js';
import type { LeasedKeyCounts } from '../../kv/backup/types.js';
import { currentFormatSupport } from '../../kv/format-level.js';
import type { StoreManager } from '../../kv/store.js';
import { writeAccessMarker } from '../../storage/data-dir/access-marker.js';
import { initialCurrentFile, readCurrentFile } from '../../storage/data-dir/current.js';
import { openDataDirectory } from '../../storage/data-dir/identity.js';
import { walExists } from '../../storage/wal/wal.js';
import { readClusterRecord, writeClusterRecord } from '../cluster/cluster-record.js';
import { fieldLimits } from '../../wire/limits.js';
import { ClusterSecret } from '../peers/secret.js';
import { systemClock } from '../platform.js';
import { markRestore, unmarkRestore } from './restore-marker.js';
import { restoreStore, type RestoredStore, type RestoreOptions } from './restore.js';

export interface RestoreNodeOptions extends Pick<RestoreOptions, 'initialAccess' | 'plan'> {
  readonly disk: Disk;
  readonly stores: StoreManager;
  readonly entropy: Entropy;
  readonly nodeId: NodeId;
  readonly address: string;
  /** The other nodes of the cluster file. */
  readonly otherMemberIds: readonly NodeId[];
  readonly backup: AsyncIterable<Uint8Array>;
  /** Allows a salvaged backup. Default `false`. */
  readonly acceptDataLoss?: boolean | undefined;
}

const randomIdBytes = 16;

/**
 * Throws `CONFIG` unless this node has the smallest id in the cluster file, the same rule as for bootstrap
 * (server/lifecycle/bootstrap.ts). The check needs no network, so it holds when nodes start concurrently or are
 * partitioned, and an attacker cannot influence it.
 */
export function checkMayRestore(nodeId: NodeId, members: readonly { readonly nodeId: NodeId }[]): void {
  const [first] = members.map((member) => member.nodeId).sort();
  if (first === nodeId) return;
  throw new KvorumError(
    'CONFIG',
    `only node ${first}, the smallest id in the cluster file, may restore a backup, because two restores would create two clusters: restore it on ${first}, and start ${nodeId} empty and without --restore; if ${first} no longer exists, remove it from every node's cluster file`,
  );
}

/**
 * Throws `CONFIG` if the directory belongs or belonged to a member, whose store may be the only copy. An
 * interrupted restore leaves only a store, so it passes and can be retried.
 */
export function checkNotMemberDirectory(disk: Disk): void {
  if (readClusterRecord(disk) !== undefined) {
    throw new KvorumError(
      'CONFIG',
      'the data directory already belongs to a cluster member: restore into an empty directory, or run kvorum start without --restore to use its existing data',
    );
  }
  if (readCurrentFile(disk) !== undefined || walExists(disk, initialCurrentFile.log)) {
    throw new KvorumError(
      'CONFIG',
      "the data directory holds a member's data, although its cluster.json is missing: restore into an empty directory, and keep this one until it is no longer needed",
    );
  }
}

/**
 * The result is durable when this resolves. Rejects with `CONFIG` for a member's directory, `CORRUPT` or
 * `FORMAT` for an unusable backup, and `DISK` for I/O errors.
 */
export async function restoreNode(options: RestoreNodeOptions): Promise<LeasedKeyCounts> {
  const { disk, stores, entropy, nodeId, address, otherMemberIds, backup } = options;
  checkNotMemberDirectory(disk);
  markRestore(disk);
  const { instanceId } = openDataDirectory({ disk, entropy, nodeId });
  const { formatLevel, header, leasedKeyCounts } = await restoreAsInitialStore(
    stores,
    backup,
    options.acceptDataLoss,
    options.initialAccess,
    options.plan,
  );
  const clusterId = toHex(entropy.bytes(randomIdBytes));
  const earlierIds = [...header.earlierIds, header.clusterId].slice(-fieldLimits.earlierClustersMax);
  const bootstrap = { clusterId, members: [{ nodeId, instanceId, address }], formatLevel, earlierIds };
  const secret = ClusterSecret.generate(entropy);
  if (options.initialAccess !== undefined) writeAccessMarker(disk);
  const copiesMin = majorityOf(1 + otherMemberIds.length);
  writeClusterRecord(disk, { state: 'forming', bootstrap, secret, admittedNodes: otherMemberIds, copiesMin });
  unmarkRestore(disk);
  return leasedKeyCounts;
}

/** Restores the backup under the store name that a new node opens first. */
export function restoreAsInitialStore(
  stores: StoreManager,
  backup: AsyncIterable<Uint8Array>,
  acceptDataLoss = false,
  initialAccess?: RestoreOptions['initialAccess'],
  plan?: RestoreOptions['plan'],
): Promise<RestoredStore> {
  const chunks = backup[Symbol.asyncIterator]();
  const wallTimeMs = Math.round(systemClock.wallMs());
  return new Promise((resolve, reject) => {
    const read: Parameters<typeof restoreStore>[0]['read'] = (done) => {
      chunks.next().then(
        ({ value }) => setImmediate(done, undefined, value as Uint8Array | undefined),
        (error: unknown) => setImmediate(done, error as Error, undefined),
      );
    };
    const options = {
      stores,
      storeName: initialCurrentFile.store,
      formatSupport: currentFormatSupport,
      wallTimeMs,
      read,
    };
    restoreStore({ ...options, acceptDataLoss, initialAccess, plan }, (error, restored) => {
      if (restored === undefined) reject(error ?? new Error('nothing was restored'));
      else resolve(restored);
    });
  });
}
