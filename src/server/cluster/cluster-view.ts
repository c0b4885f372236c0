// Tracks the cluster's members and their addresses. Membership comes from the cluster file before bootstrap,
// and afterwards from the bootstrap configuration and later configuration entries. A member's address comes
// from the cluster file until an entry sets it, and again once the file is edited (address-rule.ts). An address
// that a peer merely reports for itself is never trusted.

import { assertDefined } from '../../base/assert.js';
import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Configuration, LogIndex } from '../../raft/types.js';
import type { Member } from '../../wire/clients/responses.js';
import type { BootstrapRecord } from '../../wire/commands/entry-codec.js';
import {
  decodeMembers,
  encodeMembers,
  initialMembers,
  toRaftConfiguration,
  type ClusterMember,
  type ClusterMembers,
} from '../../wire/commands/members.js';
import { applyLoggedMembers, isRetired, noAddressState, resolveAddress, type AddressState } from './address-rule.js';
import type { IndexedMembers } from './cluster-record.js';
import { applyMemberConnected, applyMembershipChange, isUnconfirmed, mayDial } from './copy-rule.js';

/** A change of a member's address. */
export interface AddressChange {
  readonly nodeId: NodeId;
  readonly from: string;
  readonly to: string;
}

interface ReportedMembers {
  readonly index: LogIndex;
  readonly members: ClusterMembers;
  /**
   * The addresses in this uncommitted entry are not trusted: a member was unreachable at the address that the
   * entry gives, or the reporting peer no longer reports the entry.
   */
  isSuspect: boolean;
}

/** The membership that a member reports in its handshake. */
interface HandshakeMembership {
  /** Payload of the configuration entry in effect on that member. */
  readonly members: Uint8Array;
  readonly membersIndex: LogIndex;
  /** The member has applied the entry, so it is committed. */
  readonly areMembersDecided: boolean;
}

/** The edits of the cluster file at startup, and how to persist later states. */
export interface AddressEdits {
  readonly state: AddressState;
  save(state: AddressState): void;
}

/** What an operator can do about a member that has not connected since this node moved. */
const unconfirmedMemberAdvice =
  'if this is a copy, give every member a new address; otherwise start that member with the current cluster file, or restart this node with --addresses logged';

const noEdits: AddressEdits = { state: noAddressState, save: () => undefined };

export class ClusterView {
  readonly nodeId: NodeId;
  private readonly name: string;
  /** The ids in the cluster file, sorted. Constant for the lifetime of the process. */
  readonly memberIds: readonly NodeId[];
  /** The addresses in the cluster file. */
  private readonly addressesByNodeId: Map<NodeId, string>;
  private addressState: AddressState;
  private readonly addressEdits: AddressEdits;
  /** The removed members according to the data directory. A node that replays an older log does not dial them. */
  private recordedRemovedIds: readonly NodeId[] = [];
  /** The membership in effect; `undefined` before bootstrap. */
  private effectiveMembers: ClusterMembers | undefined;
  private effectiveIndex: LogIndex = 0;
  /** The membership of the last applied configuration entry, if any. */
  private appliedMembers: ClusterMembers | undefined;
  private appliedIndex: LogIndex = 0;
  /** The newest committed membership that an authenticated member has reported. */
  private reportedCommittedMembers: ReportedMembers | undefined;
  /**
   * The membership that each member reported in its last handshake, if it did not know it to be committed.
   */
  private readonly uncommittedReportsByPeer = new Map<NodeId, ReportedMembers>();
  /** Members that were unreachable at the address given by an uncommitted entry of the local log. */
  private readonly unreachableIds = new Set<NodeId>();
  /** Members that have rejected this process as a duplicate, and have not connected to it since. */
  private readonly rejectingPeerIds = new Set<NodeId>();
  /** By node name. `kvorum chaos` sets it, so that no client learns an address that bypasses the faults. */
  private readonly clientProxies: ReadonlyMap<string, string> | undefined;
  private tokenlessJoinerIds: readonly NodeId[] = [];
  private readonly membersByConfiguration = new WeakMap<Configuration, ClusterMembers>();

