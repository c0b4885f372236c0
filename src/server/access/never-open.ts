// Keeps a node that was given initial access from serving a cluster whose access control was never on. The node's own
// table may be behind, so it serves nothing until a majority has confirmed the table, and stops if that is still open.
// Access control that an operator has turned off is no reason to stop.

import type { Disk } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { AccessControlMarker, hasSeenAccessEnabled, writeAccessMarker } from '../../storage/data-dir/access-marker.js';
import { loggedAddresses } from '../cluster/address-record.js';
import { readClusterRecord } from '../cluster/cluster-record.js';
import type { ReplicaContext } from '../replica/context.js';

/** Call it before the node starts. Throws `CONFIG` for a cluster's only member, whose table cannot be behind. */
export function denyAccessUntilConfirmed(disk: Disk): void {
  const record = readClusterRecord(disk);
  const wasEnabled = record?.bootstrap.initialAccess !== undefined || hasSeenAccessEnabled(disk);
  if (wasEnabled || new AccessControlMarker(disk).isSet) return;
  if (record?.state === 'forming' && record.admittedNodes !== undefined) {
    throw new KvorumError(
      'CONFIG',
      'the data directory was restored without --initial-access: empty it and restore again with that option, or start without it',
    );
  }
  if (record !== undefined && loggedAddresses(record).members.length === 1) throw neverEnabledError();
  writeAccessMarker(disk);
}

/** Call it whenever a majority has confirmed the access table, before any request is served from it. */
export function stopIfNeverEnabled({ env, stateMachine, membership, fail }: ReplicaContext): void {
  if (stateMachine.access.state.isEnabled || membership().bootstrap.initialAccess !== undefined) return;
  if (!hasSeenAccessEnabled(env.disk)) fail(neverEnabledError());
}

function neverEnabledError(): KvorumError {
  return new KvorumError(
    'CONFIG',
    '--initial-access closes only a new cluster, and this one exists without access control: start the node without that option, then run `kvorum access apply` and `kvorum access enable`',
  );
}
