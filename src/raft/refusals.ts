// Records each voter's latest response to a vote request, to explain why there is no leader. For diagnostics
// only.

import type { VoteRefusal } from './messages.js';
import type { NodeId } from './types.js';

export type VoterAnswer = VoteRefusal | 'granted' | 'silent';

export class Refusals {
  private readonly answers = new Map<NodeId, VoterAnswer>();

  /** Records a request. The voter's previous response is kept until a new one arrives. */
  asked(peer: NodeId): void {
    if (!this.answers.has(peer)) this.answers.set(peer, 'silent');
  }

  answered(peer: NodeId, isGranted: boolean, refusal: VoteRefusal | undefined): void {
    this.answers.set(peer, isGranted ? 'granted' : (refusal ?? 'termOver'));
  }

  /** Forgets one peer's response when its link breaks, or all responses when a leader is known. */
  forget(peer?: NodeId): void {
    if (peer === undefined) this.answers.clear();
    else this.answers.delete(peer);
  }

  of(peer: NodeId): VoterAnswer | undefined {
    return this.answers.get(peer);
  }
}
