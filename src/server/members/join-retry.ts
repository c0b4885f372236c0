// Checks that a repeated join request has the same options as the original, which a retry cannot change.

import type { ClusterMember } from '../../wire/commands/members.js';
import { hasNodeName } from '../../wire/node-id.js';

type JoinedMember = Pick<ClusterMember, 'nodeId' | 'replaces'> & {
  readonly role: ClusterMember['role'] | undefined;
};

/**
 * If `requested` differs from the options with which a non-voter joined, returns a message that states the
 * original options. Otherwise returns `undefined`.
 */
export function describeJoinMismatch(
  { nodeId, role, replaces }: JoinedMember,
  requested: { readonly isLearner: boolean; readonly replaces: string | undefined },
): string | undefined {
  // A voter has been promoted since, so its original options no longer matter.
  if (role !== 'newcomer' && role !== 'learner') return undefined;
  const replacesSame =
    replaces === undefined || requested.replaces === undefined
      ? replaces === requested.replaces
      : hasNodeName(replaces, requested.replaces);
  if ((role === 'learner') === requested.isLearner && replacesSame) return undefined;
  const replacing = replaces === undefined ? 'neither --replace nor --learner' : `--replace ${replaces}`;
  return `node ${nodeId} has already joined with ${role === 'learner' ? '--learner' : replacing}`;
}
