// Raft members on virtual disks and a virtual network, for the tests of the core. The test controls message
// delivery, durability and time. Every step is checked against the member and cluster invariants.

import type { RaftConfig } from '../../src/raft/config.js';
import { defaultRaftConfig } from '../../src/raft/config.js';
import { checkInvariants, captureState } from '../../src/raft/invariants.js';
import type { EntryReader, Input, Output, ReadEntriesRequest } from '../../src/raft/io.js';
import type { Message } from '../../src/raft/messages.js';
import { Raft } from '../../src/raft/raft.js';
import { stateAfterSnapshotInstall } from '../../src/raft/snapshot.js';
import type { Configuration, LogEntry, LogIndex, NodeId, Term } from '../../src/raft/types.js';
import { SafetyChecker } from './safety-checker.js';
import { VirtualDisk } from './virtual-disk.js';

type Untimed<T> = T extends unknown ? Omit<T, 'nowMs'> : never;
export type VirtualInput = Untimed<Input>;

/** A view of a member's state machine, to be sent to another one. */
export interface VirtualSnapshot {
  readonly index: LogIndex;
  readonly term: Term;
  /** The sender's currentTerm when it took the view. */
  readonly senderTerm: Term;
  readonly applied: readonly LogEntry[];
}

/** A transfer requested by `sendSnapshots` that has no `snapshotEnded` yet. */
export interface VirtualSending {
  readonly from: Raft;
  readonly to: NodeId;
  view: VirtualSnapshot | undefined;
}

export interface VirtualMember {
  readonly nodeId: NodeId;
  readonly disk: VirtualDisk;
  /** `undefined` while crashed or recovering. */
  raft: Raft | undefined;
  /** What its state machine holds; survives a crash. */
  applied: LogEntry[];
  /** Handed out, not applied. */
  toApply: LogEntry[];
  toRead: ReadEntriesRequest[];
  /** ReadIndex results: requestId → readIndex, or 'failed'. */
  readonly reads: Map<number, LogIndex | 'failed'>;
  lastOutput: Output | undefined;
  /** Its log may have lost what it acknowledged: on disk, so that a restart does not forget it. */
  isCatchingUp: boolean;
  /** After a lost log: the peers that responded to its hello, with their currentTerm or as recovering too. */
  recovering: Map<NodeId, Term | 'recovering'> | undefined;
  /** The ReadIndex that it must have applied to vote again. */
  catchUpRead: number | undefined;
}

export interface ClusterOptions {
  readonly voters: readonly NodeId[];
  readonly learners?: readonly NodeId[];
  readonly config?: Partial<RaftConfig>;
  readonly seed?: number;
  /** WAL writes wait for `persist` instead of being durable immediately. */
  readonly slowDisks?: boolean;
  /** Enables leader leases. */
  readonly leaderLease?: boolean;
  /** How many payloads recovery keeps in memory. Default all. */
  readonly recentMax?: number;
}

/** What the members start with: the terms of their logs, truncated through `baseIndex`, which is applied. */
export type PresetLogs = Readonly<
  Record<NodeId, { terms: Term[]; currentTerm: Term; commitIndex?: LogIndex; baseIndex?: LogIndex }>
>;

/** What the tests wait for; nothing in them depends on the product's defaults. */
const testTiming = {
  heartbeatIntervalMs: 50,
  electionTimeoutMsMin: 300,
  electionTimeoutMsMax: 600,
  startElectionMsMin: 300,
  diskHungMs: 300,
};

