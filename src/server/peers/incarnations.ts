// Decides which process (incarnation) of each member is current: the one that authenticated last. A member
// that recovers from disk corruption retracts what its earlier processes acknowledged, so their messages
// still in flight must be ignored from then on.
//
// A proof responds to a nonce that this node generated for the link, so its sender was alive after that
// moment. If the nonce predates another process's proof, the sender may be the older of the two. A superseded
// process is never accepted on an inbound link again: if it authenticates later, two live processes share one
// identity. Pure.

import type { NodeId } from '../../base/env.js';

interface Heard {
  /** The process that authenticated last. */
  current: string;
  /** When it last authenticated, on the same logical clock as `challenge`. */
  provedAt: number;
  /** Its earlier acknowledgements have been retracted. */
  wasReset: boolean;
  /** Superseded processes, newest last. */
  readonly replaced: string[];
}

/** Superseded processes remembered per member. */
const replacedMax = 64;

/**
 * `known`: the current process. `newer`: a new process, so links of all others must be closed. `late`: this
 * link is too old to show which process is alive, and a new link is needed. `twice`: two processes are alive.
 */
export type ProvedStep = 'known' | 'newer' | 'late' | 'twice';

export class Incarnations {
  private readonly heardByPeer = new Map<NodeId, Heard>();
  private count = 0;

  /** The logical time at which a new link's nonce is generated. */
  challenge(): number {
    return ++this.count;
  }

  /**
   * Records that a process authenticated on a link challenged at `challengedAt`. `isDialed` means that it
   * listens at the member's address, which breaks the tie between two live processes.
   */
  proved(nodeId: NodeId, incarnation: string, challengedAt: number, isDialed: boolean): ProvedStep {
    const heard = this.heardByPeer.get(nodeId);
    const provedAt = ++this.count;
    if (heard === undefined) {
      this.heardByPeer.set(nodeId, { current: incarnation, provedAt, wasReset: false, replaced: [] });
      return 'newer';
    }
    if (incarnation === heard.current) {
      heard.provedAt = provedAt;
      return 'known';
    }
    if (challengedAt < heard.provedAt) return 'late';
    const place = heard.replaced.indexOf(incarnation);
    if (place >= 0 && !isDialed) return 'twice';
    if (place >= 0) heard.replaced.splice(place, 1);
    heard.replaced.push(heard.current);
    if (heard.replaced.length > replacedMax) heard.replaced.shift();
    heard.current = incarnation;
    heard.provedAt = provedAt;
    heard.wasReset = false;
    return 'newer';
  }

  /**
   * Whether the member's acknowledgements must be retracted because it lost data. True at most once per
   * process.
   */
  takesBack(nodeId: NodeId, catchingUp: boolean): boolean {
    const heard = this.heardByPeer.get(nodeId);
    if (heard === undefined || !catchingUp || heard.wasReset) return false;
    heard.wasReset = true;
    return true;
  }
}
