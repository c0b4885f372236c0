// Records each voter's latest response to a vote request, to explain why there is no leader. For diagnostics
// only.

import type { VoteRejection } from './messages.js';
import type { NodeId } from './types.js';

export type VoterResponse = VoteRejection | 'granted' | 'silent';

export class VoteRejections {
  private readonly responses = new Map<NodeId, VoterResponse>();

  /** Records a request. The voter's previous response is kept until a new one arrives. */
  requested(peer: NodeId): void {
    if (!this.responses.has(peer)) this.responses.set(peer, 'silent');
  }

  responded(peer: NodeId, isGranted: boolean, rejection: VoteRejection | undefined): void {
    this.responses.set(peer, isGranted ? 'granted' : (rejection ?? 'termOver'));
  }

  /** Forgets one peer's response when its link breaks, or all responses when a leader is known. */
  forget(peer?: NodeId): void {
    if (peer === undefined) this.responses.clear();
    else this.responses.delete(peer);
  }

  of(peer: NodeId): VoterResponse | undefined {
    return this.responses.get(peer);
  }
}
