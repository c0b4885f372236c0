// The fields of the status response, which `kvorum status` shows for each node.

import { hexAt, listAt, uintAt } from '../checks.js';
import { memberRoleField } from '../commands/members.js';
import { arrayField, ascii, boolean, clusterIdOrEmpty, count, hex, rowListField, message } from '../fields.js';
import { nestedRowField, nodeId, optional, defineRow, enumField } from '../fields.js';
import type { FieldCodec, FieldValues } from '../fields.js';
import { fieldLimits } from '../limits.js';
import type { NodeWarning } from './warnings.js';

const { hashDigits, stateHashesMax } = fieldLimits;

type StateHash = readonly [index: number, hash: string];

/** The latest pairs of index and hash, flattened into one array. */
const stateHashesField: FieldCodec<readonly StateHash[]> = {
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
  /** Empty until the cluster is bootstrapped. */
  clusterId: clusterIdOrEmpty,
  nodeId,
  role: enumField({ leader: 0, follower: 1, candidate: 2, precandidate: 3, recovering: 4, forming: 5 }),
  /** The current leader, which may be this node; `undefined` if unknown. */
  leaderId: optional(nodeId),
  term: count,
  /** The highest index known to be committed. */
  commitIndex: count,
  /** The highest index applied to the state machine. */
  appliedIndex: count,
  /** The latest applied revision. */
  revision: count,
  /** Hash of the replicated state after `stateHashIndex`. */
  stateHash: hex(hashDigits),
  stateHashIndex: count,
  /** Up to 64 earlier pairs of index and hash, oldest first, to compare nodes at a common index. */
  stateHashes: stateHashesField,
  /** The node's kvorum version. */
  version: ascii(fieldLimits.versionLengthMax),
  /** The node's process id. */
  pid: count,
  /** The size of the store on disk. */
  dbBytes: count,
  /** The size of the WAL on disk. */
  logBytes: count,
  /**
   * `forming`: the cluster is not bootstrapped yet. `recovering`: the node's data was corrupt, and it is
   * waiting for the other members. `catchingUp`: it receives entries but does not vote yet. `running`: normal
   * operation.
   */
  state: enumField({ forming: 0, recovering: 1, catchingUp: 2, running: 3 }),
  /** The cluster's format level; 0 until the node belongs to a bootstrapped cluster. */
  formatLevel: count,
  /** The highest format level that the node supports. */
  formatLevelMax: count,
  /** The highest protocol version that the node supports. */
  protocolMax: count,
  /**
   * Describes members whose states differ at the same index, or another cluster at a member's address;
   * `undefined` if no divergence is known.
   */
  difference: optional(message),
  /** The messages of the node's warnings in one text, for display; empty if it is healthy. */
  trouble: message,
};

export type NodeStatus = FieldValues<typeof statusFields>;

/** A node's status as the node itself has it. The response carries the list of warnings in a field of its own. */
export interface LocalStatus extends NodeStatus {
  /** The warnings that `trouble` joins, each with its kind. */
  readonly warnings: readonly NodeWarning[];
}

export const nodeStatusRow = defineRow('', statusFields);

const quotaFields = {
  /** The size of the live keys and values. */
  dataBytes: count,
  /** From this size on, a leader rejects writes that add data. */
  quotaBytes: count,
  /** From this size on, the node warns. */
  warningBytes: count,
};

/** How much of the store quota is used. */
export type QuotaUsage = FieldValues<typeof quotaFields>;

const healthFields = {
  /**
   * The members of the current configuration. `isAvailable`: the member responds, may vote, and
   * stores and applies entries.
   */
  members: rowListField(
    defineRow('member', { nodeId, role: memberRoleField, isAvailable: boolean }),
    fieldLimits.membersMax,
  ),
  /**
   * The nodes that are listed in the cluster file of a restore but have not joined yet. The node that
   * restored the backup reports them.
   */
  notJoined: arrayField(nodeId, fieldLimits.membersMax),
  /** The node knows a leader, and a majority of the voters is available. */
  hasQuorum: boolean,
  /** How many more voters can fail before the quorum is lost. Voters that are short of space do not count. */
  failuresTolerated: count,
  /** The free disk space; `undefined` until it has been measured. */
  diskFreeBytes: optional(count),
  /**
   * The reason why this node, as leader, rejects writes that add data; `undefined` if it has enough space.
   */
  spaceShortage: optional(message),
  /** Writes rejected with `NO_SPACE` and with `OVERLOADED` since the node started or installed a snapshot. */
  refusedNoSpace: count,
  refusedOverloaded: count,
  /** `undefined` if the node has no store quota, or has not measured its data yet. */
  quota: optional(nestedRowField(defineRow('quota', quotaFields))),
};

/** One node's view of the members, and of its capacity for writes. */
export type NodeHealth = FieldValues<typeof healthFields>;

export const nodeHealthRow = defineRow('health', healthFields);

const placementFields = {
  /** The node's priority for leadership. */
  priority: count,
  /** Its round trips to the members that it is connected to. */
  roundTrips: rowListField(defineRow('round trip', { nodeId, roundTripUs: count }), fieldLimits.membersMax),
};

/** Where a node stands among the members. */
export type NodePlacement = FieldValues<typeof placementFields>;

export const nodePlacementRow = defineRow('placement', placementFields);