  /**
   * `name` is this node's name in the cluster file. It differs from `nodeId` if another member has used it as
   * an id.
   */
  constructor(
    nodeId: NodeId,
    members: readonly Member[],
    name: string = nodeId,
    clientProxies?: ReadonlyMap<string, string>,
    addressEdits = noEdits,
  ) {
    this.clientProxies = clientProxies;
    this.addressEdits = addressEdits;
    this.addressState = addressEdits.state;
    this.nodeId = nodeId;
    this.name = name;
    const listed = this.resolveListedMembers(members);
    this.memberIds = listed.map((member) => member.nodeId).sort();
    this.addressesByNodeId = new Map(listed.map((member) => [member.nodeId, member.address]));
  }

  /** The membership in effect. Only valid once the node belongs to a cluster. */
  get currentMembership(): ClusterMembers {
    return assertDefined(this.effectiveMembers, 'the members of the cluster');
  }

  get members(): Member[] {
    const ids = this.effectiveMembers?.members.map((member) => member.nodeId).sort() ?? this.memberIds;
    const logged = (nodeId: NodeId): string =>
      assertDefined(findMember(this.effectiveMembers, nodeId), 'member').address;
    return ids.map((nodeId) => ({ nodeId, address: this.addressOf(nodeId) ?? logged(nodeId) }));
  }

  /** The membership in effect with the edits of the cluster file, on which the leader bases the next entry. */
  get membersWithAddressEdits(): ClusterMembers {
    const { currentMembership, addressState } = this;
    const members = currentMembership.members.map((member) => ({
      ...member,
      address: resolveAddress(addressState, currentMembership.members, member) ?? member.address,
    }));
    return { ...currentMembership, members };
  }

  /** The members whose address in the cluster file is still to be logged. */
  get idsWithAddressEdits(): NodeId[] {
    const { members } = this.currentMembership;
    const addresses = members.map((member) => resolveAddress(this.addressState, members, member));
    // Logging the others would make the old address of an unlisted member look current.
    if (addresses.includes(undefined)) return [];
    return members.filter(({ address }, i) => address !== addresses[i]).map(({ nodeId }) => nodeId);
  }

  /** Whether an edit of the cluster file has replaced this address, so that logging it would have no effect. */
  isRetired(member: Member): boolean {
    return isRetired(this.addressState, member);
  }

  /**
   * The members advertised to clients: all except those still catching up after a join, those leaving, and those
   * that may belong to another copy of the cluster.
   */
  get servingMembers(): Member[] {
    const roleOf = new Map(this.effectiveMembers?.members.map(({ nodeId, role }) => [nodeId, role]));
    const serving = this.members.filter(({ nodeId }) => {
      const role = roleOf.get(nodeId);
      const isCurrent = this.addressOf(nodeId) !== undefined && !this.recordedRemovedIds.includes(nodeId);
      return isCurrent && !this.mayBeInClusterClone(nodeId) && role !== 'newcomer' && role !== 'leaving';
    });
    return serving.map(({ nodeId, address }) => ({ nodeId, address: this.proxyForClients(nodeId) ?? address }));
  }

  /** Whether the process at the member's address may belong to another running copy of this cluster. */
  mayBeInClusterClone(nodeId: NodeId): boolean {
    return this.rejectingPeerIds.has(nodeId) || (nodeId !== this.nodeId && isUnconfirmed(this.addressState, nodeId));
  }

  /** The members that belong to the original cluster if this node is a copy; empty once it is known not to be one. */
  get possibleOriginalMembers(): Member[] {
    if (this.addressState.confirmed === undefined) return [];
    return this.members.filter(({ nodeId }) => this.mayBeInClusterClone(nodeId));
  }

