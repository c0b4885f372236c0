// Keeps `cluster.json` (cluster/cluster-record.ts) up to date with the membership while the node runs. The
// recorded membership is only needed for a start without a usable store, so it may lag: on a full disk the
// write is retried later. The record's state must never go back to `forming` (bootstrap in progress), or a
// lost log would go undetected.

import type { Disk, Timers } from '../../base/env.js';
import { assertDefined } from '../../base/assert.js';
import { majorityOf } from '../../base/failure-tolerance.js';
import { isNoSpace } from '../../storage/disk/errno.js';
import { decodeMembers, toRaftConfiguration } from '../../wire/commands/members.js';
import { writeClusterRecord, type IndexedMembers, type Membership } from '../cluster/cluster-record.js';
import { noSpacePauseMs } from './install.js';

export interface ClusterRecordWriterOptions {
  readonly disk: Disk;
  readonly timers: Timers;
  /** The node is stopping and must not write to its directory. */
  isStopping(): boolean;
}

export class ClusterRecordWriter {
  private readonly options: ClusterRecordWriterOptions;
  private lastMembership: Membership | undefined;
  private isWaitingForSpace = false;

  constructor(options: ClusterRecordWriterOptions) {
    this.options = options;
  }

  /** Only valid once the node belongs to a cluster. */
  get membership(): Membership {
    return assertDefined(this.lastMembership, 'the cluster record');
  }

  /** Sets the membership that is already on disk. */
  setMembership({ bootstrap, secret, memberId, members, admittedNodes, copiesMin }: Membership): void {
    this.lastMembership = { bootstrap, secret, memberId, members, admittedNodes, copiesMin };
  }

  /** Records an applied configuration entry. */
  recordAppliedMembers(members: IndexedMembers): void {
    const { membership } = this;
    if (members.index <= (membership.members?.index ?? 0)) return;
    // Once Raft's quorum has been large enough, a smaller one is the operator's choice.
    const { copiesMin } = membership;
    const isQuorumTooSmall =
      copiesMin !== undefined &&
      majorityOf(toRaftConfiguration(decodeMembers(members.payload)).voters.length) < copiesMin;
    this.lastMembership = { ...membership, members, copiesMin: isQuorumTooSmall ? copiesMin : undefined };
    if (!this.isWaitingForSpace) this.write();
  }

  private write(): void {
    const { disk, timers, isStopping } = this.options;
    try {
      writeClusterRecord(disk, { ...this.membership, state: 'formed', hasCurrentFile: true });
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      this.isWaitingForSpace = true;
      timers.set(noSpacePauseMs, () => {
        this.isWaitingForSpace = false;
        if (!isStopping()) this.write();
      });
    }
  }
}
