// The services that run on one replica: access control, requests, watches, backups and membership. The node constructs a new
// set for each replica. This file only wires them up and routes the replica's notifications.

import type { NodeId } from '../base/env.js';
import { accessControlLevel } from '../kv/format-level.js';
import type { CommandResult } from '../kv/commands.js';
import type { ConfirmedRead } from '../raft/io.js';
import type { LogIndex, Term } from '../raft/types.js';
import type { AccessControlMarker } from '../storage/data-dir/access-marker.js';
import type { AccessObserver } from './access/authorizer.js';
import { AccessGate, type AccessGateOptions } from './access/gate.js';
import { Logins } from './access/logins.js';
import { stopIfNeverEnabled } from './access/never-open.js';
import { threadPoolHasher, type PasswordHasher } from './access/password-hashers.js';
import type { JwtAuthenticator } from './access/tokens.js';
import { Backups, type BackupStoreWriter } from './backup/backups.js';
import type { Proposals } from './api/proposals.js';
import { RequestService } from './api/request-service.js';
import type { Requests } from './api/requests.js';
import { MemberChanges } from './members/member-changes.js';
import { PreferredLeader } from './members/preferred-leader.js';
import { VoterProbe } from './members/voter-probe.js';
import { computeHealth, describePlacement, type LocalHealth } from './observability/health.js';
import { randomUint32 } from '../base/prng.js';
import type { ReplicaHandle, ReplicaServices } from './replica/services.js';
import type { ReadRoutes } from './api/read-routes.js';
import { ReadSpreader } from './spreading/read-spreader.js';
import type { Inspector } from './usage/inspector.js';
import { WatchHub } from './watch/hub.js';

/** The limit on bytes buffered for all watchers. */
const watchesWaitingBytesMax = 64 * 1_048_576;

export interface ServicesOptions {
  /** The cluster name written to backups. */
  readonly clusterName?: string | undefined;
  /** The cluster name that certificates carry; `undefined` without TLS. */
  readonly certificateClusterName?: string | undefined;
  /** Receives the decisions of access control. */
  readonly accessObserver?: AccessObserver | undefined;
  readonly extendLogins?: AccessGateOptions['extendLogins'];
  /** Stops the node if its cluster's access control was never on. */
  readonly hasInitialAccess?: boolean | undefined;
  /** Verifies JWTs. Without it they are refused. */
  readonly jwtAuthenticator?: JwtAuthenticator | undefined;
  /** Default: scrypt on the thread pool. */
  readonly hashPassword?: PasswordHasher | undefined;
  /** This member's priority for leadership. Default: 0. */
  readonly priority?: number | undefined;
  /** True while the node has a reason not to lead, such as a pending repair. It then claims no priority. */
  readonly avoidsLeading?: (() => boolean) | undefined;
}

export class Services implements ReplicaServices {
  readonly access: AccessGate;
  readonly requestService: RequestService;
  readonly requests: Requests;
  readonly proposedEntries: Proposals;
  readonly watches: WatchHub;
  readonly backups: Backups;
  readonly memberChanges: MemberChanges;
  readonly preferredLeader: PreferredLeader;
  private readonly replica: ReplicaHandle;
  private readonly logins: Logins;
  private readonly readSpreader: ReadSpreader;

  constructor(
    replica: ReplicaHandle,
    options: ServicesOptions,
    marker: AccessControlMarker,
    readRoutes: ReadRoutes,
    inspector: Pick<Inspector, 'handleRequest'>,
  ) {
    const { clusterName, hashPassword = threadPoolHasher, priority = 0, avoidsLeading = () => false } = options;
    this.replica = replica;
    this.access = createAccessGate(replica, options, marker, (caller, frame, write) =>
      frame.kind === 'inspect' ? inspector.handleRequest(caller, frame) : this.requests.receive(caller, frame, write),
    );
    this.logins = new Logins(replica, this.access, hashPassword);
    const probe = new VoterProbe(replica);
    this.memberChanges = new MemberChanges(
      replica.context,
      () => this.access.isEnabled,
      { availability: replica.availability, probe },
      () => this.preferredLeader.onManualTransfer(),
    );
    const { transfers } = this.memberChanges;
    this.preferredLeader = new PreferredLeader(replica, { priority, avoidsLeading, probe, transfers });
    this.requestService = new RequestService(replica, {
      handleMemberRequest: (caller, frame) => this.memberChanges.handleRequest(caller, frame),
      login: (caller, frame) => this.logins.handleRequest(caller, frame),
      access: this.access,
      health: () => this.health,
      placement: () => describePlacement(replica.context, priority),
    });
    this.requests = this.requestService.requests;
    this.proposedEntries = this.requestService.proposals;
    this.readSpreader = new ReadSpreader(replica, readRoutes);
    this.watches = createWatchHub(replica);
    const { writer, space } = replica;
    const backupWriter: BackupStoreWriter = {
      flushSoon: () => writer.flushSoon(),
      openView: (tables) => writer.openView(tables),
      delaysBackups: () => space.delayBackup(),
    };
    this.backups = new Backups(replica.context, replica.readBarrier, backupWriter, clusterName);
  }

