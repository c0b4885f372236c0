// A member's copy of the replicated state: wires together the Raft core, its loop, the log and the state
// machine. A replica keeps one store and one log for its lifetime. When those are replaced, a new replica is
// created (server/lifecycle/lifecycle.ts). The rules live in the components, not here.

import type { NodeId, TimerHandle } from '../../base/env.js';
import { assert } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import { estimateHistorySize } from '../../kv/history-size.js';
import { tablePrefixes } from '../../kv/pinned-view.js';
import type { AppliedConfiguration } from '../../kv/tables/configuration.js';
import { tableKinds } from '../../kv/tables/index.js';
import type { ConfirmedRead, LogDivergence } from '../../raft/io.js';
import type { Message } from '../../raft/messages.js';
import type { Raft } from '../../raft/raft.js';
import type { Configuration, HardState, LogEntry } from '../../raft/types.js';
import type { StateHashFrame } from '../../wire/peers/frames.js';
import { decodeEntryTimes } from '../../wire/commands/entry-codec.js';
import type { SnapshotCursor, SnapshotResult } from '../../wire/snapshots/frames.js';
import { Availability } from './availability/availability.js';
import { Applier } from './applier.js';
import { initRaft, type InitRaftOptions } from './init-raft.js';
import { RepairCatchUp } from './repair-gate.js';
import { ClusterClock } from './cluster-clock.js';
import type { ReplicaContext, ReplicaDependencies } from './context.js';
import { StoreQuota } from '../resources/store-quota.js';
import { checkPayloads } from './entry-checks.js';
import { stateFormatLevel } from './format-level.js';
import { HashComparison } from './hash-comparison.js';
import type { HashDifference } from '../events.js';
import { rollbackError, divergedHistoryError, divergedStateError } from './divergence.js';
import { assertIndexOrder } from './invariants.js';
import { LeaderTransferWait } from './leader-transfer.js';
import { LeaderLeaseGuard } from './lease-guard.js';
import { OutageCounter } from './outages/counter.js';
import { OutageMeter } from './outages/meter.js';
import { SpaceManager } from '../space/manager.js';
import { Readiness } from './readiness.js';
import { ReadBarrier } from './read-barrier.js';
import { firstBarrierRequestId, firstRepairRequestId } from '../../wire/peers/read-index-ids.js';
import { randomUint32 } from '../../base/prng.js';
import type { ReplicaHandle, ReplicaServices } from './services.js';
import { RollbackDetector } from './rollback-detector.js';
import { RaftLoop, type Leadership, type RaftOutputHandler } from './loop.js';
import { ExpiryProposer } from './expiry.js';
import { SnapshotSender } from '../snapshots/sender.js';
import { StoreWriter } from './store-writer.js';
import { VoterTimingFeed } from './voter-timing.js';
import { HealthMonitor } from './health-monitor.js';

export interface ReplicaOptions extends ReplicaDependencies, InitRaftOptions {
  /** Durably records that the log again holds everything this member may have acknowledged. */
  onCaughtUp(): void;
  /** Durably records the corruption, so that the next start knows of it. */
  markCorruption(error: Error): void;
  /** Called once, before the first step of the core. */
  createServices(replica: ReplicaHandle): ReplicaServices;
}

export class Replica implements RaftOutputHandler {
  readonly raft: Raft;
  readonly sender: SnapshotSender;
  readonly readBarrier: ReadBarrier;
  readonly readiness: Readiness;
  readonly healthMonitor: HealthMonitor;
  readonly availability: Availability;
  readonly space: SpaceManager;
  private readonly context: ReplicaContext;
  private readonly loop: RaftLoop;
  private readonly applier: Applier;
  private readonly writer: StoreWriter;
  private readonly services: ReplicaServices;
  private readonly clusterClock: ClusterClock;
  private readonly leaseGuard: LeaderLeaseGuard;
  private readonly voterTiming: VoterTimingFeed;
  private tickTimer: TimerHandle | undefined;
  private readonly expiryProposer: ExpiryProposer;
  private readonly outageMeter: OutageMeter;
  readonly outages: OutageCounter;
  private readonly hashComparison: HashComparison;
  private readonly repairCatchUp: RepairCatchUp | undefined;
  private readonly quota: StoreQuota;
  private readonly rollbackDetector = new RollbackDetector();
  private transferWait: LeaderTransferWait | undefined;
  /** False once the state is known to be wrong. */
  private mayServe = true;
  private halted = false;