  /** Describes those members for the status; empty if there are none. */
  get clusterCloneWarning(): string {
    const doubtful = this.members.filter(({ nodeId }) => this.mayBeInClusterClone(nodeId));
    const warnings = doubtful.map(({ nodeId, address }) =>
      this.rejectingPeerIds.has(nodeId) || this.addressState.rejectedBy?.includes(nodeId)
        ? `node ${nodeId} at ${address} belongs to another running copy of this cluster: give a copy new addresses for all members`
        : `node ${nodeId} at ${address} is not advertised to clients, because it has not connected since this node moved: ${unconfirmedMemberAdvice}`,
    );
    return warnings.join('; ');
  }

  /** Records that a member rejected this process as a duplicate. Returns false if that was known. */
  recordDuplicateRejection(nodeId: NodeId): boolean {
    if (this.rejectingPeerIds.has(nodeId)) return false;
    this.rejectingPeerIds.add(nodeId);
    const { unconfirmed = [], rejectedBy = [] } = this.addressState;
    if (unconfirmed.includes(nodeId) && !rejectedBy.includes(nodeId)) {
      this.setAddressState({ ...this.addressState, rejectedBy: [...rejectedBy, nodeId] });
    }
    return true;
  }

  /** Records that a member dials this node, and so belongs to the same copy. Returns whether that was in doubt. */
  confirmNotInClone(nodeId: NodeId): boolean {
    if (!this.mayBeInClusterClone(nodeId)) return false;
    this.rejectingPeerIds.delete(nodeId);
    const logged = findMember(this.effectiveMembers, nodeId);
    const isAtLoggedAddress = logged !== undefined && logged.address === this.addressOf(nodeId);
    const state = applyMemberConnected(this.addressState, nodeId, isAtLoggedAddress);
    // The applied membership may have been waiting for this member to show that the node is not a copy.
    const applied = this.appliedIndex > state.index ? (this.appliedMembers?.members ?? []) : [];
    this.setAddressState(applyMembershipChange(state, this.nodeId, applied, applied));
    return true;
  }

  /**
   * `otherMembers` without those that may belong to the original of which this node is a copy. One handshake would
   * make them take it for the member's newest process, and follow the addresses that it reports.
   */
  get dialedMembers(): Member[] {
    return this.otherMembers.filter(({ nodeId }) => this.mayDial(nodeId));
  }

  mayDial(nodeId: NodeId): boolean {
    const members = this.effectiveMembers?.members ?? [];
    const hasOtherVoters = members.some((member) => member.nodeId !== this.nodeId && member.role === 'voter');
    return mayDial(this.addressState, nodeId, hasOtherVoters);
  }

  /** The address that clients are given in place of the member's own, if any. */
  proxyForClients(nodeId: NodeId): string | undefined {
    // A replacement's id is its name plus a suffix, such as `n3.1f0c77ab`.
    return this.clientProxies?.get(nodeId.replace(/\..*/, ''));
  }

  /**
   * The peers that this node dials: every member according to its log, its applied state or another member's
   * report. Any node that may request a vote must be able to get a response.
   */
  get otherMembers(): Member[] {
    const ids = new Set(this.members.map((member) => member.nodeId));
    for (const nodeId of this.tokenlessJoinerIds) if (!this.isRemoved(nodeId)) ids.add(nodeId);
    for (const more of [this.appliedMembers, this.reportedMembers?.members]) {
      for (const { nodeId } of more?.members ?? []) if (!this.isRemoved(nodeId)) ids.add(nodeId);
    }
    ids.delete(this.nodeId);
    for (const nodeId of this.recordedRemovedIds) ids.delete(nodeId);
    const others = [...ids].flatMap((nodeId) => {
      const address = this.addressOf(nodeId);
      return address === undefined ? [] : [{ nodeId, address }];
    });
    // A replacement often reuses the address of the lost member: dial only the newer of the two.
    const newest = new Map<string | undefined, NodeId>();
    for (const members of [
      this.effectiveMembers,
      this.isPeerMembershipNewer ? this.reportedMembers?.members : undefined,
    ]) {
      for (const { nodeId } of members?.members ?? []) newest.set(this.addressOf(nodeId), nodeId);
    }
    return others.filter(({ nodeId, address }) => (newest.get(address) ?? nodeId) === nodeId);
  }