  get health(): LocalHealth {
    return computeHealth(
      this.replica.context,
      this.replica.availability,
      this.replica.space,
      this.requests.rejectedWriteCounts,
      this.replica.quota,
    );
  }

  get pendingRequests(): { readonly writes: number; readonly writeBytes: number; readonly reads: number } {
    const { pendingCommandCount: writes, pendingBytes: writeBytes } = this.requestService.proposals;
    return { writes, writeBytes, reads: this.requestService.reads.pendingReadCount };
  }

  onEntryApplied(index: LogIndex, term: Term, results: readonly CommandResult[]): void {
    this.requestService.onEntryApplied(index, term, results);
    this.logins.onEntryApplied(index, term, results);
  }

  onStateAdvanced(index: LogIndex): void {
    this.access.onStateAdvanced();
    this.requestService.reads.onIndexApplied(index);
    this.watches.onEntriesApplied();
  }

  onRaftNotifiedOfApply(): void {
    this.memberChanges.onEntriesApplied();
  }

  onStoreWritten(): void {
    this.backups.onStoreWritten();
    this.memberChanges.onStoreProgress();
  }

  onPeerApplied(peer: NodeId, index: LogIndex): void {
    this.memberChanges.onPeerApplied(peer, index);
  }

  confirmReads(reads: readonly ConfirmedRead[]): void {
    this.requestService.reads.confirmReads(reads);
  }

  failReads(requestIds: readonly number[]): void {
    this.requestService.reads.failReads(requestIds);
  }

  onLogIdle(): void {
    this.requestService.onLogIdle();
  }

  onLeadershipEnded(): void {
    this.requestService.onLeadershipEnded();
    this.memberChanges.onLeadershipEnded();
    this.logins.onLeadershipEnded();
    this.readSpreader.stop();
  }

  dropWrites(): void {
    this.requestService.dropWrites();
  }

  tick(): void {
    this.memberChanges.tick();
    this.preferredLeader.tick();
    this.readSpreader.tick();
    this.access.tick();
    this.requestService.onHeartbeat();
  }

  halt(): void {
    this.access.halt();
    this.logins.halt();
    this.requestService.reads.halt();
    this.watches.halt();
    this.backups.halt();
    this.preferredLeader.halt();
    this.readSpreader.stop();
  }
}

function createAccessGate(
  { context, readBarrier }: ReplicaHandle,
  { certificateClusterName, accessObserver, extendLogins, jwtAuthenticator, hasInitialAccess }: ServicesOptions,
  accessMarker: AccessControlMarker,
  serve: AccessGateOptions['serve'],
): AccessGate {
  const { env, config, stateMachine, raft } = context;
  return new AccessGate({
    table: stateMachine.access,
    clock: env.clock,
    timers: env.timers,
    readBarrier,
    electionTimeoutMs: config.raft.electionTimeoutMsMax,
    certificateClusterName,
    jwtAuthenticator,
    accessMarker,
    observer: accessObserver,
    onTableConfirmed: hasInitialAccess === true ? () => stopIfNeverEnabled(context) : undefined,
    extendLogins,
    mayHaveMissedAccessEnable: () => raft.isCatchingUp && context.formatLevel >= accessControlLevel,
    isLaggingLeader: () =>
      raft.role === 'leader' &&
      stateMachine.appliedTerm < raft.currentTerm &&
      context.formatLevel >= accessControlLevel,
    serve,
  });
}

function createWatchHub({ context, readBarrier }: ReplicaHandle): WatchHub {
  const { env, config, stateMachine, fail } = context;
  return new WatchHub({
    stateMachine,
    clock: env.clock,
    timers: env.timers,
    sliceMs: config.sliceMs,
    readBarrierIntervalMs: config.raft.electionTimeoutMsMax,
    waitingBytesMax: watchesWaitingBytesMax,
    reserveBytes: (bytes) => env.network.reserveOutput?.(bytes) ?? true,
    report: env.report,
    seed: randomUint32(env.entropy),
    awaitReadBarrier: (reached) => readBarrier.await(reached),
    freshness: readBarrier.freshness,
    progressBatchCount: () => config.progressBatchCount,
    onCorruption: fail,
  });
}