  constructor(options: ReplicaOptions) {
    const { env, config, stateMachine } = options;
    const { clock, timers } = env;
    this.raft = initRaft(options, randomUint32(env.entropy));
    this.loop = new RaftLoop({
      raft: this.raft,
      wal: options.wal,
      clock,
      timers,
      outputHandler: this,
      peers: options.peers,
      timerLateThresholdMs: config.raft.heartbeatIntervalMs / 2,
    });
    this.context = {
      ...options,
      raft: this.raft,
      loop: this.loop,
      get formatLevel() {
        return stateFormatLevel(options.bootstrap, stateMachine);
      },
    };
    const { context } = this;
    options.view.setConfiguration(this.raft.configuration, this.raft.configurationIndex);
    this.clusterClock = new ClusterClock(clock, config.raft.electionTimeoutMsMin / 2, stateMachine);
    this.leaseGuard = new LeaderLeaseGuard(context);
    this.voterTiming = new VoterTimingFeed(context);
    this.outageMeter = new OutageMeter(clock);
    this.observeTimestamps(options.recoveredState.log.recentEntries);
    this.outageMeter.recover(this.raft.lastIndex, this.clusterClock.newestLoggedMs, options.wal.recoveredEntriesWallMs);
    this.quota = new StoreQuota(context, () => this.writer.flushSoon());
    this.writer = this.createStoreWriter();
    this.space = this.createSpaceManager();
    const firstReadId = randomUint32(env.entropy) * 65_536;
    this.healthMonitor = new HealthMonitor(context, () => this.notifyLeader());
    this.availability = new Availability(
      context,
      () => this.space.shortageMessage !== undefined,
      () => this.writer.flushSoon(),
    );
    this.readBarrier = new ReadBarrier(context, randomUint32(env.entropy) * 65_536);
    this.readiness = new Readiness(context, this.readBarrier);
    this.services = options.createServices(this.createHandle(firstReadId));
    this.applier = this.createApplier();
    this.expiryProposer = new ExpiryProposer(context, this.clusterClock, (timeMs) =>
      this.space.takeRevisionToCompact(timeMs),
    );
    this.outages = new OutageCounter(context, this.outageMeter, this.clusterClock, this.expiryProposer);
    this.sender = this.createSnapshotSender();
    this.hashComparison = this.createHashComparison((error) => options.markCorruption(error));
    this.repairCatchUp = options.isCatchingUp ? this.createRepairCatchUp(() => options.onCaughtUp()) : undefined;
    this.armTickTimer();
    this.quota.check();
    // An initial step makes the core hand out the entries that were committed but not applied before the
    // restart.
    this.loop.step({ kind: 'timeout' });
  }

  get clusterTimeMs(): number {
    return this.clusterClock.timeMs;
  }

  /** Whether the replica has stopped taking part in the protocol. */
  get isHalted(): boolean {
    return this.halted;
  }

  /** The Raft hard state, for use after the replica is closed. */
  get hardState(): HardState {
    const { currentTerm, votedFor, commitIndex } = this.raft;
    return { currentTerm, votedFor, commitIndex };
  }

  /**
   * Throws `PROTOCOL` for a message that no correct member sends, and `FORMAT` for entries that this software
   * cannot read. Nothing is changed in either case.
   */
  receive(message: Message): void {
    // Entries from an earlier term are never appended, so they need no check.
    const mayAppend = message.kind === 'appendEntries' && message.term >= this.raft.currentTerm;
    // To the leader, the message is lost. Probes are ignored too, so that it sends no more until there is space.
    if (mayAppend && this.space.refusesEntries(message.leaderCommit)) return;
    if (mayAppend) checkPayloads(message, this.context.formatSupport);
    if (message.kind === 'heartbeat' && this.rollbackDetector.provesRollback(message, this.raft)) {
      this.context.fail(rollbackError(message, this.raft.lastIndex));
      return;
    }
    this.loop.step({ kind: 'message', message });
    if (message.kind === 'readIndex' && message.requestId >= firstBarrierRequestId) {
      const { env, config } = this.context;
      const untilMs = env.clock.nowMs() + 2 * config.raft.electionTimeoutMsMax;
      this.loop.step({ kind: 'peerAwaitsCommits', peer: message.from, untilMs });
    }
  }

