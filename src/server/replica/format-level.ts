// The format level at which a replica operates.

import type { StateMachine } from '../../kv/state-machine.js';
import type { Formation } from '../../wire/commands/entry-codec.js';

/**
 * The format level of a member's state, as far as it knows it. A store that is damaged, or has not applied
 * the formation yet, is of no lower level than that.
 */
export function levelOfState(
  { formatLevel }: Pick<Formation, 'formatLevel'>,
  stateMachine: Pick<StateMachine, 'formatLevel'> | undefined,
): number {
  return Math.max(formatLevel, stateMachine?.formatLevel ?? 0);
}
