// Computes the format level at which a replica operates.

import type { StateMachine } from '../../kv/state-machine.js';
import type { BootstrapRecord } from '../../wire/commands/entry-codec.js';

/**
 * The format level of a member's state. It is at least the bootstrap level, even if the store is corrupt or
 * has not applied the bootstrap entry yet.
 */
export function stateFormatLevel(
  { formatLevel }: Pick<BootstrapRecord, 'formatLevel'>,
  stateMachine: Pick<StateMachine, 'formatLevel'> | undefined,
): number {
  return Math.max(formatLevel, stateMachine?.formatLevel ?? 0);
}