  onPeerUp(peer: NodeId): void {
    this.hashComparison.onPeerUp(peer);
    this.availability.onPeerUp(peer);
    this.loop.step({ kind: 'peerUp', peer });
  }

  onPeerDown(peer: NodeId): void {
    this.sender.onLinkDown(peer);
    this.loop.step({ kind: 'peerDown', peer });
  }

  /**
   * Called when either link of a peer has closed. The last messages of a dead leader can arrive on its own link after
   * the link to it has closed. They look like signs of life, so the core is notified again after the last one.
   */
  onLinkLost(peer: NodeId): void {
    const isLeaderGone = peer === this.raft.leaderId && !this.context.peers.isUp(peer);
    if (isLeaderGone) this.loop.step({ kind: 'peerDown', peer });
  }

  /**
   * Called when the peer has lost entries that it acknowledged. No message from its earlier processes may be
   * delivered afterwards.
   */
  onPeerReset(peer: NodeId): void {
    this.sender.onPeerReset(peer);
    this.loop.step({ kind: 'peerReset', peer });
  }

  receiveStateHash(peer: NodeId, frame: StateHashFrame): void {
    if (!this.halted) this.hashComparison.receive(peer, frame);
    // A member sends its hash for an index only after it has applied that index.
    if (!this.halted) this.services.onPeerApplied(peer, frame.index);
  }

  /** The newest unresolved state hash difference that this member has seen. */
  get hashDifference(): HashDifference | undefined {
    return this.hashComparison.difference;
  }

  /** Handles a response to an outgoing snapshot. Throws `PROTOCOL` for an invalid one. */
  receiveSnapshot(peer: NodeId, frame: SnapshotCursor | SnapshotResult): void {
    if (!this.halted) this.sender.receive(peer, frame);
  }

  /** Transfers leadership if this node leads (§3.10), then calls `done`, even if the transfer timed out. */
  transferLeadership(done: () => void): void {
    if (this.raft.role !== 'leader' || !this.hasOtherVoters) {
      done();
      return;
    }
    const { electionTimeoutMsMax, diskHungMs } = this.context.config.raft;
    const disksTakeMs = 4 * Math.min(this.raft.slowestSyncMs, diskHungMs);
    const timeoutMs = 2 * electionTimeoutMsMax + disksTakeMs;
    this.transferWait = new LeaderTransferWait(this.context.env.timers, timeoutMs, done);
    this.loop.step({ kind: 'transferLeadership' });
  }

  /** Leaves the protocol, flushes the applied state to the store, closes the log, then calls `done`. */
  close(done: (error: Error | undefined) => void): void {
    this.haltProtocol();
    this.applier.stopAfterEntry(() => this.writer.drain(() => this.context.wal.close(done)));
  }

  /** Stops immediately, without writing anything more. */
  halt(): void {
    this.haltProtocol();
    this.applier.halt();
    this.writer.halt();
  }

  // ---- RaftOutputHandler: called while the output of a step is processed

  onAppended(entries: readonly LogEntry[]): void {
    this.observeTimestamps(entries);
  }

  onCommitted(entries: readonly LogEntry[]): void {
    this.applier.enqueue(entries);
  }

  confirmReads(reads: readonly ConfirmedRead[]): void {
    this.repairCatchUp?.confirmReads(reads);
    this.readBarrier.confirmReads(reads);
    this.services.confirmReads(reads.filter(({ requestId }) => requestId < firstRepairRequestId));
  }

  failReads(requestIds: readonly number[]): void {
    this.repairCatchUp?.failReads(requestIds);
    this.readBarrier.failReads(requestIds);
    this.services.failReads(requestIds.filter((requestId) => requestId < firstRepairRequestId));
  }