  addressOf(nodeId: NodeId): string | undefined {
    const usesPreviousAddress = this.unreachableIds.has(nodeId) && this.effectiveIndex > this.appliedIndex;
    return this.addressIn(usesPreviousAddress ? this.appliedMembers : this.newestMembershipWith(nodeId), nodeId);
  }

  /** The address of a node according to one membership and the cluster file. */
  addressIn(membership: Pick<ClusterMembers, 'members'> | undefined, nodeId: NodeId): string | undefined {
    const member = findMember(membership, nodeId);
    const logged = member && resolveAddress(this.addressState, membership?.members ?? [], member);
    return member?.isMoved === true ? logged : (this.addressesByNodeId.get(nodeId) ?? logged);
  }

  /** The nodes that may join a restored cluster without a token and have never been members. */
  get unjoinedIds(): NodeId[] {
    const { members, removedIds } = this.currentMembership;
    const isMember = (nodeId: NodeId): boolean => members.some((member) => member.nodeId === nodeId);
    return this.tokenlessJoinerIds.filter((nodeId) => !isMember(nodeId) && !removedIds.includes(nodeId));
  }

  /** Sets the nodes that may join without a token (`ClusterRecord.admits`). */
  setAdmittedNodes(nodeIds: readonly NodeId[]): void {
    this.tokenlessJoinerIds = nodeIds;
  }

  /**
   * Whether an empty node may join, or has been added and does not know it yet. The instance id of its data
   * directory distinguishes it from other nodes with the same name.
   */
  mayJoin(nodeId: NodeId, instanceId: string): boolean {
    const member = this.effectiveMembers?.members.find((candidate) => candidate.nodeId === nodeId);
    if (member !== undefined) return member.isMoved && member.instanceId === instanceId;
    return this.tokenlessJoinerIds.includes(nodeId) && !this.isRemoved(nodeId);
  }

  /**
   * In a restored cluster: whether the restoring node may be about to add this node. Only the restoring node
   * has the list of admitted nodes; the others infer it from the shared cluster file.
   */
  mayBeAwaitedJoiner(nodeId: NodeId): boolean {
    const isMember = this.effectiveMembers?.members.some((member) => member.nodeId === nodeId) ?? false;
    const isElsewhere = this.tokenlessJoinerIds.length === 0;
    return isElsewhere && this.memberIds.includes(nodeId) && !isMember && !this.isRemoved(nodeId);
  }

  /** Whether the applied membership contains the data directory with this instance id. */
  isInstanceAppliedMember(instanceId: string): boolean {
    return this.appliedMembers?.members.some((member) => member.instanceId === instanceId) ?? false;
  }

  /** Whether the node's removal has been applied, and is therefore final. */
  isRemoved(nodeId: NodeId): boolean {
    return this.appliedMembers?.removedIds.includes(nodeId) ?? false;
  }

  /** Decodes a configuration entry for the Raft core. Throws `CORRUPT`. */
  readConfiguration(payload: Uint8Array): Configuration {
    return this.toConfiguration(decodeMembers(payload));
  }

  /** The configuration at the start of the log. `payload` is the last applied configuration entry, if any. */
  firstConfiguration(bootstrap: BootstrapRecord, payload: Uint8Array | undefined): Configuration {
    return payload === undefined ? this.toConfiguration(initialMembers(bootstrap)) : this.readConfiguration(payload);
  }

