// The services that run on one replica: access control, requests, watches, backups and membership. The node constructs a new
// set for each replica. This file only wires them up and routes the replica's notifications.

import type { NodeId } from '../base/env.js';
import { accessLevel } from '../kv/format-level.js';
import type { CommandResult } from '../kv/commands.js';
import type { ConfirmedRead } from '../raft/io.js';
import type { LogIndex, Term } from '../raft/types.js';
import type { AccessControlMarker } from '../storage/data-dir/access-marker.js';
import type { NodeHealth } from '../wire/clients/status.js';
import type { AccessObserver } from './access/authorizer.js';
import { AccessGate, type AccessGateOptions } from './access/gate.js';
import { Logins } from './access/logins.js';
import { threadPoolHasher, type PasswordHasher } from './access/password-hashers.js';
import type { JwtAuthenticator } from './access/tokens.js';
import { Backups } from './backup/backups.js';
import type { Proposals } from './api/proposals.js';
import { RequestService } from './api/request-service.js';
import type { Requests } from './api/requests.js';
import { MemberChanges } from './members/member-changes.js';
import { computeHealth } from './observability/health.js';
import { randomUint32 } from '../base/prng.js';
import type { ReplicaHandle, ReplicaServices } from './replica/services.js';
import { WatchHub } from './watch/hub.js';

/** The limit on bytes buffered for all watchers. */
const watchesWaitingBytesMax = 64 * 1_048_576;

export interface ServicesOptions {
  /** The cluster name written to backups. */
  readonly clusterName?: string | undefined;
  /** The cluster name that certificates carry; `undefined` without TLS. */
  readonly certifiedCluster?: string | undefined;
  /** Receives the decisions of access control. */
  readonly observeAccess?: AccessObserver | undefined;
  readonly extendLogins?: AccessGateOptions['extendLogins'];
  /** Verifies JWTs. Without it they are refused. */
  readonly jwts?: JwtAuthenticator | undefined;
  /** Default: scrypt on the thread pool. */
  readonly hashPassword?: PasswordHasher | undefined;
}

export class Services implements ReplicaServices {
  readonly access: AccessGate;
  readonly api: RequestService;
  readonly requests: Requests;
  readonly proposedEntries: Proposals;
  readonly watches: WatchHub;
  readonly backups: Backups;
  readonly members: MemberChanges;
  private readonly replica: ReplicaHandle;
  private readonly logins: Logins;

  constructor(replica: ReplicaHandle, options: ServicesOptions, marker: AccessControlMarker) {
    const { clusterName, hashPassword = threadPoolHasher } = options;
    this.replica = replica;
    this.access = createGate(replica, options, marker, (caller, frame, write) =>
      this.requests.receive(caller, frame, write),
    );
    this.logins = new Logins(replica, this.access, hashPassword);
    this.members = new MemberChanges(replica.context, () => this.access.isEnabled);
    this.api = new RequestService(replica, {
      handleMemberRequest: (caller, frame) => this.members.request(caller, frame),
      login: (caller, frame) => this.logins.request(caller, frame),
      access: this.access,
      health: () => this.health,
    });
    this.requests = this.api.requests;
    this.proposedEntries = this.api.proposals;
    this.watches = createWatches(replica);
    this.backups = new Backups(replica.context, replica.readBarrier, replica.writer, clusterName);
  }

  get health(): NodeHealth {
    return computeHealth(
      this.replica.context,
      this.replica.freeSpace,
      this.requests.rejectedWrites,
      this.replica.quota,
    );
  }

  get pendingRequests(): { readonly writes: number; readonly writeBytes: number; readonly reads: number } {
    const { pendingCommands: writes, pendingBytes: writeBytes } = this.api.proposals;
    return { writes, writeBytes, reads: this.api.reads.pendingReads };
  }

  entryApplied(index: LogIndex, term: Term, results: readonly CommandResult[]): void {
    this.api.entryApplied(index, term, results);
    this.logins.applied(index, term, results);
  }

  stateAdvanced(index: LogIndex): void {
    this.access.stateAdvanced();
    this.api.reads.onIndexApplied(index);
    this.watches.applied();
  }

  raftAdvanced(): void {
    this.members.applied();
  }

  storeWritten(): void {
    this.backups.onStoreWritten();
  }

  peerApplied(peer: NodeId, index: LogIndex): void {
    this.members.peerApplied(peer, index);
  }

  confirmReads(reads: readonly ConfirmedRead[]): void {
    this.api.reads.confirm(reads);
  }

  failReads(requestIds: readonly number[]): void {
    this.api.reads.fail(requestIds);
  }

  logIdle(): void {
    this.api.logIdle();
  }

  leadershipEnded(): void {
    this.api.leadershipEnded();
    this.members.leadershipEnded();
    this.logins.leadershipEnded();
  }

  dropWrites(): void {
    this.api.dropWrites();
  }

  tick(): void {
    this.members.check();
    this.access.tick();
  }

  halt(): void {
    this.access.halt();
    this.logins.halt();
    this.api.reads.halt();
    this.watches.halt();
    this.backups.halt();
  }
}

function createGate(
  { context, readBarrier }: ReplicaHandle,
  { certifiedCluster, observeAccess, extendLogins, jwts }: ServicesOptions,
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
    certifiedCluster,
    jwts,
    accessMarker,
    observer: observeAccess,
    extendLogins,
    mayHaveMissedEnable: () => raft.isCatchingUp && context.formatLevel >= accessLevel,
    isLaggingLeader: () =>
      raft.role === 'leader' && stateMachine.appliedTerm < raft.currentTerm && context.formatLevel >= accessLevel,
    serve,
  });
}

function createWatches({ context, readBarrier: readPoints }: ReplicaHandle): WatchHub {
  const { env, config, stateMachine, fail } = context;
  return new WatchHub({
    stateMachine,
    clock: env.clock,
    timers: env.timers,
    sliceMs: config.sliceMs,
    readBarrierIntervalMs: config.raft.electionTimeoutMsMax,
    waitingBytesMax: watchesWaitingBytesMax,
    reserve: (bytes) => env.network.reserve?.(bytes) ?? true,
    report: env.report,
    seed: randomUint32(env.entropy),
    awaitReadBarrier: (reached) => readPoints.await(reached),
    corrupted: fail,
  });
}
