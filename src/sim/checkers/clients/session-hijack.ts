// A simulator check that session hijacking fails. A user who sends commands in another user's session must
// get DENIED, or an error that reveals nothing about the session. If such a command changed any state, the
// owner's results would show it.

import type { ServerFrame } from '../../../wire/clients/responses.js';
import type { Violations } from '../violations.js';

/** Errors about the node or cluster, and the error for an unknown session. */
const harmlessCodes: readonly string[] = ['NOT_LEADER', 'UNAVAILABLE', 'OVERLOADED', 'NO_SPACE', 'SESSION_EXPIRED'];

/** Checks a response to the hijacker. Returns whether it was DENIED. */
export function checkHijackResponse(client: string, response: ServerFrame, violations: Violations): boolean {
  const code = response.kind === 'error' ? response.code : response.kind;
  if (code === 'DENIED') return true;
  if (!harmlessCodes.includes(code)) {
    violations.add(
      'stranger',
      client,
      `another user sent a write in this client's session and got ${code} instead of DENIED`,
    );
  }
  return false;
}
