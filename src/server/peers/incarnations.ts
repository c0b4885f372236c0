// Decides which process (incarnation) of each member is current: the one that authenticated last. A member
// that recovers from disk corruption retracts what its earlier processes acknowledged, so their messages
// still in flight must be ignored from then on.
//
// The proof in a peer's handshake responds to a nonce that this node generated for the link, so the sender
// was alive after the nonce was generated. If the nonce predates another process's proof, the sender may be
// the older of the two processes. A superseded process is never accepted on an inbound link again: if it
// authenticates later, two live processes share one identity. No side effects.

import type { NodeId } from '../../base/env.js';

interface PeerProcesses {
  /** The process that authenticated last. */
  currentIncarnation: string;
  /** When the current process last authenticated, on the same logical clock as `nextLogicalTime`. */
  authenticatedLogicalTime: number;
  /** The member's earlier acknowledgements have already been retracted for the current process. */
  wasProgressReset: boolean;
  /** Superseded processes, newest last. */
  readonly replacedIncarnations: string[];
}

/** Superseded processes remembered per member. */
const replacedIncarnationsMax = 64;

/**
 * `known`: the current process. `newer`: a new process, so links of all others must be closed. `late`: this
 * link is too old to show which process is alive, and a new link is needed. `duplicate`: two processes are alive.
 */
export type IncarnationStatus = 'known' | 'newer' | 'late' | 'duplicate';

export class Incarnations {
  private readonly processesByPeer = new Map<NodeId, PeerProcesses>();
  private logicalClock = 0;

  /** The logical time at which a new link's nonce is generated. */
  nextLogicalTime(): number {
    return ++this.logicalClock;
  }

  /**
   * Records that a process authenticated on a link challenged at `challengedAt`. `isDialed` means that it
   * listens at the member's address, which breaks the tie between two live processes.
   */
  onAuthenticated(nodeId: NodeId, incarnation: string, challengedAt: number, isDialed: boolean): IncarnationStatus {
    const processes = this.processesByPeer.get(nodeId);
    const authenticatedLogicalTime = ++this.logicalClock;
    if (processes === undefined) {
      this.processesByPeer.set(nodeId, {
        currentIncarnation: incarnation,
        authenticatedLogicalTime,
        wasProgressReset: false,
        replacedIncarnations: [],
      });
      return 'newer';
    }
    if (incarnation === processes.currentIncarnation) {
      processes.authenticatedLogicalTime = authenticatedLogicalTime;
      return 'known';
    }
    if (challengedAt < processes.authenticatedLogicalTime) return 'late';
    const position = processes.replacedIncarnations.indexOf(incarnation);
    if (position >= 0 && !isDialed) return 'duplicate';
    if (position >= 0) processes.replacedIncarnations.splice(position, 1);
    processes.replacedIncarnations.push(processes.currentIncarnation);
    if (processes.replacedIncarnations.length > replacedIncarnationsMax) processes.replacedIncarnations.shift();
    processes.currentIncarnation = incarnation;
    processes.authenticatedLogicalTime = authenticatedLogicalTime;
    processes.wasProgressReset = false;
    return 'newer';
  }

  /**
   * Whether the member's acknowledgements must be retracted because it lost data. True at most once per
   * process.
   */
  shouldResetProgressOnce(nodeId: NodeId, catchingUp: boolean): boolean {
    const processes = this.processesByPeer.get(nodeId);
    if (processes === undefined || !catchingUp || processes.wasProgressReset) return false;
    processes.wasProgressReset = true;
    return true;
  }
}
