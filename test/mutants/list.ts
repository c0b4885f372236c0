// Lists all mutants, and those planned for features that do not exist yet.

import { accessFileMutants } from './access-file.js';
import { accessOperationMutants } from './access-operations.js';
import { accessMutants } from './access.js';
import { chaosProgramMutants } from './chaos-programs.js';
import { credentialMutants } from './credentials.js';
import { consoleMutants } from './console.js';
import { bufferPoolMutants } from './buffer-pool.js';
import { certificateMutants } from './certificates.js';
import { indexMutants } from './indexes.js';
import { clientCallMutants } from './client-calls.js';
import { conflictQueueMutants } from './conflict-queues.js';
import { compactionMutants } from './compaction.js';
import { deploymentMutants } from './deployment.js';
import { dataProtectionMutants } from './data-protection.js';
import { operationsGuardMutants } from './operations-guards.js';
import { quotaBackupMutants } from './quota-backups.js';
import { reserveReplayMutants } from './reserve-replay.js';
import { restartMutants } from './restarts.js';
import { diskMutants } from './disks.js';
import { priorityMutants } from './priorities.js';
import { availabilityMutants } from './availability.js';
import { sharingMutants } from './sharing.js';
import { slowDiskMutants } from './slow-disks.js';
import { electionMutants } from './elections.js';
import { etcdMigrationMutants } from './etcd-migration.js';
import { httpCompatibilityMutants } from './http-compatibility.js';
import { etcdStateMutants } from './etcd-state.js';
import { eventLogMutants } from './event-logs.js';
import { logDeploymentMutants } from './log-deployments.js';
import { revertMutants } from './revert.js';
import { fanOutMutants } from './fan-out.js';
import { http2Mutants } from './http2.js';
import { heldResponseMutants } from './held-responses.js';
import { formatLevelMutants } from './format-levels.js';
import { divergenceMutants } from './divergence.js';
import { fullDiskMutants } from './full-disk.js';
import { gatewayMutants } from './gateway.js';
import { httpMutants } from './http.js';
import { intermediateMutants } from './intermediates.js';
import { etcdApiMutants } from './etcd-api.js';
import { leaseMutants } from './leases.js';
import { levelSnapshotMutants } from './level-snapshots.js';
import { memberCommandMutants } from './member-commands.js';
import { lockMutants } from './locks.js';
import { loginMutants } from './logins.js';
import { passwordGuessMutants } from './password-guesses.js';
import { memberMutants } from './members.js';
import { memoryMutants } from './memory.js';
import type { Mutant } from './mutant.js';
import { principalMutants } from './principals.js';
import { readLevelMutants } from './read-levels.js';
import { recoveryMutants } from './recovery.js';
import { replicaOrderMutants } from './replica-order.js';
import { replicationMutants } from './replication.js';
import { restoreMutants } from './restores.js';
import { countMutants } from './counts.js';
import { rangeMutants } from './ranges.js';
import { scanMutants } from './scans.js';
import { scheduleMutants } from './schedules.js';
import { scrubMutants } from './scrubs.js';
import { twoEventMutants } from './two-events.js';
import { serviceMutants } from './services.js';
import { slotMutants } from './slots.js';
import { snapshotMutants } from './snapshots.js';
import { peerAuthenticationMutants } from './peer-authentication.js';
import { taskDeploymentMutants } from './task-deployments.js';
import { taskChildMutants } from './task-children.js';
import { taskWaitMutants } from './task-waits.js';
import { taskMutants } from './tasks.js';
import { transactionMutants } from './transactions.js';
import { transferWindowMutants } from './transfer-windows.js';
import { crowdMutants } from './crowds.js';
import { ttlKeyMutants } from './ttl-keys.js';
import { watchMutants } from './watches.js';

export const mutants: readonly Mutant[] = [
  ...electionMutants,
  ...replicationMutants,
  ...replicaOrderMutants,
  ...diskMutants,
  ...deploymentMutants,
  ...memoryMutants,
  ...serviceMutants,
  ...readLevelMutants,
  ...clientCallMutants,
  ...indexMutants,
  ...conflictQueueMutants,
  ...transactionMutants,
  ...compactionMutants,
  ...watchMutants,
  ...fanOutMutants,
  ...http2Mutants,
  ...heldResponseMutants,
  ...leaseMutants,
  ...lockMutants,
  ...eventLogMutants,
  ...logDeploymentMutants,
  ...revertMutants,
  ...principalMutants,
  ...gatewayMutants,
  ...slotMutants,
  ...bufferPoolMutants,
  ...snapshotMutants,
  ...transferWindowMutants,
  ...ttlKeyMutants,
  ...crowdMutants,
  ...levelSnapshotMutants,
  ...scanMutants,
  ...rangeMutants,
  ...countMutants,
  ...formatLevelMutants,
  ...peerAuthenticationMutants,
  ...certificateMutants,
  ...intermediateMutants,
  ...divergenceMutants,
  ...memberMutants,
  ...memberCommandMutants,
  ...restoreMutants,
  ...scrubMutants,
  ...sharingMutants,
  ...slowDiskMutants,
  ...availabilityMutants,
  ...priorityMutants,
  ...twoEventMutants,
  ...dataProtectionMutants,
  ...fullDiskMutants,
  ...quotaBackupMutants,
  ...operationsGuardMutants,
  ...reserveReplayMutants,
  ...restartMutants,
  ...recoveryMutants,
  ...etcdApiMutants,
  ...taskMutants,
  ...scheduleMutants,
  ...taskDeploymentMutants,
  ...taskWaitMutants,
  ...taskChildMutants,
  ...httpMutants,
  ...httpCompatibilityMutants,
  ...etcdStateMutants,
  ...etcdMigrationMutants,
  ...accessMutants,
  ...loginMutants,
  ...passwordGuessMutants,
  ...accessOperationMutants,
  ...chaosProgramMutants,
  ...accessFileMutants,
  ...credentialMutants,
  ...consoleMutants,
];
