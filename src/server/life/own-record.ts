// What the folder of this node says of its cluster (cluster/formation-record.ts), for as long as the process lives:
// it follows who the members are. That is for a start without a store to go by, and may be late: a full disk
// keeps the older one until there is room. Must never say again that the node is about to join: then a log
// that was lost would not be missed.

import type { Disk, Timers } from '../../base/env.js';
import { defined } from '../../base/assert.js';
import { isNoSpace } from '../../storage/disk/no-space.js';
import { writeFormationRecord, type MembersAt, type Membership } from '../cluster/formation-record.js';
import { noSpacePauseMs } from './install.js';

export interface OwnRecordOptions {
  readonly disk: Disk;
  readonly timers: Timers;
  /** The node is on its way out, and leaves its folder alone. */
  isEnding(): boolean;
}

export class OwnRecord {
  private readonly options: OwnRecordOptions;
  private known: Membership | undefined;
  private waitsForRoom = false;

  constructor(options: OwnRecordOptions) {
    this.options = options;
  }

  /** Of a node that is part of a cluster. */
  get membership(): Membership {
    return defined(this.known, 'what the folder says of the cluster');
  }

  /** The folder says this now. */
  begin({ formation, secret, memberId, members, admits }: Membership): void {
    this.known = { formation, secret, memberId, members, admits };
  }

  /** An entry about the members is applied. */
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