export class VirtualCluster {
  now = 1_000;
  readonly members = new Map<NodeId, VirtualMember>();
  readonly checker = new SafetyChecker();
  /** Sent and not delivered, oldest first. */
  network: Message[] = [];
  /** Called for each message that leaves; false drops it. */
  passes: (message: Message) => boolean = () => true;
  onStep: (member: VirtualMember, input: VirtualInput, output: Output) => void = () => {};
  slowDisks: boolean;
  /** Allows divergence reports, for tests in which a disk loses synced data. */
  mayContradict = false;
  /** Snapshot transfers wait for the test instead of completing in `stabilize`. */
  slowSendings = false;
  sendings: VirtualSending[] = [];
  private readonly configuration: Configuration;
  private readonly config: RaftConfig;
  private readonly options: ClusterOptions;
  private starts = 0;

  constructor(options: ClusterOptions, preset: PresetLogs = {}) {
    this.options = options;
    this.slowDisks = options.slowDisks ?? false;
    this.config = { ...defaultRaftConfig, ...testTiming, ...options.config };
    this.configuration = { voters: options.voters, learners: options.learners ?? [] };
    for (const nodeId of [...options.voters, ...(options.learners ?? [])]) this.start(nodeId, preset[nodeId]);
  }

  /** A node that has not been there before; it knows of the first configuration only. */
  start(nodeId: NodeId, logs?: PresetLogs[NodeId]): void {
    const disk = new VirtualDisk();
    if (logs !== undefined) disk.preset(logs.terms, logs);
    const applied = disk.entries.slice(0, logs?.baseIndex ?? 0);
    this.checker.notePreset(applied);
    disk.truncatePrefix(applied.length);
    const member = { nodeId, disk, raft: undefined, applied, toApply: [], toRead: [], reads: new Map() };
    const state = { isCatchingUp: false, recovering: undefined, catchUpRead: undefined };
    this.members.set(nodeId, { ...member, ...state, lastOutput: undefined });
    this.restart(nodeId);
  }

  /** Proposes a configuration. The leader completes a joint one by itself. */
  change(nodeId: NodeId, configuration: Configuration): Output {
    const payload = encodeConfiguration(configuration);
    return this.step(nodeId, { kind: 'propose', proposals: [{ kind: 'configuration', payload }] });
  }

  member(nodeId: NodeId): VirtualMember {
    const member = this.members.get(nodeId);
    if (member === undefined) throw new Error(`no member ${nodeId}`);
    return member;
  }

  raft(nodeId: NodeId): Raft {
    const { raft } = this.member(nodeId);
    if (raft === undefined) throw new Error(`${nodeId} is down`);
    return raft;
  }

  get running(): Raft[] {
    return [...this.members.values()].flatMap(({ raft }) => (raft === undefined ? [] : [raft]));
  }

  /** The leader of the highest term. */
  get leader(): Raft | undefined {
    const leaders = this.running.filter((raft) => raft.role === 'leader');
    return leaders.sort((a, b) => b.currentTerm - a.currentTerm)[0];
  }

  step(nodeId: NodeId, input: VirtualInput): Output {
    const member = this.member(nodeId);
    const raft = this.raft(nodeId);
    const before = captureState(raft);
    if (input.kind === 'readIndex') this.checker.noteReadRequested(nodeId, input.requestId);
    const output = raft.step({ ...input, nowMs: this.now } as Input);
    checkInvariants(before, captureState(raft));
    if (output.divergence !== undefined && !this.mayContradict) {
      throw new Error(`a contradiction that is none: ${JSON.stringify(output.divergence)}`);
    }
    this.onStep(member, input, output);
    this.execute(member, output, before.commitIndex);
    if (this.options.leaderLease === true) this.checker.noteLeases(this.running, this.now);
    return output;
  }

  /** Makes the oldest pending WAL write durable. Returns false if there is none. */
  persist(nodeId: NodeId): boolean {
    const member = this.member(nodeId);
    const write = member.disk.complete();
    if (write === undefined) return false;
    for (const message of write.messages) this.send(member, message);
    if (member.raft !== undefined) this.step(nodeId, { kind: 'persisted', ...write.persist });
    return true;
  }

