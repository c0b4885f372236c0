// Keeps `cluster.json` (cluster/formation-record.ts) up to date with the membership while the node runs. The
// record is only needed for a start without a usable store, so it may lag: on a full disk the write is
// retried later. It must never return to `forming`, or a lost log would go undetected.

import type { Disk, Timers } from '../../base/env.js';
import { defined } from '../../base/assert.js';
import { isNoSpace } from '../../storage/disk/no-space.js';
import { writeFormationRecord, type MembersAt, type Membership } from '../cluster/formation-record.js';
import { noSpacePauseMs } from './install.js';

export interface OwnRecordOptions {
  readonly disk: Disk;
  readonly timers: Timers;
  /** The node is stopping and must not write to its directory. */
  isEnding(): boolean;
}

export class OwnRecord {
  private readonly options: OwnRecordOptions;
  private known: Membership | undefined;
  private waitsForRoom = false;

  constructor(options: OwnRecordOptions) {
    this.options = options;
  }

  /** Only valid once the node belongs to a cluster. */
  get membership(): Membership {
    return defined(this.known, 'the cluster record');
  }

  /** Sets the membership that is already on disk. */
  begin({ formation, secret, memberId, members, admits }: Membership): void {
    this.known = { formation, secret, memberId, members, admits };
  }

  /** Records an applied configuration entry. */
  note(members: MembersAt): void {
    const { membership } = this;
    if (members.index <= (membership.members?.index ?? 0)) return;
    this.known = { ...membership, members };
    if (!this.waitsForRoom) this.write();
  }

  private write(): void {
    const { disk, timers, isEnding } = this.options;
    try {
      writeFormationRecord(disk, { ...this.membership, state: 'formed', namesPair: true });
    } catch (error) {
      if (!isNoSpace(error)) throw error;
      this.waitsForRoom = true;
      timers.set(noSpacePauseMs, () => {
        this.waitsForRoom = false;
        if (!isEnding()) this.write();
      });
    }
  }
}
