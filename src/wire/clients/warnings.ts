// The warnings in a status response. Programs decide by their kinds, and the messages are for display.

import { ascii, defineRow, enumField, message, rowListField, type FieldCodec } from '../fields.js';

/**
 * What a node's warning is about. Later releases may add kinds.
 *
 * - `noLeader`: the node knows no leader.
 * - `slowDisk`, `hungDisk`: a sync of its log is slow, or does not end.
 * - `hungStorageCall`: another call to its disk or store does not end.
 * - `highLatency`: a round trip to a follower is too long for the election timeout.
 * - `unreachableAddress`: a member connects to the node, but cannot be reached at its own address.
 * - `unavailableMember`, `linkDown`: a member is unavailable, or two members are not connected.
 * - `historyBacklog`: compacted history grows faster than the node deletes it.
 * - `historyOnLowDisk`: the node has dropped history to free disk space, or could not.
 * - `doubtfulAddress`: a member's address belongs, or may belong, to another copy of this cluster.
 * - `superseded`: a cluster that was restored from this one's data has run, so the node will refuse to restart.
 * - `certificate`, `jwtKeys`: a certificate expires soon, or the certificates or the JWT keys could not be reloaded.
 * - `noAuthentication`: other machines can reach the node, and it does not authenticate clients.
 * - `backupFailed`: the latest scheduled backup failed.
 * - `pendingRepair`: a scrub has found corruption that is not repaired yet.
 * - `clientLimit`: watches or connections are near a limit.
 * - `tableLimit`: leases, sessions or tokens are near a limit.
 */
export type NodeWarningKind =
  | 'noLeader'
  | 'slowDisk'
  | 'hungDisk'
  | 'hungStorageCall'
  | 'highLatency'
  | 'unreachableAddress'
  | 'unavailableMember'
  | 'linkDown'
  | 'historyBacklog'
  | 'historyOnLowDisk'
  | 'doubtfulAddress'
  | 'superseded'
  | 'certificate'
  | 'jwtKeys'
  | 'noAuthentication'
  | 'backupFailed'
  | 'pendingRepair'
  | 'clientLimit'
  | 'tableLimit';

/** One warning in a node's status. */
export interface NodeWarning {
  /** What the warning is about. Programs decide by this. */
  readonly kind: NodeWarningKind;
  /** The text for display. Its wording may change in any release. */
  readonly message: string;
}

/** A status lists no more warnings than this. */
export const warningsMax = 64;

const kindLengthMax = 32;

/** A kind is sent by name, so that a client can pass on one that it does not know. */
export const warningsField: FieldCodec<readonly NodeWarning[]> = rowListField(
  defineRow('warning', { kind: ascii(kindLengthMax) as FieldCodec<NodeWarningKind>, message }),
  warningsMax,
);

/** `disk`: the disk or the log is nearly full. `quota`: the store is at its quota. A node that is short of both has `disk`. */
export type SpaceShortageKind = 'disk' | 'quota';

export const spaceShortageKindField: FieldCodec<SpaceShortageKind> = enumField({ disk: 0, quota: 1 });