  sendSnapshots(peers: readonly NodeId[]): void {
    for (const peer of peers) this.sender.start(peer);
  }

  onLogCorrupted(error: Error): void {
    this.context.fail(error);
  }

  onLogDiverged(divergence: LogDivergence): void {
    const isOwn = divergence.memberId === this.context.nodeId;
    if (isOwn && !this.rollbackDetector.isDivergenceConfirmed(this.raft)) return;
    this.context.env.report({ kind: 'historiesDiffer', contradiction: divergence });
    if (isOwn) this.context.fail(divergedHistoryError(divergence));
  }

  /** See `RaftLoop.leaderlessMs`. */
  get leaderlessMs(): number {
    return this.loop.leaderlessMs;
  }

  onLeadershipChanged(now: Leadership, before: Leadership): void {
    const { leaderId, term, isLeader } = now;
    assert(term >= before.term, () => `the term went back from ${before.term} to ${term}`);
    this.availability.onLeadershipChanged(isLeader);
    if (isLeader) this.clusterClock.startLeading(this.outageMeter.isIdle);
    if (isLeader) this.outages.startLeading();
    // Deferred, because a plan may step the Raft core.
    if (isLeader) this.context.env.timers.atTickEnd(() => this.space.step());
    if (before.isLeader && (!now.isLeader || now.term !== before.term)) {
      if (!now.isLeader) this.clusterClock.stopLeading();
      this.expiryProposer.onLeadershipEnded();
      this.services.onLeadershipEnded();
      if (!now.isLeader) this.sender.cancelAll();
      this.services.dropWrites();
      this.transferWait?.onLeadershipEnded();
    }
    if (term !== before.term && this.raft.role === 'candidate') {
      this.context.env.report({ kind: 'electionBegun', term });
    }
    if (now.leaderId !== before.leaderId) {
      this.context.env.report({ kind: 'leaderChanged', leaderId, term, isLeader });
    }
    this.notifyLeader();
  }

  onConfigurationChanged(now: Configuration): void {
    this.context.view.setConfiguration(now, this.raft.configurationIndex);
    // Deferred, because `membersChanged` closes links to old addresses, and closing a link steps the Raft
    // core.
    this.context.env.timers.atTickEnd(() => this.context.onMembersChanged());
  }

  onLogIdle(): void {
    this.services.onLogIdle();
  }

  // ---- wiring

  private createHandle(firstReadIndexRequestId: number): ReplicaHandle {
    const { context, clusterClock, readBarrier, writer, space, quota } = this;
    return {
      context,
      availability: this.availability,
      clusterClock,
      readBarrier,
      writer,
      writeGate: space.gate,
      space,
      quota,
      firstReadIndexRequestId,
      isLogBusy: () => this.loop.isLogBusy,
      holdsLeaderLease: () => this.leaseGuard.isHeld(),
      acceptsWrites: () => this.raft.role === 'leader' && this.mayLead,
      notLeaderError: () => this.notLeaderError(),
    };
  }

  private createStoreWriter(): StoreWriter {
    return new StoreWriter(this.context, {
      mayFreezeMemtable: () => !this.applier.isMidEntry,
      onProgress: () => {
        this.space.step();
        this.applier.resume();
        this.availability.onStoreProgress();
        this.services.onStoreWritten();
      },
      mayCollectGarbage: () => !this.sender.delaysHistoryGc,
      gcLag: () => this.space.plan?.gcLag ?? 'none',
    });
  }

  private createSpaceManager(): SpaceManager {
    return new SpaceManager(this.context, {
      gcObstacle: () => this.writer.gcObstacle,
      snapshots: () => this.sender,
      findVoterWithSpace: () => this.availability.findVoterWithSpace(),
      isResponding: (voter) => this.availability.assess()(voter).isResponding,
      transferLeadership: (to) => this.loop.step({ kind: 'transferLeadership', ...(to === undefined ? {} : { to }) }),
      resumeApplying: () => this.applier.resume(),
    });
  }

