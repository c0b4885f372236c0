// Starts a new cluster from a backup, like `kvorum start --restore`. It uses the production components, with
// callbacks instead of promises. After a crash, the next process starts the restore again.

import { toHex } from '../../../base/bytes.js';
import type { Disk } from '../../../base/env.js';
import { majorityOf } from '../../../base/failure-tolerance.js';
import type { FormatSupport } from '../../../kv/format-level.js';
import type { StoreManager } from '../../../kv/store.js';
import { restoreStore, type RestoredStore } from '../../../server/backup/restore.js';
import { readClusterRecord, writeClusterRecord } from '../../../server/cluster/cluster-record.js';
import { membersMax } from '../../../server/config/node-config.js';
import { ClusterSecret } from '../../../server/peers/secret.js';
import { initialCurrentFile } from '../../../storage/data-dir/current.js';
import { openDataDirectory } from '../../../storage/data-dir/identity.js';
import type { Member } from '../../../wire/clients/responses.js';
import { fieldLimits } from '../../../wire/limits.js';
import type { VirtualProcess } from './process.js';

/** The start arguments of a founding member. */
export interface BootstrapOptions {
  /** The cluster file. */
  readonly members: readonly Member[];
  /** The backup's chunks. Without a backup, the cluster bootstraps once all members have connected. */
  readonly backup?: readonly Uint8Array[] | undefined;
  /** The newest revision of an earlier restore, which the restored cluster must not reuse. */
  readonly issuedRevision?: number | undefined;
}

export interface RestoringProcess extends Pick<BootstrapOptions, 'issuedRevision'> {
  readonly process: VirtualProcess;
  readonly disk: Disk;
  readonly stores: StoreManager;
  readonly formatSupport: FormatSupport;
  readonly localMember: Member;
  /** The members of the new cluster, which replicate from this node. */
  readonly members: readonly Member[];
  /** Called when the store is restored, before the node becomes a member of the new cluster. */
  onRestored(store: RestoredStore): void;
  /** Called when the data directory belongs to a member. */
  onDone(): void;
  onFailed(error: Error): void;
}

const idBytes = 16;

/** Initializes the data directory as the first member's, unless the disk shows that this is done. */
export function restoreFrom(backup: readonly Uint8Array[], restoring: RestoringProcess): void {
  const { process, disk, stores, formatSupport, onDone, onFailed } = restoring;
  const { clock, timers } = process;
  timers.defer(() => {
    if (readClusterRecord(disk) !== undefined) return onDone();
    let taken = 0;
    const options = {
      stores,
      storeName: initialCurrentFile.store,
      formatSupport,
      wallTimeMs: Math.round(clock.wallMs()),
      issuedRevision: restoring.issuedRevision,
      read: (take: (error: undefined, piece: Uint8Array | undefined) => void) => {
        timers.defer(() => take(undefined, backup[taken++]));
      },
    };
    restoreStore(options, (error, store) => {
      if (store === undefined) return onFailed(error ?? new Error('nothing was restored'));
      restoring.onRestored(store);
      writeNewClusterRecord(restoring, store);
      onDone();
    });
  });
}

function writeNewClusterRecord(
  { process, disk, localMember, members }: RestoringProcess,
  { header, formatLevel }: RestoredStore,
): void {
  const { entropy } = process;
  const { instanceId } = openDataDirectory({ disk, entropy, nodeId: localMember.nodeId });
  const clusterId = toHex(entropy.bytes(idBytes));
  const earlierIds = [...header.earlierIds, header.clusterId].slice(-fieldLimits.earlierClustersMax);
  const bootstrap = { clusterId, members: [{ ...localMember, instanceId }], formatLevel, earlierIds };
  const secret = ClusterSecret.generate(entropy);
  const admittedNodes = members.map(({ nodeId }) => nodeId).filter((nodeId) => nodeId !== localMember.nodeId);
  const copiesMin = majorityOf(Math.min(members.length, membersMax));
  writeClusterRecord(disk, { state: 'forming', bootstrap, secret, admittedNodes, copiesMin });
}
