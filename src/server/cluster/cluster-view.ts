// Who the members are, and where. Before a cluster is formed that is what the cluster file of this node says;
// then the formation says who they are, and every entry about them since. Where a member is, the cluster file
// says until an entry has. Must never take an address from a peer's word.

import { defined } from '../../base/assert.js';
import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Configuration, LogIndex } from '../../raft/types.js';
import type { Member } from '../../wire/clients/answers.js';
import type { Formation } from '../../wire/commands/entry-codec.js';
import {
  decodeMembers,
  encodeMembers,
  membersOf,
  votersOf,
  type ClusterMember,
  type ClusterMembers,
} from '../../wire/commands/members.js';
import type { MembersAt } from './formation-record.js';

/** A member that is somewhere else than before. */
export interface Move {
  readonly nodeId: NodeId;
  readonly from: string;
  readonly to: string;
}

interface NamedMembers {
  readonly index: LogIndex;
  readonly members: ClusterMembers;
  /** Nobody decided it, and a member was not found by it, or who named it has taken it back. */
  isDoubted: boolean;
}

/** What a member says of who the members are. */
interface MembersClaim {
  /** Payload of the entry that is in effect there. */
  readonly members: Uint8Array;
  readonly membersIndex: LogIndex;
  /** The entry was applied there: it stays in every log. */
  readonly areMembersDecided: boolean;
}

export class ClusterView {
  readonly nodeId: NodeId;
  private readonly name: string;
  /** In the cluster file, sorted. The same for the life of a process. */
  readonly memberIds: readonly NodeId[];
  /** By the cluster file. */
  private readonly addresses: Map<NodeId, string>;
  /** Of the configuration in effect; `undefined`: there is no cluster yet. */
  private known: ClusterMembers | undefined;
  private knownIndex: LogIndex = 0;
  /** Of the newest entry about them that was applied; `undefined`: none was. */
  private applied: ClusterMembers | undefined;
  private appliedIndex: LogIndex = 0;
  /** The newest that a member has named, under its proof, and that was decided … */
  private decided: NamedMembers | undefined;
  /** … and what each member went by when it greeted last that was not, as far as that one knows. */
  private readonly undecided = new Map<NodeId, NamedMembers>();
  /** Not found where an entry of this node's log has them that may never be decided. */
  private readonly notFound = new Set<NodeId>();
  private admitted: readonly NodeId[] = [];
  private readonly readFrom = new WeakMap<Configuration, ClusterMembers>();

  /** `name`: what the node is called in the cluster file, where another member may have that for its id. */
  constructor(nodeId: NodeId, members: readonly Member[], name: string = nodeId) {
    this.nodeId = nodeId;
    this.name = name;
    const listed = this.listedIn(members);
    this.memberIds = listed.map((member) => member.nodeId).sort();
    this.addresses = new Map(listed.map((member) => [member.nodeId, member.address]));
  }

  /** The configuration in effect, in full. Only of a node that is part of a cluster. */
  get current(): ClusterMembers {
    return defined(this.known, 'the members of the cluster');
  }

  get members(): Member[] {
    const ids = this.known?.members.map((member) => member.nodeId).sort() ?? this.memberIds;
    return ids.map((nodeId) => ({ nodeId, address: defined(this.addressOf(nodeId), 'address') }));
  }

  /** Whom clients are told of: who has what they ask for, and will have it for a while. */
  get serving(): Member[] {
    const roleOf = new Map(this.known?.members.map(({ nodeId, role }) => [nodeId, role]));
    return this.members.filter(({ nodeId }) => {
      const role = roleOf.get(nodeId);
      return role !== 'newcomer' && role !== 'leaving';
    });
  }

  /**
   * Whom this node dials: all who are members by its own log, by what was applied of it, or by the word of
   * another member. Whoever may ask for a vote must get an answer.
   */
  get others(): Member[] {
    const ids = new Set(this.members.map((member) => member.nodeId));
    for (const nodeId of this.admitted) if (!this.isRemoved(nodeId)) ids.add(nodeId);
    for (const more of [this.applied, this.named?.members]) {
      for (const { nodeId } of more?.members ?? []) if (!this.isRemoved(nodeId)) ids.add(nodeId);
    }
    ids.delete(this.nodeId);
    const others = [...ids].flatMap((nodeId) => {
      const address = this.addressOf(nodeId);
      return address === undefined ? [] : [{ nodeId, address }];
    });
    // Who takes the place of a lost member is often where that was.
    const newest = new Map<string | undefined, NodeId>();
    for (const members of [this.known, this.isNamedNewer ? this.named?.members : undefined]) {
      for (const { nodeId } of members?.members ?? []) newest.set(this.addressOf(nodeId), nodeId);
    }
    return others.filter(({ nodeId, address }) => (newest.get(address) ?? nodeId) === nodeId);
  }

