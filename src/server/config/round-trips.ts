// How long a round trip between members may be for a given election timeout.

import type { Millis } from '../../base/env.js';

/** An election takes two round trips and two syncs, which must end well within its timeout. */
export function longestFittingRoundTripMs(electionTimeoutMsMin: Millis): Millis {
  return electionTimeoutMsMin / 3;
}

/**
 * The longest round trip that `kvorum dev`, `kvorum chaos` and `testCluster` add. They use the default timeouts, which
 * fit a little more than this.
 */
export const addedRoundTripMsMax: Millis = 300;