  /** Records an applied configuration entry. */
  applyMembers({ index, payload }: IndexedMembers): void {
    const previous = this.appliedMembers?.members ?? [];
    this.appliedMembers = decodeMembers(payload);
    this.appliedIndex = index;
    this.unreachableIds.clear();
    const { members } = this.appliedMembers;
    const state = applyLoggedMembers(this.addressState, index, members);
    // An entry from before the last edit may have this node's address from an earlier time.
    this.setAddressState(index > state.index ? applyMembershipChange(state, this.nodeId, previous, members) : state);
  }

  /**
   * Records the membership reported by a member or by this node's data directory; `undefined` means that it
   * knows of no change since bootstrap. Returns whether the newest reported membership changed. Throws
   * `CORRUPT`.
   */
  recordReportedMembers(from: NodeId, claim: HandshakeMembership | undefined): boolean {
    const before = this.reportedMembers;
    if (claim === undefined) {
      // Stop dialing the addresses in the member's earlier report, but keep the report for `voters`. A member
      // with a corrupt log also reports no change, so a repair must still wait for the voters in that report.
      const earlier = this.uncommittedReportsByPeer.get(from);
      if (earlier !== undefined) earlier.isSuspect = true;
      return this.reportedMembers !== before;
    }
    const reported = { index: claim.membersIndex, members: decodeMembers(claim.members), isSuspect: false };
    if (from === this.nodeId) this.recordedRemovedIds = reported.members.removedIds;
    this.uncommittedReportsByPeer.delete(from);
    if (!claim.areMembersDecided) this.uncommittedReportsByPeer.set(from, reported);
    else if (reported.index > (this.reportedCommittedMembers?.index ?? 0)) this.reportedCommittedMembers = reported;
    return this.reportedMembers !== before;
  }

  /**
   * Called when a member connects to this node but is unreachable at its expected address. If that address
   * comes from an uncommitted entry, falls back to the previous one. The fallback lasts until a peer reports
   * the entry again or, for an entry of the local log, until the previous address fails too. Returns whether
   * the address changed.
   */
  markUnreachable(nodeId: NodeId): boolean {
    if (this.markReportSuspect(nodeId)) return true;
    if (this.effectiveIndex <= this.appliedIndex) return false;
    const before = this.addressOf(nodeId);
    if (!this.unreachableIds.delete(nodeId)) this.unreachableIds.add(nodeId);
    return this.addressOf(nodeId) !== before;
  }

  private markReportSuspect(nodeId: NodeId): boolean {
    const { reportedMembers } = this;
    if (reportedMembers === undefined || reportedMembers === this.reportedCommittedMembers) return false;
    const dialedAddress = (): string | undefined => this.otherMembers.find((other) => other.nodeId === nodeId)?.address;
    const before = dialedAddress();
    reportedMembers.isSuspect = true;
    if (dialedAddress() !== before) return true;
    reportedMembers.isSuspect = false;
    return false;
  }

  /**
   * Makes a configuration decoded by this view the one in effect. `index` is that of its entry, or 0 for the
   * bootstrap configuration.
   */
  setConfiguration(configuration: Configuration, index: LogIndex): void {
    this.effectiveMembers = assertDefined(
      this.membersByConfiguration.get(configuration),
      'the members of a configuration',
    );
    this.effectiveIndex = index;
    this.unreachableIds.clear();
  }

  /**
   * The membership that this node reports to peers, which may know an older one; `undefined` if it has not
   * changed since bootstrap.
   */
  get handshakeMembership(): HandshakeMembership | undefined {
    if (this.effectiveMembers === undefined || this.effectiveIndex === 0) return undefined;
    const areMembersDecided = this.appliedIndex >= this.effectiveIndex;
    return { members: encodeMembers(this.effectiveMembers), membersIndex: this.effectiveIndex, areMembersDecided };
  }

