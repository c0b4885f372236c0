// Collects the invariant violations of a simulated run. Each has an invariant id. The shrinker, which reduces
// the input (plan) of a failing run, uses the id to keep only plans that fail in the same way. The list is
// bounded, because later violations are usually consequences of the first.

/** Identifies an invariant that the simulator checks. */
export type InvariantId =
  | 'electionSafety'
  | 'leaderAppendOnly'
  | 'logMatching'
  | 'leaderCompleteness'
  | 'stateMachineSafety'
  | 'commitRule'
  | 'durableCommit'
  | 'monotonicState'
  | 'indexOrder'
  | 'durableVote'
  | 'durableAcknowledgement'
  | 'durableLog'
  | 'readIndex'
  | 'leaseRead'
  | 'catchingUpVote'
  | 'replicaEquality'
  | 'bounds'
  | 'leaderWithoutQuorum'
  | 'leaderUnchecked'
  | 'acknowledgedWriteLost'
  | 'appliedTwice'
  | 'counterBound'
  | 'tornTransaction'
  | 'revisionSequence'
  | 'readValue'
  | 'conditionJudged'
  | 'realTimeOrder'
  | 'ownWrites'
  | 'staleness'
  | 'linearizability'
  | 'strictSerializability'
  | 'falseFailure'
  | 'deadline'
  | 'unexpectedError'
  | 'watchEvents'
  | 'watchMark'
  | 'watchResync'
  | 'watchLiveness'
  | 'leaseEndedEarly'
  | 'leaseLiveness'
  | 'guardPassed'
  | 'convergence'
  | 'availability'
  | 'steadiness'
  | 'verdict'
  | 'unexpectedStop'
  | 'falseDamage'
  | 'falseAlarm'
  | 'formatLevel'
  | 'identity'
  | 'members'
  | 'stranger'
  | 'termJump'
  | 'twoHistories'
  | 'exception';

/**
 * An invariant violation that a simulation found.
 *
 * @experimental
 */
export interface Violation {
  readonly id: InvariantId;
  /** Microseconds of virtual time. */
  readonly timeUs: number;
  /** The node or client it was seen on. */
  readonly where: string;
  readonly message: string;
}

const violationsMax = 50;

export class Violations {
  readonly list: Violation[] = [];
  private readonly nowUs: () => number;
  private readonly suspendedInvariants = new Set<InvariantId>();

  constructor(nowUs: () => number) {
    this.nowUs = nowUs;
  }

  get hasAny(): boolean {
    return this.list.length > 0;
  }

  /** Ignores these invariants from now on, because an injected fault exceeds what they tolerate. */
  suspend(ids: readonly InvariantId[]): void {
    for (const id of ids) this.suspendedInvariants.add(id);
  }

  add(id: InvariantId, where: string, message: string): void {
    if (this.suspendedInvariants.has(id)) return;
    if (this.list.length < violationsMax) this.list.push({ id, timeUs: this.nowUs(), where, message });
  }
}
