// One node's state, for `kvorum status`: what the status answer holds.

import { hexAt, listAt, uintAt } from '../checks.js';
import { memberRole } from '../commands/members.js';
import { arrayOf, ascii, boolean, clusterIdOrEmpty, count, hex, listOf, message } from '../fields.js';
import { nodeId, optional, row, word } from '../fields.js';
import type { Field, ValuesOf } from '../fields.js';
import { fieldLimits } from '../limits.js';

const { hashDigits, stateHashesMax } = fieldLimits;

type StateHash = readonly [index: number, hash: string];

/** The newest pairs, in one array. */
const stateHashes: Field<readonly StateHash[]> = {
  write: (pairs) => pairs.slice(-stateHashesMax).flat(),
  read: (frame, position, name) => {
    const list = listAt(frame, position, name, 2, stateHashesMax);
    const pairs: StateHash[] = [];
    for (let i = 0; i < list.length; i += 2) {
      pairs.push([uintAt(list, i, `${name}, index`), hexAt(list, i + 1, `${name}, hash`, hashDigits)]);
    }
    return pairs;
  },
};

const statusFields = {
  /** Empty while there is no cluster. */
  clusterId: clusterIdOrEmpty,
  nodeId,
  role: word({ leader: 0, follower: 1, candidate: 2, precandidate: 3, recovering: 4, forming: 5 }),
  /** Whom it follows, itself when it leads; `undefined` while it knows of nobody. */
  leaderId: optional(nodeId),
  term: count,
  /** Up to here entries are known to be committed … */
  commitIndex: count,
  /** … and up to here they are applied. */
  appliedIndex: count,
  /** Newest revision of its state. */
  revision: count,
  /** Hash of the replicated state after `stateHashIndex`. */
  stateHash: hex(hashDigits),
  stateHashIndex: count,
  /** The newest 64 or fewer pairs before that, oldest first, to compare nodes at a common index. */
  stateHashes,
  /** Of its software. */
  version: ascii(fieldLimits.versionLengthMax),
  /** Of its process. */
  pid: count,
  /** Of the store on disk. */
  dbBytes: count,
  /** Of the log on disk. */
  logBytes: count,
  /**
   * `forming`: no cluster yet. `recovering`: its disk was damaged; it waits to hear from the others.
   * `catchingUp`: takes entries, does not vote yet. `running`: takes part in everything.
   */
  state: word({ forming: 0, recovering: 1, catchingUp: 2, running: 3 }),
  /** Of the state; 0 while the node is not part of a formed cluster. */
  formatLevel: count,
  /** The highest that the node's software knows. */
  formatLevelMax: count,
  /** The newest protocol that the node's software speaks. */
  protocolMax: count,
  /** Members that do not hold the same after the same entry, in words; `undefined` while none is known of. */
  difference: optional(message),
  /** What is not well with the node, in words; empty when all is. */
  trouble: message,
};

export type NodeStatus = ValuesOf<typeof statusFields>;

export const nodeStatus = row('', statusFields);

/** Clients whose software knows this format level can read the health that follows a status. */
export const healthLevel = 7;

const healthFields = {
  /** Of the configuration in effect. `isAvailable`: it could acknowledge a write and vote now. */
  members: listOf(row('member', { nodeId, role: memberRole, isAvailable: boolean }), fieldLimits.membersMax),
  /** Nodes in the cluster file of a restore that have not joined; known to the node that restored. */
  notJoined: arrayOf(nodeId, fieldLimits.membersMax),
  /** It knows a leader, and a majority of the voters is available. */
  hasQuorum: boolean,
  /** Further voters that may fail without the loss of the quorum. */
  failuresTolerated: count,
  /** `undefined` until the disk has reported it. */
  diskFreeBytes: optional(count),
  /** Why the node, as the leader, refuses writes that add data; `undefined` when it has space. */
  spaceShortage: optional(message),
  /** Writes refused with `NO_SPACE` and with `OVERLOADED` since the node started or installed a snapshot. */
  refusedNoSpace: count,
  refusedOverloaded: count,
};

/** One node's view of the members, and of its capacity for writes. */
export type NodeHealth = ValuesOf<typeof healthFields>;

export const nodeHealth = row('health', healthFields);
