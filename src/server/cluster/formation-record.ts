// `cluster.json` in the data folder: which cluster this node is part of, kept apart from the log so that a
// log that was lost is noticed. Written twice: `forming` before the log is made, `formed` once the log is
// durable. Only a node that is `formed` tells anyone, so a crash in between is repeated without anybody
// having been promised anything. It holds the cluster's secret, and nothing else does.

import { toHex } from '../../base/bytes.js';
import type { Disk, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { LogIndex } from '../../raft/types.js';
import { readJsonFile, writeJsonFile } from '../../storage/folder/json-file.js';
import type { Formation, FormationMember } from '../../wire/commands/entry-codec.js';
import { isNodeId } from '../../wire/node-id.js';
import { ClusterSecret } from '../peers/secret.js';

const recordPath = 'cluster.json';
const recordFormatVersion = 3;

export interface FormationRecord {
  readonly state: 'forming' | 'formed';
  readonly formation: Formation;
  readonly secret: ClusterSecret;
  /** `current.json` is there from the start; not so in folders that earlier builds formed. */
  readonly namesPair?: boolean;
  /** Of a node that joined a cluster which was there: its id among the members. */
  readonly memberId?: NodeId | undefined;
  /**
   * Who the members were when an entry said so last: what a node that joined begins with, and one whose store
   * is damaged.
   */
  readonly members?: MembersAt | undefined;
  /**
   * Of a restored cluster: who may join it without a token, as long as it is empty and answers at its
   * address.
   */
  readonly admits?: readonly NodeId[] | undefined;
}

/** What a member knows of its cluster, apart from what its log says. */
export type Membership = Pick<FormationRecord, 'formation' | 'secret' | 'memberId' | 'members' | 'admits'>;

export interface MembersAt {
  readonly index: LogIndex;
  readonly payload: Uint8Array;
}

/**
 * The record, or `undefined` when there is none. Throws `CORRUPT` for one that is damaged or of a newer
 * format.
 */
export function readFormationRecord(disk: Disk): FormationRecord | undefined {
  const json = readJsonFile(disk, recordPath, recordFormatVersion);
  if (json === undefined) return undefined;
  const secret = ClusterSecret.fromRecord(json['secret']);
  if (!isRecord(json) || secret === undefined) {
    throw new KvorumError(
      'CORRUPT',
      `${recordPath} is damaged: restore the data folder, or replace the member`,
    );
  }
  const { state, formation, memberId, members, admits } = json;
  return {
    state,
    formation,
    secret,
    namesPair: json.namesPair === true,
    ...(memberId === undefined ? {} : { memberId }),
    ...(admits === undefined ? {} : { admits }),
    ...(members === undefined
      ? {}
      : { members: { index: members.index, payload: new Uint8Array(Buffer.from(members.payload, 'hex')) } }),
  };
}

/** Makes the record durable, replacing an earlier one whole. */
export function writeFormationRecord(disk: Disk, record: FormationRecord): void {
  const { members } = record;
  const fields = {
    ...record,
    secret: record.secret.forRecord(),
    members: members && { index: members.index, payload: toHex(members.payload) },
  };
  writeJsonFile(disk, recordPath, recordFormatVersion, fields);
}

function isRecord(
  json: Readonly<Record<string, unknown>>,
): json is Readonly<Record<string, unknown>> &
  Omit<FormationRecord, 'secret' | 'members'> & { members?: { index: LogIndex; payload: string } } {
  if (json['state'] !== 'forming' && json['state'] !== 'formed') return false;
  const formation = json['formation'] as Partial<Formation> | null | undefined;
  if (typeof formation !== 'object' || formation === null || typeof formation.clusterId !== 'string')
    return false;
  if (!Array.isArray(formation.members) || formation.members.length === 0) return false;
  if (!Number.isSafeInteger(formation.formatLevel)) return false;
  if (!isMembers(json['members']) || !isIdOrNothing(json['memberId'])) return false;
  const { admits = [] } = json;
  if (!Array.isArray(admits) || !admits.every((id) => id !== undefined && isIdOrNothing(id))) return false;
  return formation.members.every(
    (member: unknown) =>
      typeof member === 'object' &&
      member !== null &&
      ['nodeId', 'instanceId', 'address'].every(
        (field) => typeof (member as Record<string, unknown>)[field] === 'string',
      ) &&
      isNodeId((member as FormationMember).nodeId),
  );
}

function isIdOrNothing(given: unknown): boolean {
  return given === undefined || (typeof given === 'string' && isNodeId(given));
}

function isMembers(given: unknown): boolean {
  if (given === undefined) return true;
  if (typeof given !== 'object' || given === null) return false;
  const { index, payload } = given as Readonly<Record<string, unknown>>;
  return Number.isSafeInteger(index) && typeof payload === 'string' && /^([0-9a-f]{2})+$/.test(payload);
}
