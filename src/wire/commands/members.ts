// Encodes the membership entries that follow the bootstrap record. The Raft core uses only the voters and
// learners (`toRaftConfiguration`); addresses, instance ids and planned changes are for the server. These bytes persist
// in the log and the store.

import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Configuration } from '../../raft/types.js';
import { checkArity, uintAt } from '../checks.js';
import { packValue, unpackArray } from '../codec.js';
import {
  arrayField,
  ascii,
  boolean,
  count,
  hex,
  rowListField,
  nodeId,
  optional,
  defineRow,
  enumField,
} from '../fields.js';
import type { FieldCodec, FieldValues } from '../fields.js';
import { entryLimits, fieldLimits } from '../limits.js';
import type { BootstrapRecord } from './entry-codec.js';

const membersFormatVersion = 1;
const memberFieldCount = 4;

/**
 * A `voter` votes and a `learner` never does. A `newcomer` is a learner that is promoted once it has caught
 * up. In a joint configuration (dissertation §4.3), a `joining` member votes only in the new half and a
 * `leaving` member only in the old. The next configuration completes both changes.
 */
export type MemberRole = 'voter' | 'learner' | 'newcomer' | 'joining' | 'leaving';

export const memberRoleField: FieldCodec<MemberRole> = enumField<MemberRole>({
  voter: 0,
  learner: 1,
  newcomer: 2,
  joining: 3,
  leaving: 4,
});

const memberFields = {
  nodeId,
  /** Identifies the member's data directory. */
  instanceId: hex(32),
  address: ascii(fieldLimits.addressLengthMax),
  /** A log entry set the address, which overrides cluster files that were not edited since. */
  isMoved: boolean,
  role: memberRoleField,
  /** For a `newcomer`: the member that is removed when this one is promoted. */
  replaces: optional(nodeId),
};
export type ClusterMember = FieldValues<typeof memberFields>;
const membersField = rowListField(defineRow('member', memberFields), fieldLimits.membersMax);

/** A join token that has been used. It is remembered until it expires, so it cannot be used again. */
const usedTokenFields = { tokenId: hex(16), nodeId, expiresMs: count };
export type UsedJoinToken = FieldValues<typeof usedTokenFields>;
const usedTokensField = rowListField(defineRow('token', usedTokenFields), fieldLimits.usedTokensMax);

/** The most recently removed ids. An id is never reused. */
const removedIdsField = arrayField(nodeId, fieldLimits.removedMembersMax);

export interface ClusterMembers {
  readonly members: readonly ClusterMember[];
  readonly usedTokens: readonly UsedJoinToken[];
  /** The ids of former members, oldest first. */
  readonly removedIds: readonly NodeId[];
}

export function encodeMembers(given: ClusterMembers): Uint8Array {
  return packValue([
    membersFormatVersion,
    membersField.write(given.members),
    usedTokensField.write(given.usedTokens),
    removedIdsField.write(given.removedIds),
  ]);
}

/** Throws `CORRUPT`, with location and reason, for an invalid entry or a newer format. */
export function decodeMembers(payload: Uint8Array): ClusterMembers {
  try {
    if (payload.length > entryLimits.bootstrapBytesMax) {
      const limit = entryLimits.bootstrapBytesMax;
      throw corruptMembersError(`${payload.length} bytes are over the limit of ${limit}`);
    }
    const positions = unpackArray(payload);
    const version = uintAt(positions, 0, 'version');
    if (version !== membersFormatVersion) {
      throw corruptMembersError(`it has format version ${version}, but this node supports ${membersFormatVersion}`);
    }
    checkArity(positions, memberFieldCount, 'members');
    const found = {
      members: membersField.read(positions, 1, 'members'),
      usedTokens: usedTokensField.read(positions, 2, 'usedTokens'),
      removedIds: removedIdsField.read(positions, 3, 'removed'),
    };
    checkMembers(found);
    return found;
  } catch (error) {
    if (!KvorumError.is(error, 'PROTOCOL')) throw error;
    throw corruptMembersError(error.message, error);
  }
}

/** The initial membership defined by the bootstrap record. */
export function initialMembers(bootstrap: BootstrapRecord): ClusterMembers {
  const founders = bootstrap.members.map((member) => ({
    ...member,
    isMoved: false,
    role: 'voter' as const,
    replaces: undefined,
  }));
  return { members: founders, usedTokens: [], removedIds: [] };
}

/** The Raft configuration for this membership. */
export function toRaftConfiguration(given: ClusterMembers): Configuration {
  const ids = (...roles: readonly MemberRole[]): NodeId[] =>
    given.members.flatMap((member) => (roles.includes(member.role) ? [member.nodeId] : []));
  const simple = { voters: ids('voter', 'joining'), learners: ids('learner', 'newcomer') };
  if (!isJoint(given)) return simple;
  return {
    ...simple,
    outgoingVoters: ids('voter', 'leaving'),
    nextConfigurationPayload: encodeMembers(leaveJoint(given)),
  };
}

export function isJoint({ members: all }: ClusterMembers): boolean {
  return all.some(({ role }) => role === 'joining' || role === 'leaving');
}

/** The configuration that follows a joint one. */
function leaveJoint({ members: all, usedTokens: tokens, removedIds: before }: ClusterMembers): ClusterMembers {
  const leaving = all.filter(({ role }) => role === 'leaving').map((member) => member.nodeId);
  return {
    members: all
      .filter(({ role }) => role !== 'leaving')
      .map((member) => (member.role === 'joining' ? { ...member, role: 'voter' as const } : member)),
    usedTokens: tokens,
    removedIds: appendRemoved(before, leaving),
  };
}

/** Appends `gone` to the bounded list of removed ids. */
export function appendRemoved(before: readonly NodeId[], gone: readonly NodeId[]): NodeId[] {
  return [...before, ...gone].slice(-fieldLimits.removedMembersMax);
}

function checkMembers({ members: all }: ClusterMembers): void {
  const ids = new Set(all.map((member) => member.nodeId));
  if (ids.size < all.length) throw corruptMembersError('a member is listed twice');
  if (!all.some(({ role }) => role === 'voter' || role === 'joining')) throw corruptMembersError('it has no voters');
  const votedBefore = all.some(({ role }) => role === 'voter' || role === 'leaving');
  if (!votedBefore) throw corruptMembersError('its outgoing configuration has no voters');
}

function corruptMembersError(what: string, cause?: Error): KvorumError {
  return new KvorumError('CORRUPT', `corrupt membership entry: ${what}`, { cause });
}