  /** The state machine applies up to `count` entries. */
  apply(nodeId: NodeId, count = Infinity): boolean {
    const member = this.member(nodeId);
    const entries = member.toApply.splice(0, count);
    const last = entries.at(-1);
    if (last === undefined) return false;
    for (const entry of entries) this.checker.noteApplied(nodeId, entry);
    member.applied.push(...entries);
    this.step(nodeId, { kind: 'applied', index: last.index });
    return true;
  }

  /** Completes the oldest `readEntries`. */
  completeRead(nodeId: NodeId): boolean {
    const member = this.member(nodeId);
    const request = member.toRead.shift();
    if (request === undefined) return false;
    const reader: EntryReader = request.reader;
    this.step(nodeId, { kind: 'entriesRead', reader, entries: member.disk.read(request) });
    return true;
  }

  /** Delivers the message at `position`; `keep` leaves a copy of it in the network. */
  deliver(position = 0, options: { keep?: boolean } = {}): Message | undefined {
    const message = this.network[position];
    if (message === undefined) return undefined;
    if (options.keep !== true) this.network.splice(position, 1);
    if (this.members.get(message.to)?.raft !== undefined) this.step(message.to, { kind: 'message', message });
    return message;
  }

  /** Delivers, persists, reads and applies until nothing is left to do at this moment. */
  stabilize(): void {
    for (let rounds = 0; rounds < 100_000; rounds++) {
      if (this.deliver() !== undefined) continue;
      const isBusy = [...this.members.values()].some(({ nodeId, raft }) => {
        if (raft === undefined) return false;
        return (!this.slowDisks && this.persist(nodeId)) || this.completeRead(nodeId) || this.apply(nodeId);
      });
      if (isBusy || (!this.slowSendings && this.finishSending(0) !== undefined)) continue;
      return;
    }
    throw new Error('the cluster does not come to rest');
  }

  /** Advances time for all members, firing their timeouts and stabilizing after each. */
  pass(milliseconds: number): void {
    const end = this.now + milliseconds;
    this.stabilize();
    for (;;) {
      const next = Math.min(...this.running.map((raft) => raft.deadlineMs));
      if (next > end) break;
      this.now = Math.max(this.now, next);
      for (const raft of this.running) {
        if (raft.deadlineMs <= this.now) this.step(raft.nodeId, { kind: 'timeout' });
      }
      this.stabilize();
    }
    this.now = end;
  }

  /** Advances time to this member's deadline, and fires only its timeout. */
  timeout(nodeId: NodeId): Output {
    this.now = Math.max(this.now, this.raft(nodeId).deadlineMs);
    return this.step(nodeId, { kind: 'timeout' });
  }

  /** Makes `nodeId` the leader, if the others let it. */
  elect(nodeId: NodeId): Raft {
    this.timeout(nodeId);
    this.stabilize();
    return this.raft(nodeId);
  }

  propose(nodeId: NodeId, ...payloads: string[]): Output {
    const proposals = payloads.map((text) => ({ kind: 'command' as const, payload: Buffer.from(text) }));
    return this.step(nodeId, { kind: 'propose', proposals });
  }

  crash(nodeId: NodeId): void {
    const member = this.member(nodeId);
    this.halt(member);
    // Drop the responses to the crashed process, because its links end with it.
    this.network = this.network.filter((message) => message.to !== nodeId || message.kind !== 'readIndexResult');
  }

  restart(nodeId: NodeId): void {
    const member = this.member(nodeId);
    this.starts++;
    const raft = new Raft({
      nodeId,
      config: this.config,
      configuration: configurationIn(member.applied) ?? this.configuration,
      decodeConfiguration,
      recoveredState: member.disk.recovered(this.options.recentMax ?? Infinity),
      appliedIndex: member.applied.length,
      isCatchingUp: member.isCatchingUp,
      usesLeaderLease: this.options.leaderLease ?? false,
      seed: (this.options.seed ?? 1) * 1_000 + this.starts,
      nowMs: this.now,
    });
    member.raft = raft;
    this.checker.noteAppended(raft, member.disk.entries);
    this.checker.noteCommitIndex(raft, raft.baseIndex);
    this.checker.noteBase(raft);
  }