  /**
   * The voter sets that may have held elections, each of which needed a majority: the newest configuration
   * known to be committed, and all that may have followed it. The index alone does not order the
   * configurations, because a deposed leader may hold an entry with a higher index that will never be
   * committed.
   */
  get voterSets(): readonly (readonly NodeId[])[] {
    const own = { index: this.effectiveIndex, members: this.currentMembership, isSuspect: false };
    const committed =
      this.reportedCommittedMembers === undefined || this.reportedCommittedMembers.index < own.index
        ? own
        : this.reportedCommittedMembers;
    const { removedIds } = committed.members;
    const later = [...this.uncommittedReportsByPeer.values()].filter(({ index, members: { members } }) => {
      return index > committed.index && !members.some(({ nodeId }) => removedIds.includes(nodeId));
    });
    return [committed, ...later].flatMap(({ members }) => {
      const { voters, outgoingVoters } = toRaftConfiguration(members);
      return outgoingVoters === undefined ? [voters] : [voters, outgoingVoters];
    });
  }

  /**
   * Adopts the addresses of a reloaded cluster file and returns the changes. Throws `CONFIG` and changes
   * nothing if the file lists different nodes, since a file cannot add or remove members.
   */
  updateAddresses(given: readonly Member[], state: AddressState = this.addressState): AddressChange[] {
    const members = this.resolveListedMembers(given);
    const listed = members.map((member) => member.nodeId).sort();
    if (listed.join() !== this.memberIds.join()) {
      throw new KvorumError(
        'CONFIG',
        `the cluster file lists ${listed.join(', ')}, but this node was started with ${this.memberIds.join(', ')}: a reload can only change member addresses`,
      );
    }
    const ids = new Set([...members, ...this.members].map(({ nodeId }) => nodeId));
    const before = [...ids].map((nodeId) => ({ nodeId, from: this.addressOf(nodeId) }));
    this.setAddressState(state);
    for (const { nodeId, address } of members) this.addressesByNodeId.set(nodeId, address);
    return before.flatMap(({ nodeId, from }) => {
      const to = this.addressOf(nodeId);
      return from === undefined || to === undefined || to === from ? [] : [{ nodeId, from, to }];
    });
  }

  private setAddressState(state: AddressState): void {
    if (state === this.addressState) return;
    this.addressEdits.save(state);
    this.addressState = state;
  }

  /** The newest membership reported by a member. It may contain members that this node does not know yet. */
  private get reportedMembers(): ReportedMembers | undefined {
    let newest = this.reportedCommittedMembers;
    for (const reported of this.uncommittedReportsByPeer.values()) {
      if (!reported.isSuspect && reported.index > (newest?.index ?? 0)) newest = reported;
    }
    return newest;
  }

  /** Whether a reported membership is newer than the one in the local log. */
  private get isPeerMembershipNewer(): boolean {
    return (this.reportedMembers?.index ?? 0) > this.effectiveIndex;
  }

  /** The members of a cluster file, with this node's name replaced by its id. */
  private resolveListedMembers(members: readonly Member[]): Member[] {
    const { nodeId, name } = this;
    return members.map((member) => (member.nodeId === name ? { ...member, nodeId } : member));
  }

  private newestMembershipWith(nodeId: NodeId): ClusterMembers | undefined {
    const newestFirst = [
      this.isPeerMembershipNewer ? this.reportedMembers?.members : undefined,
      this.effectiveMembers,
      this.appliedMembers,
    ];
    return [...newestFirst, this.reportedMembers?.members].find((members) => findMember(members, nodeId) !== undefined);
  }

  private toConfiguration(members: ClusterMembers): Configuration {
    const configuration = toRaftConfiguration(members);
    this.membersByConfiguration.set(configuration, members);
    return configuration;
  }
}

function findMember(
  membership: Pick<ClusterMembers, 'members'> | undefined,
  nodeId: NodeId,
): ClusterMember | undefined {
  return membership?.members.find((member) => member.nodeId === nodeId);
}
