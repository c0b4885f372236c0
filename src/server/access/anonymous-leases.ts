// Revokes the leases of anonymous clients once client certificates become mandatory, since any client can use
// such a lease. The leader revokes them through the log as the anonymous principal, so all members agree and
// owned leases cannot be affected. The count is logged before any is revoked. Nothing is revoked in a cluster
// that always required certificates: there, a lease has no owner only because it was granted before the log
// recorded principals. TTL leases stay, because their keys are data.

import { toByteString } from '../../base/bytes.js';
import type { Disk, Entropy, EventReporter, TimerHandle, Timers } from '../../base/env.js';
import type { ClientOperation, LeaseId } from '../../kv/commands.js';
import { commandLevels } from '../../kv/format-level.js';
import type { StateMachine } from '../../kv/state-machine.js';
import {
  clearAnonymousClientsMarker,
  hasAnonymousClientsMarker,
  writeAnonymousClientsMarker,
} from '../../storage/data-dir/anonymous-marker.js';
import { encodeCommand } from '../../wire/commands/command-codec.js';
import type { NodeEvent } from '../events.js';
import { anonymousPrincipal, type Caller } from '../api/caller.js';
import type { ServerNode } from '../node.js';

export interface AnonymousLeaseRevokerOptions {
  readonly timers: Timers;
  readonly entropy: Entropy;
  readonly report: EventReporter<NodeEvent>;
  /** The data directory. */
  readonly disk: Disk;
  readonly node: Pick<ServerNode, 'raft' | 'stateMachine'> & {
    readonly localRequests: Pick<ServerNode['localRequests'], 'handleRequest'>;
  };
  /** Clients may connect without a certificate. */
  readonly allowsAnonymous: boolean;
}

const checkIntervalMs = 5_000;
/** The number of leases revoked per check, and read per page. */
const leasesPerRevokeMax = 1_000;
const writeTimeoutMs = 10_000;

/** A caller that discards responses. The next check finds any leases that remain. */
const responseDiscardingCaller: Caller = {
  principal: anonymousPrincipal,
  limits: { requestsMax: Infinity, streamsMax: 0 },
  address: '',
  supportsSlots: false,
  isGone: false,
  writableBytes: Infinity,
  isCancelled: () => false,
  respond: () => undefined,
};

export class AnonymousLeaseRevoker {
  private readonly options: AnonymousLeaseRevokerOptions;
  private hasWarned = false;
  private timer: TimerHandle;

  constructor(options: AnonymousLeaseRevokerOptions) {
    this.options = options;
    this.checkAnonymousLeases();
  }

  /**
   * Warns in advance when a reloaded cluster file will require client certificates after the next restart.
   */
  warnBeforeRestart(): void {
    const { allowsAnonymous, node, report } = this.options;
    const leases = anonymousLeaseIds(node.stateMachine)?.length ?? 0;
    if (allowsAnonymous && leases > 0) report({ kind: 'anonymousLeasesEnd', leases, isAtRestart: true });
  }

  stop(): void {
    this.options.timers.clear(this.timer);
  }

  private checkAnonymousLeases(): void {
    this.timer = this.options.timers.set(checkIntervalMs, () => this.checkAnonymousLeases());
    const { allowsAnonymous, disk } = this.options;
    try {
      if (allowsAnonymous) writeAnonymousClientsMarker(disk);
      else if (hasAnonymousClientsMarker(disk)) this.revokeAll(disk);
    } catch {
      // Disk errors are reported elsewhere. The next check retries.
    }
  }

  private revokeAll(disk: Disk): void {
    const { node, report } = this.options;
    const { raft, stateMachine } = node;
    if (raft?.leaderId === undefined || stateMachine === undefined) return;
    // Below this level no lease has an owner, so anonymous leases cannot be identified.
    if (stateMachine.formatLevel < commandLevels.principal) {
      clearAnonymousClientsMarker(disk);
      return;
    }
    const ids = anonymousLeaseIds(stateMachine);
    if (ids === undefined) return;
    if (!this.hasWarned && ids.length > 0) {
      this.hasWarned = true;
      report({ kind: 'anonymousLeasesEnd', leases: ids.length, isAtRestart: false });
      return;
    }
    // Only a leader that has applied an entry of its own term knows all leases.
    if (raft.role !== 'leader' || stateMachine.appliedTerm !== raft.currentTerm) return;
    if (ids.length === 0) clearAnonymousClientsMarker(disk);
    else this.revoke(ids.slice(0, leasesPerRevokeMax), stateMachine.clusterTimeMs);
  }

  private revoke(leaseIds: readonly LeaseId[], createdClusterTimeMs: number): void {
    const { node, entropy } = this.options;
    const sessionId = toByteString(entropy.bytes(16));
    const operations: ClientOperation[] = leaseIds.map((leaseId) => ({ kind: 'revokeLease', leaseId }));
    operations.push({ kind: 'closeSession' });
    operations.forEach((operation, before) => {
      const session = { sessionId, createdClusterTimeMs, sequence: before + 1, acknowledgedThrough: before };
      const command = encodeCommand({ kind: 'client', session, operation });
      node.localRequests.handleRequest(responseDiscardingCaller, {
        kind: 'write',
        requestId: before + 1,
        timeoutMs: writeTimeoutMs,
        command,
      });
    });
  }
}

/** The ids of all ordinary leases without an owner; `undefined` if they cannot be read right now. */
function anonymousLeaseIds(state: StateMachine | undefined): LeaseId[] | undefined {
  const ids: LeaseId[] = [];
  for (let after = 0; ;) {
    const found = state?.leasesAfter(after, leasesPerRevokeMax);
    if (found === undefined) return undefined;
    for (const { id, owner, holdsTtlKeys } of found) if (owner === undefined && !holdsTtlKeys) ids.push(id);
    const last = found.at(-1);
    if (last === undefined) return ids;
    after = last.id;
  }
}
