// What a piece of the user's code works for.

/** A call to a service, with all its attempts. */
export interface Call {
  /** Its number in the story, from 1. */
  readonly number: number;
  /** The same call has this id in other runs too, however often other calls were retried. */
  readonly id: string;
  readonly beganAtMs: number;
  /** Whether its caller has got the result. */
  isOver: boolean;
}

export interface Attempt {
  readonly call: Call;
  /** The first attempt of a call has the index 0. */
  readonly index: number;
}

/** The timers that some code sets inherit its work. */
export interface Work {
  /** `undefined` for background work. */
  readonly attempt?: Attempt | undefined;
  /** The name of the partner, in the code of a fake. */
  readonly partner?: string | undefined;
}