  /**
   * The member's store holds everything through `index`: its log forgets that, on disk through `diskIndex`.
   */
  truncate(nodeId: NodeId, index: LogIndex, diskIndex = index): Output {
    const output = this.step(nodeId, { kind: 'truncatePrefix', index });
    this.member(nodeId).disk.truncatePrefix(diskIndex);
    return output;
  }

  /** What a member would send now. */
  view(nodeId: NodeId): VirtualSnapshot {
    const applied = [...this.member(nodeId).applied];
    const { currentTerm } = this.raft(nodeId);
    return { index: applied.length, term: applied.at(-1)?.term ?? 0, senderTerm: currentTerm, applied };
  }

  /**
   * Delivers a snapshot. Returns `kept` if the member does not need it, `installed` if it replaced the log
   * and state, and `undefined` if the member is down.
   */
  receiveSnapshot(nodeId: NodeId, snapshot: VirtualSnapshot): 'kept' | 'installed' | undefined {
    const member = this.member(nodeId);
    const { raft } = member;
    if (raft === undefined) return undefined;
    const isKnown = raft.termAt(snapshot.index) === snapshot.term;
    if (isKnown || snapshot.index <= raft.commitIndex) return 'kept';
    const { currentTerm, votedFor, commitIndex } = raft;
    member.disk.replace(stateAfterSnapshotInstall({ currentTerm, votedFor, commitIndex }, snapshot));
    member.applied = [...snapshot.applied];
    this.halt(member);
    this.restart(nodeId);
    return 'installed';
  }

  /** The sending at `position` ends; `isLost`: the snapshot does not arrive. */
  finishSending(position: number, options: { isLost?: boolean } = {}): string | undefined {
    const [sending] = this.sendings.splice(position, 1);
    if (sending === undefined) return undefined;
    const { from, to } = sending;
    const snapshot = sending.view ?? this.view(from.nodeId);
    const result = options.isLost === true ? undefined : this.receiveSnapshot(to, snapshot);
    if (this.member(from.nodeId).raft === from) {
      this.step(from.nodeId, { kind: 'snapshotEnded', peer: to, installed: result !== undefined });
    }
    return result ?? 'lost';
  }

  /** Simulates corruption: the log and optionally the store are lost, and the process and its links end. */
  corrupt(nodeId: NodeId, options: { keepsStore: boolean }): void {
    const member = this.member(nodeId);
    this.crash(nodeId);
    this.network = this.network.filter(({ from, to }) => from !== nodeId && to !== nodeId);
    if (!options.keepsStore) member.applied = [];
    member.isCatchingUp = false;
    member.recovering = new Map();
  }

  /** Connects a recovering member to `peer`, which responds and learns of the loss. */
  hello(nodeId: NodeId, peer: NodeId): void {
    const { recovering } = this.member(nodeId);
    const other = this.member(peer);
    if (recovering === undefined || (other.raft === undefined && other.recovering === undefined)) return;
    this.network = this.network.filter(({ from, to }) => from !== peer || to !== nodeId);
    recovering.set(peer, other.raft?.currentTerm ?? 'recovering');
    if (other.raft !== undefined) this.step(peer, { kind: 'peerReset', peer: nodeId });
  }

