// Tracks the cluster's members and their addresses. Membership comes from the cluster file before bootstrap,
// and afterwards from the bootstrap configuration and later configuration entries. A member's address comes
// from the cluster file until an entry sets it. An address that a peer merely reports for itself is never
// trusted.

import { defined } from '../../base/assert.js';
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
import type { IndexedMembers } from './cluster-record.js';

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
interface MembersClaim {
  /** Payload of the configuration entry in effect on that member. */
  readonly members: Uint8Array;
  readonly membersIndex: LogIndex;
  /** The member has applied the entry, so it is committed. */
  readonly areMembersDecided: boolean;
}

export class ClusterView {
  readonly nodeId: NodeId;
  private readonly name: string;
  /** The ids in the cluster file, sorted. Constant for the lifetime of the process. */
  readonly memberIds: readonly NodeId[];
  /** The addresses in the cluster file. */
  private readonly addresses: Map<NodeId, string>;
  /** The membership in effect; `undefined` before bootstrap. */
  private effectiveMembers: ClusterMembers | undefined;
  private effectiveIndex: LogIndex = 0;
  /** The membership of the last applied configuration entry, if any. */
  private appliedMembers: ClusterMembers | undefined;
  private appliedIndex: LogIndex = 0;
  /** The newest committed membership that an authenticated member has reported. */
  private committedReport: ReportedMembers | undefined;
  /**
   * The membership that each member reported in its last handshake, if it did not know it to be committed.
   */
  private readonly uncommittedReportsByPeer = new Map<NodeId, ReportedMembers>();
  /** Members that were unreachable at the address given by an uncommitted entry of the local log. */
  private readonly unreachableIds = new Set<NodeId>();
  /** By node name. `kvorum chaos` sets it, so that no client learns an address that bypasses the faults. */
  private readonly clientProxies: ReadonlyMap<string, string> | undefined;
  private admittedIds: readonly NodeId[] = [];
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
  ) {
    this.clientProxies = clientProxies;
    this.nodeId = nodeId;
    this.name = name;
    const listed = this.resolveListedMembers(members);
    this.memberIds = listed.map((member) => member.nodeId).sort();
    this.addresses = new Map(listed.map((member) => [member.nodeId, member.address]));
  }

  /** The membership in effect. Only valid once the node belongs to a cluster. */
  get current(): ClusterMembers {
    return defined(this.effectiveMembers, 'the members of the cluster');
  }

  get members(): Member[] {
    const ids = this.effectiveMembers?.members.map((member) => member.nodeId).sort() ?? this.memberIds;
    return ids.map((nodeId) => ({ nodeId, address: defined(this.addressOf(nodeId), 'address') }));
  }

  /** The members advertised to clients: all except those still catching up after a join and those leaving. */
  get servingMembers(): Member[] {
    const roleOf = new Map(this.effectiveMembers?.members.map(({ nodeId, role }) => [nodeId, role]));
    const serving = this.members.filter(({ nodeId }) => {
      const role = roleOf.get(nodeId);
      return role !== 'newcomer' && role !== 'leaving';
    });
    return serving.map(({ nodeId, address }) => ({ nodeId, address: this.proxyForClients(nodeId) ?? address }));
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
  get others(): Member[] {
    const ids = new Set(this.members.map((member) => member.nodeId));
    for (const nodeId of this.admittedIds) if (!this.isRemoved(nodeId)) ids.add(nodeId);
    for (const more of [this.appliedMembers, this.reported?.members]) {
      for (const { nodeId } of more?.members ?? []) if (!this.isRemoved(nodeId)) ids.add(nodeId);
    }
    ids.delete(this.nodeId);
    const others = [...ids].flatMap((nodeId) => {
      const address = this.addressOf(nodeId);
      return address === undefined ? [] : [{ nodeId, address }];
    });
    // A replacement often reuses the address of the lost member: dial only the newer of the two.
    const newest = new Map<string | undefined, NodeId>();
    for (const members of [this.effectiveMembers, this.isReportedNewer ? this.reported?.members : undefined]) {
      for (const { nodeId } of members?.members ?? []) newest.set(this.addressOf(nodeId), nodeId);
    }
    return others.filter(({ nodeId, address }) => (newest.get(address) ?? nodeId) === nodeId);
  }

  addressOf(nodeId: NodeId): string | undefined {
    const usesPreviousAddress = this.unreachableIds.has(nodeId) && this.effectiveIndex > this.appliedIndex;
    const member = usesPreviousAddress
      ? this.appliedMembers?.members.find((candidate) => candidate.nodeId === nodeId)
      : this.memberOf(nodeId);
    if (member?.isMoved === true) return member.address;
    return this.addresses.get(nodeId) ?? member?.address;
  }

  /** The nodes that may join a restored cluster without a token and have never been members. */
  get unjoinedIds(): NodeId[] {
    const { members, removed } = this.current;
    const isMember = (nodeId: NodeId): boolean => members.some((member) => member.nodeId === nodeId);
    return this.admittedIds.filter((nodeId) => !isMember(nodeId) && !removed.includes(nodeId));
  }

  /** Sets the nodes that may join without a token (`ClusterRecord.admits`). */
  admit(nodeIds: readonly NodeId[]): void {
    this.admittedIds = nodeIds;
  }

  /**
   * Whether an empty node may join, or has been added and does not know it yet. The instance id of its data
   * directory distinguishes it from other nodes with the same name.
   */
  mayJoin(nodeId: NodeId, instanceId: string): boolean {
    const member = this.effectiveMembers?.members.find((candidate) => candidate.nodeId === nodeId);
    if (member !== undefined) return member.isMoved && member.instanceId === instanceId;
    return this.admittedIds.includes(nodeId) && !this.isRemoved(nodeId);
  }

  /**
   * In a restored cluster: whether the restoring node may be about to add this node. Only the restoring node
   * has the list of admitted nodes; the others infer it from the shared cluster file.
   */
  mayBeAdmitted(nodeId: NodeId): boolean {
    const isMember = this.effectiveMembers?.members.some((member) => member.nodeId === nodeId) ?? false;
    const isElsewhere = this.admittedIds.length === 0;
    return isElsewhere && this.memberIds.includes(nodeId) && !isMember && !this.isRemoved(nodeId);
  }

  /** Whether the applied membership contains the data directory with this instance id. */
  hasApplied(instanceId: string): boolean {
    return this.appliedMembers?.members.some((member) => member.instanceId === instanceId) ?? false;
  }

  /** Whether the node's removal has been applied, and is therefore final. */
  isRemoved(nodeId: NodeId): boolean {
    return this.appliedMembers?.removed.includes(nodeId) ?? false;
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
  apply({ index, payload }: IndexedMembers): void {
    this.appliedMembers = decodeMembers(payload);
    this.appliedIndex = index;
    this.unreachableIds.clear();
  }

  /**
   * Records the membership reported by a member or by this node's data directory; `undefined` means that it
   * knows of no change since bootstrap. Returns whether the newest reported membership changed. Throws
   * `CORRUPT`.
   */
  recordClaim(from: NodeId, claim: MembersClaim | undefined): boolean {
    const before = this.reported;
    if (claim === undefined) {
      // Stop dialing the addresses in the member's earlier report, but keep the report for `voters`. A member
      // with a corrupt log also reports no change, so a repair must still wait for the voters in that report.
      const earlier = this.uncommittedReportsByPeer.get(from);
      if (earlier !== undefined) earlier.isSuspect = true;
      return this.reported !== before;
    }
    const reported = { index: claim.membersIndex, members: decodeMembers(claim.members), isSuspect: false };
    this.uncommittedReportsByPeer.delete(from);
    if (!claim.areMembersDecided) this.uncommittedReportsByPeer.set(from, reported);
    else if (reported.index > (this.committedReport?.index ?? 0)) this.committedReport = reported;
    return this.reported !== before;
  }

  /**
   * Called when a member connects to this node but is unreachable at its expected address. If that address
   * comes from an uncommitted entry, falls back to the previous one. The fallback lasts until a peer reports
   * the entry again or, for an entry of the local log, until the previous address fails too. Returns whether
   * the address changed.
   */
  markUnreachable(nodeId: NodeId): boolean {
    if (this.suspectReported(nodeId)) return true;
    if (this.effectiveIndex <= this.appliedIndex) return false;
    const before = this.addressOf(nodeId);
    if (!this.unreachableIds.delete(nodeId)) this.unreachableIds.add(nodeId);
    return this.addressOf(nodeId) !== before;
  }

  private suspectReported(nodeId: NodeId): boolean {
    const { reported } = this;
    if (reported === undefined || reported === this.committedReport) return false;
    const dialedAddress = (): string | undefined => this.others.find((other) => other.nodeId === nodeId)?.address;
    const before = dialedAddress();
    reported.isSuspect = true;
    if (dialedAddress() !== before) return true;
    reported.isSuspect = false;
    return false;
  }

  /**
   * Makes a configuration decoded by this view the one in effect. `index` is that of its entry, or 0 for the
   * bootstrap configuration.
   */
  setConfiguration(configuration: Configuration, index: LogIndex): void {
    this.effectiveMembers = defined(this.membersByConfiguration.get(configuration), 'the members of a configuration');
    this.effectiveIndex = index;
    this.unreachableIds.clear();
  }

  /**
   * The membership that this node reports to peers, which may know an older one; `undefined` if it has not
   * changed since bootstrap.
   */
  get claim(): MembersClaim | undefined {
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
  get voters(): readonly (readonly NodeId[])[] {
    const own = { index: this.effectiveIndex, members: this.current, isSuspect: false };
    const committed =
      this.committedReport === undefined || this.committedReport.index < own.index ? own : this.committedReport;
    const { removed } = committed.members;
    const later = [...this.uncommittedReportsByPeer.values()].filter(({ index, members: { members } }) => {
      return index > committed.index && !members.some(({ nodeId }) => removed.includes(nodeId));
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
  move(given: readonly Member[]): AddressChange[] {
    const members = this.resolveListedMembers(given);
    const listed = members.map((member) => member.nodeId).sort();
    if (listed.join() !== this.memberIds.join()) {
      throw new KvorumError(
        'CONFIG',
        `the cluster file lists ${listed.join(', ')}, but this node was started with ${this.memberIds.join(', ')}: a reload can only change member addresses`,
      );
    }
    const moves: AddressChange[] = [];
    for (const { nodeId, address } of members) {
      const from = this.addressOf(nodeId);
      this.addresses.set(nodeId, address);
      const to = this.addressOf(nodeId);
      if (from !== undefined && to !== undefined && to !== from) moves.push({ nodeId, from, to });
    }
    return moves;
  }

  /** The newest membership reported by a member. It may contain members that this node does not know yet. */
  private get reported(): ReportedMembers | undefined {
    let newest = this.committedReport;
    for (const reported of this.uncommittedReportsByPeer.values()) {
      if (!reported.isSuspect && reported.index > (newest?.index ?? 0)) newest = reported;
    }
    return newest;
  }

  /** Whether a reported membership is newer than the one in the local log. */
  private get isReportedNewer(): boolean {
    return (this.reported?.index ?? 0) > this.effectiveIndex;
  }

  /** The members of a cluster file, with this node's name replaced by its id. */
  private resolveListedMembers(members: readonly Member[]): Member[] {
    const { nodeId, name } = this;
    return members.map((member) => (member.nodeId === name ? { ...member, nodeId } : member));
  }

  private memberOf(nodeId: NodeId): ClusterMember | undefined {
    const newestFirst = [
      this.isReportedNewer ? this.reported?.members : undefined,
      this.effectiveMembers,
      this.appliedMembers,
    ];
    for (const members of [...newestFirst, this.reported?.members]) {
      const found = members?.members.find((member) => member.nodeId === nodeId);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  private toConfiguration(members: ClusterMembers): Configuration {
    const configuration = toRaftConfiguration(members);
    this.membersByConfiguration.set(configuration, members);
    return configuration;
  }
}