  private createApplier(): Applier {
    return new Applier(this.context, {
      proposedEntries: this.services.proposedEntries,
      isStoreBehind: () => this.writer.mustPauseApplying || this.space.pauses.isPaused,
      onEntryApplied: (index, term, results) => {
        this.services.onEntryApplied(index, term, results);
        const { configuration } = this.context.stateMachine;
        this.space.onEntryApplied();
        if (configuration?.index === index) this.onMembersApplied(configuration);
      },
      onSliceApplied: (index) => {
        // Before the waiting reads and watches see the state.
        assertIndexOrder(this.raft, this.context.stateMachine);
        this.services.onStateAdvanced(index);
        this.readBarrier.onIndexApplied(index);
        this.writer.onEntriesApplied();
        this.loop.step({ kind: 'applied', index });
        this.availability.onStoreProgress();
        this.services.onRaftNotifiedOfApply();
        this.hashComparison.onIndexApplied(index);
        this.expiryProposer.onIndexApplied(index);
        this.space.onSliceApplied();
      },
    });
  }

  private createHashComparison(markCorruption: ReplicaOptions['markCorruption']): HashComparison {
    const { context, raft } = this;
    const { nodeId, env, stateMachine, peers } = context;
    return new HashComparison({
      nodeId,
      voterIds: () => raft.configuration.voters,
      nowMs: () => env.clock.nowMs(),
      isLeader: () => raft.role === 'leader',
      appliedIndex: () => stateMachine.appliedIndex,
      formatLevel: () => stateMachine.formatLevel,
      stateHashAt: (index) => stateMachine.stateHashAt(index),
      termAt: (index) => raft.termAt(index),
      send: (peer, frame) => peers.sendStateHash(peer, frame),
      onDifference: (difference) => env.report({ kind: 'stateHashesDiffer', difference }),
      onAgreement: (index) => env.report({ kind: 'stateHashesAgree', index }),
      onDiverged: (difference) => {
        const error = divergedStateError(nodeId, difference);
        // Record it first: the leadership transfer takes time and may be interrupted.
        markCorruption(error);
        this.stopServing();
        this.transferLeadership(() => {
          // Stop a heartbeat later, so that this member's hash reaches the others and they know why it
          // stopped.
          this.haltProtocol();
          env.timers.set(context.config.raft.heartbeatIntervalMs, () => context.fail(error));
        });
      },
    });
  }

  /** Starts a leadership transfer without waiting for it. Returns whether this member could. */
  stepDown(): boolean {
    if (this.halted || this.raft.role !== 'leader' || !this.hasOtherVoters) return false;
    if (!this.raft.isTransferring) this.loop.step({ kind: 'transferLeadership' });
    return true;
  }

  /** Stops serving clients and sending snapshots, because this member's state may be wrong. */
  stopServing(): void {
    // A separate flag, because the core accepts proposals again if the leadership transfer times out.
    this.mayServe = false;
    this.sender.disable();
    this.readiness.halt();
    this.readBarrier.halt();
    this.services.halt();
    this.services.dropWrites();
  }

  private createRepairCatchUp(caughtUp: () => void): RepairCatchUp {
    return new RepairCatchUp(this.context, randomUint32(this.context.env.entropy) * 65_536, caughtUp);
  }

  private createSnapshotSender(): SnapshotSender {
    const { env, stateMachine, config, raft, loop, peers } = this.context;
    const { clock, timers, report } = env;
    return new SnapshotSender({
      clock,
      timers,
      report,
      firstTransferId: randomUint32(env.entropy),
      // The entries after the store view (the point-in-time state that a snapshot sends) must still be in the
      // log, and should be few: replaying an entry is slower than copying its history.
      viewLagEntriesMax: Math.max(1, Math.floor(config.snapshot.logEntriesMax / 64)),
      chunkBytesMax: config.snapshot.chunkBytes,
      electionTimeoutMs: config.raft.electionTimeoutMsMin,
      openView: () => this.writer.openView(tablePrefixes(tableKinds)),
      durableAppliedIndex: () => stateMachine.durableAppliedIndex,
      historySize: () => estimateHistorySize(stateMachine),
      matchIndexFor: (peer) => raft.progress().find((progress) => progress.peer === peer)?.matchIndex,
      send: (peer, frame) => peers.sendSnapshot(peer, frame),
      onCorruption: (error) => this.context.fail(error),
      onEnded: (peer, installed) => loop.step({ kind: 'snapshotEnded', peer, installed }),
    });
  }