  /** Rejoins once all other members have responded, a majority of them with a term. */
  recover(nodeId: NodeId): boolean {
    const member = this.member(nodeId);
    const { recovering } = member;
    if (recovering === undefined || recovering.size < this.members.size - 1) return false;
    const terms = [...recovering].flatMap(([, term]) => (term === 'recovering' ? [] : [term]));
    const voters = [...recovering].filter(([peer, term]) => term !== 'recovering' && this.isVoter(peer));
    if (voters.length <= this.configuration.voters.length / 2) return false;
    const last = member.applied.at(-1);
    const base = { index: last?.index ?? 0, term: last?.term ?? 0 };
    const floor = Math.max(...terms);
    const { log } = stateAfterSnapshotInstall(member.disk.hardState, { ...base, senderTerm: floor });
    const hardState = { currentTerm: floor, votedFor: nodeId, commitIndex: base.index };
    member.disk.replace({ hardState, log });
    member.recovering = undefined;
    member.isCatchingUp = true;
    this.restart(nodeId);
    return true;
  }

  /** Requests a ReadIndex for a member that is catching up, and lets it vote once that index is applied. */
  catchUp(nodeId: NodeId, requestId: number): boolean {
    const member = this.member(nodeId);
    if (member.raft === undefined || !member.isCatchingUp) return false;
    const response = member.catchUpRead === undefined ? 'failed' : member.reads.get(member.catchUpRead);
    if (response === 'failed') {
      member.catchUpRead = requestId;
      this.step(nodeId, { kind: 'readIndex', requestId });
      return false;
    }
    if (response === undefined || response > member.applied.length) return false;
    member.isCatchingUp = false;
    this.step(nodeId, { kind: 'caughtUp' });
    return true;
  }

  isVoter(nodeId: NodeId): boolean {
    return this.configuration.voters.includes(nodeId);
  }

  /** Stops the core and discards its pending work. */
  private halt(member: VirtualMember): void {
    this.sendings = this.sendings.filter(({ from }) => from !== member.raft);
    member.raft = undefined;
    member.catchUpRead = undefined;
    member.disk.crash();
    member.toApply = [];
    member.toRead = [];
    member.reads.clear();
  }

  private execute(member: VirtualMember, output: Output, commitIndexBefore: LogIndex): void {
    const raft = this.raft(member.nodeId);
    const { checker } = this;
    member.lastOutput = output;
    checker.noteAppended(raft, output.entries);
    checker.noteRole(raft);
    checker.noteCommitIndex(raft, commitIndexBefore);
    for (const message of output.messages) this.send(member, message);
    for (const message of member.disk.put(output)) this.send(member, message);
    member.toApply.push(...output.committed);
    member.toRead.push(...output.entryReadRequests);
    for (const to of output.peersNeedingSnapshot) this.sendings.push({ from: raft, to, view: undefined });
    checker.noteMatches(raft, (nodeId) => {
      const { disk, recovering } = this.member(nodeId);
      return recovering === undefined ? disk : undefined;
    });
    for (const { requestId, readIndex } of output.confirmedReads) {
      checker.noteReadCompleted(member.nodeId, requestId, readIndex);
      member.reads.set(requestId, readIndex);
    }
    for (const requestId of output.failedReadIds) {
      checker.noteReadFailed(member.nodeId, requestId);
      member.reads.set(requestId, 'failed');
    }
  }

  private send(member: VirtualMember, message: Message): void {
    this.checker.noteSent(message, member.disk);
    if (this.passes(message)) this.network.push(message);
  }
}

/** For a joint one also the payload that ends it. */
function decodeConfiguration(payload: Uint8Array): Configuration {
  const configuration = JSON.parse(Buffer.from(payload).toString()) as Configuration;
  const { voters, outgoingVoters, learners } = configuration;
  if (outgoingVoters === undefined) return configuration;
  return { ...configuration, nextConfigurationPayload: encodeConfiguration({ voters, learners }) };
}

function encodeConfiguration({ voters, outgoingVoters, learners }: Configuration): Uint8Array {
  return Buffer.from(JSON.stringify({ voters, outgoingVoters, learners }));
}

/** The newest one among applied entries. */
function configurationIn(applied: readonly LogEntry[]): Configuration | undefined {
  const last = applied.findLast(({ kind }) => kind === 'configuration');
  return last && decodeConfiguration(last.payload);
}
