// Reads and writes `cluster.json`, which records the cluster that this node belongs to. It is kept apart from
// the log so that a lost log is detected, and it is the only file that holds the cluster secret.
//
// Bootstrap writes it twice: as `forming` before the log is created, and as `formed` once the log is durable.
// A node announces its membership only when `formed`, so after a crash in between the steps can safely be
// repeated.

import { toHex } from '../../base/bytes.js';
import type { Disk, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { LogIndex } from '../../raft/types.js';
import { writeAccessMarker } from '../../storage/data-dir/access-marker.js';
import { readJsonFile, writeJsonFile } from '../../storage/data-dir/json-file.js';
import type { BootstrapRecord, BootstrapMember } from '../../wire/commands/entry-codec.js';
import { isNodeId } from '../../wire/node-id.js';
import { ClusterSecret } from '../peers/secret.js';

const recordPath = 'cluster.json';
const recordFormatVersion = 3;

export interface ClusterRecord {
  readonly state: 'forming' | 'formed';
  readonly bootstrap: BootstrapRecord;
  readonly secret: ClusterSecret;
  /**
   * True if `current.json` has existed since bootstrap, so that its absence is corruption. Not set in
   * directories that earlier builds bootstrapped.
   */
  readonly hasCurrentFile?: boolean;
  /** The member id of a node that joined an existing cluster. */
  readonly memberId?: NodeId | undefined;
  /** The last applied membership. A node that has just joined, or whose store is corrupt, starts from it. */
  readonly members?: IndexedMembers | undefined;
  /**
   * In a restored cluster: the nodes that may join without a token, provided that they are empty and respond
   * at their address.
   */
  readonly admittedNodes?: readonly NodeId[] | undefined;
  /**
   * On the node that restored the backup, until the voters' quorum is this large: how many members must hold a write
   * before it is acknowledged (server/api/restore-quorum.ts).
   */
  readonly copiesMin?: number | undefined;
}

/** What a member knows about its cluster independently of its log. */
export type Membership = Pick<
  ClusterRecord,
  'bootstrap' | 'secret' | 'memberId' | 'members' | 'admittedNodes' | 'copiesMin'
>;

/** What a joining node receives from the leader. */
export interface JoinedMembership extends Membership {
  /**
   * Whether access control is on. If so, the node must not serve requests from the states before `enable`,
   * which it passes through as it replays the log.
   */
  readonly isAccessEnabled?: boolean;
}

export interface IndexedMembers {
  readonly index: LogIndex;
  readonly payload: Uint8Array;
}

/** The fields of `cluster.json`. They are stored, so their names are fixed. */
interface StoredClusterRecord {
  readonly state: 'forming' | 'formed';
  readonly formation: BootstrapRecord;
  readonly namesPair?: boolean | undefined;
  readonly memberId?: NodeId | undefined;
  readonly members?: { readonly index: LogIndex; readonly payload: string } | undefined;
  readonly admits?: readonly NodeId[] | undefined;
  readonly copiesMin?: number | undefined;
}

/** Returns `undefined` if there is no record. Throws `CORRUPT` if it is corrupt or has a newer format. */
export function readClusterRecord(disk: Disk): ClusterRecord | undefined {
  const json = readJsonFile(disk, recordPath, recordFormatVersion);
  if (json === undefined) return undefined;
  const secret = ClusterSecret.fromStoredText(json['secret']);
  if (!isStoredClusterRecord(json) || secret === undefined) {
    throw new KvorumError('CORRUPT', `${recordPath} is corrupt: restore the data directory, or replace the member`);
  }
  const { state, formation: bootstrap, memberId, members, admits: admittedNodes, copiesMin } = json;
  return {
    state,
    bootstrap,
    secret,
    hasCurrentFile: json.namesPair === true,
    ...(memberId === undefined ? {} : { memberId }),
    ...(admittedNodes === undefined ? {} : { admittedNodes }),
    ...(copiesMin === undefined ? {} : { copiesMin }),
    ...(members === undefined
      ? {}
      : { members: { index: members.index, payload: new Uint8Array(Buffer.from(members.payload, 'hex')) } }),
  };
}

/** Replaces the record atomically and durably. For a new member of a closed cluster, it first writes the access marker. */
export function writeClusterRecord(disk: Disk, record: ClusterRecord & JoinedMembership): void {
  if (record.isAccessEnabled === true) writeAccessMarker(disk);
  else if (record.state === 'forming' && record.bootstrap.initialAccess !== undefined) writeAccessMarker(disk);
  const { state, memberId, members } = record;
  const stored: StoredClusterRecord = {
    state,
    formation: record.bootstrap,
    namesPair: record.hasCurrentFile,
    memberId,
    members: members && { index: members.index, payload: toHex(members.payload) },
    admits: record.admittedNodes,
    copiesMin: record.copiesMin,
  };
  writeJsonFile(disk, recordPath, recordFormatVersion, { ...stored, secret: record.secret.toStoredText() });
}

function isStoredClusterRecord(
  json: Readonly<Record<string, unknown>>,
): json is Readonly<Record<string, unknown>> & StoredClusterRecord {
  if (json['state'] !== 'forming' && json['state'] !== 'formed') return false;
  const bootstrap = json['formation'] as Partial<BootstrapRecord> | null | undefined;
  if (typeof bootstrap !== 'object' || bootstrap === null || typeof bootstrap.clusterId !== 'string') return false;
  if (!Array.isArray(bootstrap.members) || bootstrap.members.length === 0) return false;
  if (!Number.isSafeInteger(bootstrap.formatLevel)) return false;
  if (typeof (bootstrap.initialAccess ?? '') !== 'string') return false;
  if (!isStoredMembers(json['members']) || !isOptionalId(json['memberId'])) return false;
  if (!Number.isSafeInteger(json['copiesMin'] ?? 1)) return false;
  const { admits = [] } = json;
  if (!Array.isArray(admits) || !admits.every((id) => id !== undefined && isOptionalId(id))) return false;
  return bootstrap.members.every(
    (member: unknown) =>
      typeof member === 'object' &&
      member !== null &&
      ['nodeId', 'instanceId', 'address'].every(
        (field) => typeof (member as Record<string, unknown>)[field] === 'string',
      ) &&
      isNodeId((member as BootstrapMember).nodeId),
  );
}

function isOptionalId(given: unknown): boolean {
  return given === undefined || (typeof given === 'string' && isNodeId(given));
}

function isStoredMembers(given: unknown): boolean {
  if (given === undefined) return true;
  if (typeof given !== 'object' || given === null) return false;
  const { index, payload } = given as Readonly<Record<string, unknown>>;
  return Number.isSafeInteger(index) && typeof payload === 'string' && /^([0-9a-f]{2})+$/.test(payload);
}
