// Records each voter's latest response to a vote request, to explain why there is no leader and to time
// retries (rivals.ts).

import type { VoteRejection } from './messages.js';
import type { NodeId } from './types.js';

export type VoterResponse = VoteRejection | 'granted' | 'silent';

export class LastVoteResponses {
  private readonly responsesByVoter = new Map<NodeId, VoterResponse>();

  /** Records a request. The voter's previous response is kept until a new one arrives. */
  onRequested(peer: NodeId): void {
    if (!this.responsesByVoter.has(peer)) this.responsesByVoter.set(peer, 'silent');
  }

  onResponse(peer: NodeId, isGranted: boolean, rejection: VoteRejection | undefined): void {
    this.responsesByVoter.set(peer, isGranted ? 'granted' : (rejection ?? 'termOver'));
  }

  /** Forgets one peer's response when its link breaks, or all responses when a leader is known. */
  forget(peer?: NodeId): void {
    if (peer === undefined) this.responsesByVoter.clear();
    else this.responsesByVoter.delete(peer);
  }

  lastResponseFrom(peer: NodeId): VoterResponse | undefined {
    return this.responsesByVoter.get(peer);
  }
}