  /** False while this node has diverged or is transferring leadership. */
  private get mayLead(): boolean {
    return this.mayServe && !this.raft.isTransferring;
  }

  private notLeaderError(): KvorumError {
    const { leaderId } = this.raft;
    const leaderHint =
      leaderId === undefined || !this.mayLead
        ? `no leader is known yet (${this.healthMonitor.noLeaderReason()})`
        : `the leader is node ${leaderId}`;
    return new KvorumError('NOT_LEADER', `node ${this.context.nodeId} is not the leader; ${leaderHint}`);
  }

  private notifyLeader(): void {
    const { leaderId, currentTerm: term } = this.raft;
    const why = leaderId === undefined ? this.healthMonitor.noLeaderReason() : '';
    const { clusterTimeMs } = this;
    this.context.clients.notifyLeader({ kind: 'leader', leaderId, term, clusterTimeMs, why });
  }

  /**
   * Passes every logged timestamp to the cluster clock, since a new leader continues from the newest in its
   * log.
   */
  private observeTimestamps(entries: readonly LogEntry[]): void {
    const [first] = entries;
    if (first === undefined) return;
    const { stateMachine, formatSupport, wal } = this.context;
    if (formatSupport.commandLevels.countOutage <= stateMachine.formatLevel) wal.startRecordingTime();
    this.clusterClock.truncateFrom(first.index);
    this.outageMeter.truncateFrom(first.index, this.clusterClock.newestLoggedMs);
    for (const { index, kind, payload } of entries) {
      if (kind !== 'command') continue;
      this.clusterClock.recordAppended(index, decodeEntryTimes(payload));
      this.outageMeter.recordAppended(index, this.clusterClock.newestLoggedMs);
    }
  }

  private armTickTimer(): void {
    const { env, config } = this.context;
    this.tickTimer = env.timers.set(config.raft.heartbeatIntervalMs, () => {
      if (this.halted) return;
      this.armTickTimer();
      this.tick();
    });
  }

  private tick(): void {
    assertIndexOrder(this.raft, this.context.stateMachine);
    this.clusterClock.advance(this.raft.leaderContactMs);
    this.clusterClock.commitThrough(this.raft.commitIndex);
    this.leaseGuard.checkClocks();
    this.context.peers.sendPings();
    this.voterTiming.update();
    this.availability.tick();
    this.quota.check();
    this.space.tick();
    this.expiryProposer.proposeIfDue();
    this.outages.tick();
    this.writer.checkPins(this.space.plan?.releasesViews === true);
    this.writer.runMaintenance();
    this.repairCatchUp?.tick();
    this.readBarrier.retryIfUnanswered();
    this.hashComparison.tick();
    this.healthMonitor.check();
    this.services.tick();
  }

  private get hasOtherVoters(): boolean {
    const { voters, outgoingVoters = [] } = this.raft.configuration;
    return [...voters, ...outgoingVoters].some((voter) => voter !== this.context.nodeId);
  }

  /** Called when a membership entry has been applied. */
  private onMembersApplied(members: AppliedConfiguration): void {
    this.context.view.applyMembers(members);
    this.context.persistMembers(members);
    this.context.onMembersChanged();
    this.context.clients.resendHello();
    const { voters, learners } = this.context.view.readConfiguration(members.payload);
    this.context.env.report({ kind: 'membersChanged', index: members.index, voters, learners });
  }

  private haltProtocol(): void {
    if (this.halted) return;
    this.halted = true;
    this.loop.halt();
    this.readiness.halt();
    this.readBarrier.halt();
    this.services.halt();
    this.expiryProposer.halt();
    this.quota.halt();
    this.space.halt();
    this.sender.close();
    if (this.tickTimer !== undefined) this.context.env.timers.clear(this.tickTimer);
  }
}