  addressOf(nodeId: NodeId): string | undefined {
    const isWhereItWas = this.notFound.has(nodeId) && this.knownIndex > this.appliedIndex;
    const member = isWhereItWas
      ? this.applied?.members.find((candidate) => candidate.nodeId === nodeId)
      : this.memberOf(nodeId);
    if (member?.isMoved === true) return member.address;
    return this.addresses.get(nodeId) ?? member?.address;
  }

  /** The nodes that a restore admits and that have never been members. */
  get notJoined(): NodeId[] {
    const { members, removed } = this.current;
    const isMember = (nodeId: NodeId): boolean => members.some((member) => member.nodeId === nodeId);
    return this.admitted.filter((nodeId) => !isMember(nodeId) && !removed.includes(nodeId));
  }

  /** Who may join without a token: see the formation record. */
  admit(nodeIds: readonly NodeId[]): void {
    this.admitted = nodeIds;
  }

  /**
   * Whether an empty node may become a member, or is one and has not heard of it: told apart by its folder
   * from whoever has its name.
   */
  mayJoin(nodeId: NodeId, instanceId: string): boolean {
    const member = this.known?.members.find((candidate) => candidate.nodeId === nodeId);
    if (member !== undefined) return member.isMoved && member.instanceId === instanceId;
    return this.admitted.includes(nodeId) && !this.isRemoved(nodeId);
  }

  /**
   * Of a restored cluster: whether the member that began it may be about to take the node in. Only that one
   * has been told by name whom it admits; the others were started with the same cluster file.
   */
  mayBeAdmitted(nodeId: NodeId): boolean {
    const isMember = this.known?.members.some((member) => member.nodeId === nodeId) ?? false;
    const isElsewhere = this.admitted.length === 0;
    return isElsewhere && this.memberIds.includes(nodeId) && !isMember && !this.isRemoved(nodeId);
  }

  /** Whether the folder is that of a member for good. */
  hasApplied(instanceId: string): boolean {
    return this.applied?.members.some((member) => member.instanceId === instanceId) ?? false;
  }

  /** Whether it is known for good that the node is no member any more. */
  isRemoved(nodeId: NodeId): boolean {
    return this.applied?.removed.includes(nodeId) ?? false;
  }

  /** Reads the payload of an entry about the members, for the core. Throws `CORRUPT`. */
  readConfiguration(payload: Uint8Array): Configuration {
    return this.configurationOf(decodeMembers(payload));
  }

  /**
   * What a log begins with: `payload` of the newest entry about the members that was applied, if there was
   * one.
   */
  firstConfiguration(formation: Formation, payload: Uint8Array | undefined): Configuration {
    return payload === undefined
      ? this.configurationOf(membersOf(formation))
      : this.readConfiguration(payload);
  }

  /** An entry about the members was applied: what it says stays so until the next one. */
  apply({ index, payload }: MembersAt): void {
    this.applied = decodeMembers(payload);
    this.appliedIndex = index;
    this.notFound.clear();
  }

  /**
   * A member, or this node's folder, names who the members are; `undefined`: it knows of no change. Whether
   * that is news. Throws `CORRUPT`.
   */
  heard(from: NodeId, claim: MembersClaim | undefined): boolean {
    const before = this.named;
    if (claim === undefined) {
      // Nobody is dialed by it, but a repair waits as before: a damaged log knows of no change either.
      const earlier = this.undecided.get(from);
      if (earlier !== undefined) earlier.isDoubted = true;
      return this.named !== before;
    }
    const named = { index: claim.membersIndex, members: decodeMembers(claim.members), isDoubted: false };
    this.undecided.delete(from);
    if (!claim.areMembersDecided) this.undecided.set(from, named);
    else if (named.index > (this.decided?.index ?? 0)) this.decided = named;
    return this.named !== before;
  }

