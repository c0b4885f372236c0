// Compares what a node asks for when it joins again with what it joined as: a retry cannot change that.

import type { ClusterMember } from '../../wire/commands/members.js';
import { isInstanceOf } from '../../wire/node-id.js';

type Joined = Pick<ClusterMember, 'nodeId' | 'replaces'> & {
  readonly role: ClusterMember['role'] | undefined;
};

/** Describes how a member without a vote joined, if `asked` differs from that; otherwise `undefined`. */
export function joinedOtherwise(
  { nodeId, role, replaces }: Joined,
  asked: { readonly isLearner: boolean; readonly replaces: string | undefined },
): string | undefined {
  // A voter has been promoted since, whatever it asked for.
  if (role !== 'newcomer' && role !== 'learner') return undefined;
  const isSamePlace =
    replaces === undefined || asked.replaces === undefined
      ? replaces === asked.replaces
      : isInstanceOf(replaces, asked.replaces);
  if ((role === 'learner') === asked.isLearner && isSamePlace) return undefined;
  const replacing = replaces === undefined ? 'neither --replace nor --learner' : `--replace ${replaces}`;
  return `node ${nodeId} has joined already, with ${role === 'learner' ? '--learner' : replacing}`;
}
