// Reads a node's identity and address from its data directory before it starts, so that a node that has
// joined can restart from the directory alone. Also joins a node to an existing cluster. Joining requires the
// directory lock; reading does not.

import type { Disk, Entropy, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { initialCurrentFile, readCurrentFile } from '../../storage/data-dir/current.js';
import { openDataDirectory, readIdentity } from '../../storage/data-dir/identity.js';
import { walExists } from '../../storage/wal/wal.js';
import { decodeMembers, initialMembers, type MemberRole } from '../../wire/commands/members.js';
import type { JoinResponse } from '../../wire/clients/responses.js';
import { JoinHandshake, type JoiningNode } from '../members/join-handshake.js';
import type { JoinToken } from '../members/token.js';
import {
  readClusterRecord,
  writeClusterRecord,
  type ClusterRecord,
  type Membership,
} from '../cluster/cluster-record.js';

export interface LocalMember {
  /** The node's name. */
  readonly name: string;
  /** The member id, usually equal to `name`. */
  readonly nodeId: NodeId;
  /** The node's address as of the last membership change. */
  readonly address: string | undefined;
  /** A configuration entry set `address`, so it overrides a cluster file that was not edited since. */
  readonly hasLoggedAddress: boolean;
  /** The node's role and the member that it is to replace, as of the last membership change. */
  readonly role: MemberRole | undefined;
  readonly replaces: NodeId | undefined;
  readonly record: ClusterRecord;
}

/** Returns `undefined` if the node belongs to no cluster yet. Throws `CORRUPT`, `FORMAT` or `DISK`. */
export function readLocalMember(disk: Disk): LocalMember | undefined {
  // Read the identity first: a directory without one is not a data directory, and its `cluster.json` may be a
  // cluster file.
  const identity = readIdentity(disk);
  const record = identity && readClusterRecord(disk);
  if (record === undefined || identity === undefined) return undefined;
  const { memberId: nodeId = identity.nodeId, members } = record;
  const all = members === undefined ? initialMembers(record.bootstrap) : decodeMembers(members.payload);
  const member = all.members.find((one) => one.nodeId === nodeId);
  const hasLoggedAddress = member?.isMoved === true;
  const { address, role, replaces } = member ?? {};
  return { name: identity.nodeId, nodeId, address, hasLoggedAddress, role, replaces, record };
}

export interface JoinOptions {
  readonly token: JoinToken;
  /** Join as a permanent non-voter. */
  readonly isLearner: boolean;
  readonly replaces: NodeId | undefined;
  /** Join as an additional member if there is no member `replaces`. */
  readonly isReplacementOptional?: boolean;
  /** Sends the join request to the leader and resolves with its response. */
  ask(request: JoinHandshake['request']): Promise<Pick<JoinResponse, 'publicKey' | 'sealed'>>;
  /** Called with the member id once the node has joined. The id is its name unless that was used before. */
  joined(nodeId: NodeId): void;
}

/**
 * Joins the node to an existing cluster; the membership is durable when the promise resolves. After a crash
 * the request can be repeated and gets the same response. Rejects with the cluster's error, or with `CORRUPT`
 * if the directory still holds another node's log.
 */
export async function joinCluster(
  { disk, entropy, name }: { readonly disk: Disk; readonly entropy: Entropy; readonly name: string },
  own: Pick<JoiningNode, 'address' | 'formatLevelMax'>,
  { token, isLearner, replaces, isReplacementOptional = false, ask, joined }: JoinOptions,
): Promise<void> {
  // A new member must not inherit the votes and entries of an earlier one.
  if (walExists(disk, (readCurrentFile(disk) ?? initialCurrentFile).log)) {
    throw new KvorumError(
      'CORRUPT',
      'the data directory has a log but no cluster.json: restore that file, or remove the data directory and join again',
    );
  }
  // The operator may have changed the node's name after an earlier join attempt found the name taken.
  const { instanceId } = openDataDirectory({ disk, entropy, nodeId: name, isUnassigned: true });
  const attempt = async (replaced: NodeId | undefined): Promise<Membership> => {
    const node = { name, instanceId, ...own, isLearner, replaces: replaced };
    const handshake = new JoinHandshake(node, token, entropy);
    return handshake.decryptMembership(await ask(handshake.request));
  };
  const membership = await (isReplacementOptional ? replaceOrAdd(attempt, replaces) : attempt(replaces));
  writeClusterRecord(disk, { state: 'forming', ...membership });
  joined(membership.memberId ?? name);
}

/**
 * Tries a replacement, then an addition. The fallback is safe because the leader rejects an addition under
 * the name or address of a member.
 */
export async function replaceOrAdd<T>(
  attempt: (replaces: NodeId | undefined) => Promise<T>,
  replaces: NodeId | undefined,
): Promise<T> {
  try {
    return await attempt(replaces);
  } catch (error) {
    // There is no such member.
    if (KvorumError.is(error, 'INVALID_ARGUMENT')) return attempt(undefined);
    if (!KvorumError.is(error, 'CONFLICT')) throw error;
    // An earlier start of this node may have been added as a member without receiving the response, so repeat
    // that addition. If it fails too, report the first error.
    return attempt(undefined).catch(() => Promise.reject(error));
  }
}
