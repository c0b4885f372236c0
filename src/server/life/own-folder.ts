// What a data folder tells before a node is started on it: which node it is and where that is reached, so
// that who joined once is started again with nothing but its folder. Also how a node that joins gets its
// place there. The folder's lock must be held for the second, not for the first.

import type { Disk, Entropy, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { firstCurrent, readCurrent } from '../../storage/folder/current.js';
import { openDataFolder, identityOf } from '../../storage/folder/data-folder.js';
import { walExists } from '../../storage/wal/wal.js';
import { decodeMembers, membersOf, type MemberRole } from '../../wire/commands/members.js';
import type { JoinAnswer } from '../../wire/clients/answers.js';
import { Introduction, type Newcomer } from '../members/introduction.js';
import type { JoinToken } from '../members/token.js';
import {
  readFormationRecord,
  writeFormationRecord,
  type FormationRecord,
} from '../cluster/formation-record.js';

export interface OwnFolder {
  /** What the node is called. */
  readonly name: string;
  /** Its id among the members: mostly its name. */
  readonly nodeId: NodeId;
  /** Where the members knew it to be when they last changed … */
  readonly address: string | undefined;
  /** … by an entry, which is newer than what a cluster file says. */
  readonly isMoved: boolean;
  /** Its role and the member that it is to replace, as of that change. */
  readonly role: MemberRole | undefined;
  readonly replaces: NodeId | undefined;
  readonly record: FormationRecord;
}

/**
 * `undefined`: the folder is of a node that is part of no cluster yet. Throws `CORRUPT`, `FORMAT` or `DISK`.
 */
export function readOwnFolder(disk: Disk): OwnFolder | undefined {
  // First, since a folder without one is no node's, and its `cluster.json` may be a cluster file.
  const identity = identityOf(disk);
  const record = identity && readFormationRecord(disk);
  if (record === undefined || identity === undefined) return undefined;
  const { memberId: nodeId = identity.nodeId, members } = record;
  const all = members === undefined ? membersOf(record.formation) : decodeMembers(members.payload);
  const member = all.members.find((one) => one.nodeId === nodeId);
  const isMoved = member?.isMoved === true;
  const { address, role, replaces } = member ?? {};
  return { name: identity.nodeId, nodeId, address, isMoved, role, replaces, record };
}

export interface JoinOptions {
  readonly token: JoinToken;
  /** It will never vote. */
  readonly isLearner: boolean;
  readonly replaces: NodeId | undefined;
  /** Sends the request to the leader of the cluster, and gives what it answers. */
  ask(request: Introduction['request']): Promise<Pick<JoinAnswer, 'publicKey' | 'sealed'>>;
  /** The node is a member, with this id: its name, unless somebody had that before. */
  joined(nodeId: NodeId): void;
}

/**
 * Makes the node of this folder a member of a cluster that is there: durable when it resolves, with its id.
 * What a crash interrupts is asked again, and gets the same answer. Rejects with the cluster's refusal,
 * and with `CORRUPT` where a log is left of another node.
 */
export async function joinCluster(
  { disk, entropy, name }: { readonly disk: Disk; readonly entropy: Entropy; readonly name: string },
  own: Pick<Newcomer, 'address' | 'formatLevelMax'>,
  { token, isLearner, replaces, ask, joined }: JoinOptions,
): Promise<void> {
  // What it promised in another life is none of a new member's.
  if (walExists(disk, (readCurrent(disk) ?? firstCurrent).log)) {
    const fact = 'the log is still there, and cluster.json is not, which says whose it is';
    throw new KvorumError('CORRUPT', `${fact}: restore that file, or remove the data folder and join again`);
  }
  // Its name may be new: the one that it asked with before was taken.
  const { instanceId } = openDataFolder({ disk, entropy, nodeId: name, isFree: true });
  const introduction = new Introduction({ name, instanceId, ...own, isLearner, replaces }, token, entropy);
  const membership = introduction.open(await ask(introduction.request));
  writeFormationRecord(disk, { state: 'forming', ...membership });
  joined(membership.memberId ?? name);
}