  /**
   * The member is heard, and not found where it should be. If only an entry that nobody decided has it there,
   * it is taken to be where it was: until somebody names that entry again, or, of this node's own log, until
   * it is not found there either. Whether it is elsewhere now.
   */
  doubt(nodeId: NodeId): boolean {
    if (this.doubtNamed(nodeId)) return true;
    if (this.knownIndex <= this.appliedIndex) return false;
    const before = this.addressOf(nodeId);
    if (!this.notFound.delete(nodeId)) this.notFound.add(nodeId);
    return this.addressOf(nodeId) !== before;
  }

  private doubtNamed(nodeId: NodeId): boolean {
    const { named } = this;
    if (named === undefined || named === this.decided) return false;
    const place = (): string | undefined => this.others.find((other) => other.nodeId === nodeId)?.address;
    const before = place();
    named.isDoubted = true;
    if (place() !== before) return true;
    named.isDoubted = false;
    return false;
  }

  /** This configuration, which was read here, is in effect, since the entry at `index`; 0: the formation. */
  follow(configuration: Configuration, index: LogIndex): void {
    this.known = defined(this.readFrom.get(configuration), 'the members of a configuration');
    this.knownIndex = index;
    this.notFound.clear();
  }

  /** What this node says of the members to others, who may know older ones; nothing while nobody else can. */
  get claim(): MembersClaim | undefined {
    if (this.known === undefined || this.knownIndex === 0) return undefined;
    const areMembersDecided = this.appliedIndex >= this.knownIndex;
    return { members: encodeMembers(this.known), membersIndex: this.knownIndex, areMembersDecided };
  }

  /**
   * Who may have been asked for votes, in lists of which each needed a majority: by the newest configuration
   * that is known to be decided, and by all that may have been since. An index alone does not tell which is
   * newer: a leader that was replaced may have one of a higher index that nobody else will ever have.
   */
  get voters(): readonly (readonly NodeId[])[] {
    const own = { index: this.knownIndex, members: this.current, isDoubted: false };
    const decided = this.decided === undefined || this.decided.index < own.index ? own : this.decided;
    const { removed } = decided.members;
    const later = [...this.undecided.values()].filter(({ index, members: { members } }) => {
      return index > decided.index && !members.some(({ nodeId }) => removed.includes(nodeId));
    });
    return [decided, ...later].flatMap(({ members }) => {
      const { voters, outgoingVoters } = votersOf(members);
      return outgoingVoters === undefined ? [voters] : [voters, outgoingVoters];
    });
  }

  /**
   * Takes the addresses of a file that was read again, and says which are new. Throws `CONFIG`, and takes
   * none, when it lists other nodes: members are not added or removed by a file.
   */
  move(given: readonly Member[]): Move[] {
    const members = this.listedIn(given);
    const listed = members.map((member) => member.nodeId).sort();
    if (listed.join() !== this.memberIds.join()) {
      const lists = `it lists ${listed.join(', ')}, this node was started with ${this.memberIds.join(', ')}`;
      throw new KvorumError('CONFIG', `${lists}: a file that is read again may only move members`);
    }
    const moves: Move[] = [];
    for (const { nodeId, address } of members) {
      const from = this.addressOf(nodeId);
      this.addresses.set(nodeId, address);
      const to = this.addressOf(nodeId);
      if (from !== undefined && to !== undefined && to !== from) moves.push({ nodeId, from, to });
    }
    return moves;
  }

  /** The newest that a member has named: it may know of some that this node does not. */
  private get named(): NamedMembers | undefined {
    let newest = this.decided;
    for (const named of this.undecided.values()) {
      if (!named.isDoubted && named.index > (newest?.index ?? 0)) newest = named;
    }
    return newest;
  }

  /** A member has named others than those of this node's log, and newer ones. */
  private get isNamedNewer(): boolean {
    return (this.named?.index ?? 0) > this.knownIndex;
  }

  /** The members in a cluster file, this node by its id. */
  private listedIn(members: readonly Member[]): Member[] {
    const { nodeId, name } = this;
    return members.map((member) => (member.nodeId === name ? { ...member, nodeId } : member));
  }

  private memberOf(nodeId: NodeId): ClusterMember | undefined {
    const newestFirst = [this.isNamedNewer ? this.named?.members : undefined, this.known, this.applied];
    for (const members of [...newestFirst, this.named?.members]) {
      const found = members?.members.find((member) => member.nodeId === nodeId);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  private configurationOf(members: ClusterMembers): Configuration {
    const configuration = votersOf(members);
    this.readFrom.set(configuration, members);
    return configuration;
  }
}
