// `kvorum member check-rollout`: refuses a rolling restart that would cost the quorum or drop a member. The Helm
// chart runs it before an upgrade.

import type { Command } from 'commander';
import { matchesMemberId } from '../../certificates/identity.js';
import type { ClusterMember, ClusterStatus } from '../../client/index.js';
import { NonZeroResultError } from '../terminal/exit-codes.js';
import { addClientFlags, parseNonEmpty, withClient, type ClientFlags } from '../terminal/options.js';
import { writeJson, writeLine } from '../terminal/output.js';
import { readStatusOfAllMembers } from '../whole-status.js';
import { assessHealth } from './status.js';

interface RolloutFlags extends ClientFlags {
  readonly nodes?: readonly string[];
}

export function addCheckRolloutCommand(member: Command): void {
  addClientFlags(member.command('check-rollout'))
    .description('fail unless the members can be restarted one at a time without losing the quorum')
    .option(
      '--nodes <names>',
      'the nodes that run after the rollout, separated by commas; every member except permanent learners must be among them',
      (text) => text.split(',').map((name) => parseNonEmpty(name.trim())),
    )
    .action(runCheck);
}

async function runCheck(flags: RolloutFlags): Promise<void> {
  const status = await withClient(flags, async (client) => {
    const found = await readStatusOfAllMembers(client, flags.timeout);
    const members = assessHealth(found).isServing ? await client.members.list({ timeoutMs: flags.timeout }) : [];
    const refusal = findRolloutProblem(found, members, flags.nodes);
    if (refusal !== undefined) throw refusal;
    return found;
  });
  const { failuresTolerated = null } = status;
  if (flags.json) await writeJson({ failuresTolerated });
  else await writeLine(`the rollout can start; failures tolerated: ${failuresTolerated ?? 'unknown'}`);
}

/** A cluster that is meant to have one or two nodes never tolerates a failure, so it may always restart. */
export function findRolloutProblem(
  status: ClusterStatus,
  members: readonly Pick<ClusterMember, 'id' | 'role'>[],
  nodes: readonly string[] | undefined,
): NonZeroResultError | undefined {
  const { isServing, summary } = assessHealth(status);
  if (!isServing) {
    const reasons = status.nodes.flatMap(({ id, reason }) => (reason === undefined ? [] : [`; ${id}: ${reason}`]));
    return new NonZeroResultError('unavailable', `the cluster is not serving (${summary})${reasons.join('')}`);
  }
  const needed = members.filter(({ role }) => role !== 'learner').map(({ id }) => id);
  const dropped = needed.filter((id) => nodes?.some((name) => matchesMemberId(name, id)) === false);
  if (dropped.length > 0) {
    const message = `the rollout would leave members without a node: ${dropped.sort().join(', ')}; run kvorum member remove for each first`;
    return new NonZeroResultError('conflict', message);
  }
  // Release 0.1.0 reports neither the tolerance nor the unavailable members.
  const { notJoined = [], unavailable = needed.filter((id) => !isReachable(status, id)) } = status;
  const { failuresTolerated = Math.floor((needed.length - 1) / 2) - unavailable.length } = status;
  if (failuresTolerated > 0 || Math.max(needed.length + notJoined.length, nodes?.length ?? 0) < 3) return undefined;
  const missing = [...unavailable, ...notJoined];
  const advice = missing.length > 0 ? `start or replace ${missing.join(', ')} first` : 'wait until it has three voters';
  return new NonZeroResultError(
    'unavailable',
    `the cluster tolerates no failure, so a restart would stop it: ${advice}`,
  );
}

function isReachable({ nodes }: ClusterStatus, memberId: string): boolean {
  return nodes.some(({ id, reachable }) => id === memberId && reachable);
}
