// Leases of clients without a certificate are everybody's. Once clients must show one, those leases end: by
// writes of the leader in nobody's name, so that all members do the same, and what belongs to somebody is
// refused to them. Must say how many there are before it ends any, and end none of a cluster that has always
// asked for certificates: what is older than the names in the log has no owner either.

import { toByteString } from '../../base/bytes.js';
import type { Disk, Entropy, Report, TimerHandle, Timers } from '../../base/env.js';
import type { ClientOperation, LeaseId } from '../../kv/commands.js';
import { commandLevels } from '../../kv/format-level.js';
import type { StateMachine } from '../../kv/state-machine.js';
import { forgetAnonymous, hadAnonymous, noteAnonymous } from '../../storage/folder/anonymous.js';
import { encodeCommand } from '../../wire/commands/command-codec.js';
import type { NodeEvent } from '../events.js';
import { anonymous, type Caller } from '../front/caller.js';
import type { ServerNode } from '../node.js';

export interface AnonymousLeasesOptions {
  readonly timers: Timers;
  readonly entropy: Entropy;
  readonly report: Report<NodeEvent>;
  /** The data folder. */
  readonly disk: Disk;
  readonly node: Pick<ServerNode, 'raft' | 'stateMachine'> & {
    readonly local: Pick<ServerNode['local'], 'request'>;
  };
  /** Clients may come without a certificate. */
  readonly areLetIn: boolean;
}

const lookMs = 5_000;
/** Leases that are ended by one look, and that are read at once. */
const endedAtOnce = 1_000;
const writeTimeoutMs = 10_000;

/** Nobody waits for the answers: the next look sees what is left. */
const nobody: Caller = {
  principal: anonymous,
  limits: { requestsMax: Infinity, streamsMax: 0 },
  address: '',
  knowsSlots: false,
  isGone: false,
  roomBytes: Infinity,
  isCancelled: () => false,
  answer: () => undefined,
};

export class AnonymousLeases {
  private readonly options: AnonymousLeasesOptions;
  private isTold = false;
  private timer: TimerHandle;

  constructor(options: AnonymousLeasesOptions) {
    this.options = options;
    this.look();
  }

  /** The cluster file, read again, asks clients for certificates from the next start on. */
  foretell(): void {
    const { areLetIn, node, report } = this.options;
    const leases = idsOf(node.stateMachine)?.length ?? 0;
    if (areLetIn && leases > 0) report({ kind: 'anonymousLeasesEnd', leases, isAtRestart: true });
  }

  stop(): void {
    this.options.timers.clear(this.timer);
  }

  private look(): void {
    this.timer = this.options.timers.set(lookMs, () => this.look());
    const { areLetIn, disk } = this.options;
    try {
      if (areLetIn) noteAnonymous(disk);
      else if (hadAnonymous(disk)) this.endAll(disk);
    } catch {
      // The disk takes nothing now, which others tell of: the next look tries again.
    }
  }

  private endAll(disk: Disk): void {
    const { node, report } = this.options;
    const { raft, stateMachine } = node;
    if (raft?.leaderId === undefined || stateMachine === undefined) return;
    // Below it nothing has an owner, whoever began it.
    if (stateMachine.formatLevel < commandLevels.principal) {
      forgetAnonymous(disk);
      return;
    }
    const ids = idsOf(stateMachine);
    if (ids === undefined) return;
    if (!this.isTold && ids.length > 0) {
      this.isTold = true;
      report({ kind: 'anonymousLeasesEnd', leases: ids.length, isAtRestart: false });
      return;
    }
    // Only a leader that has applied an entry of its own term knows all that there are.
    if (raft.role !== 'leader' || stateMachine.appliedTerm !== raft.currentTerm) return;
    if (ids.length === 0) forgetAnonymous(disk);
    else this.end(ids.slice(0, endedAtOnce), stateMachine.clusterTimeMs);
  }

  private end(leaseIds: readonly LeaseId[], createdClusterTimeMs: number): void {
    const { node, entropy } = this.options;
    const sessionId = toByteString(entropy.bytes(16));
    const operations: ClientOperation[] = leaseIds.map((leaseId) => ({ kind: 'revokeLease', leaseId }));
    operations.push({ kind: 'closeSession' });
    operations.forEach((operation, before) => {
      const session = { sessionId, createdClusterTimeMs, sequence: before + 1, acknowledgedThrough: before };
      const command = encodeCommand({ kind: 'client', session, operation });
      node.local.request(nobody, {
        kind: 'write',
        requestId: before + 1,
        timeoutMs: writeTimeoutMs,
        command,
      });
    });
  }
}

/** Of all leases without an owner; `undefined`: it cannot be told at this moment. */
function idsOf(state: StateMachine | undefined): LeaseId[] | undefined {
  const ids: LeaseId[] = [];
  for (let after = 0; ;) {
    const found = state?.leasesAfter(after, endedAtOnce);
    if (found === undefined) return undefined;
    for (const { id, owner } of found) if (owner === undefined) ids.push(id);
    const last = found.at(-1);
    if (last === undefined) return ids;
    after = last.id;
  }
}
