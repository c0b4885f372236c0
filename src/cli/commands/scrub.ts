// `kvorum scrub`: makes the nodes verify their data, one node at a time. A node that finds corruption stops,
// so the command ends at the first corrupt node rather than risk stopping a second one.

import type { Command } from 'commander';
import { KvorumError, type KvorumClient, type NodeReport } from '../../client/index.js';
import { findMemberByName } from '../../client/members/names.js';
import { scrubMethod } from '../../client/status/scrub.js';
import { escapeControls } from '../../base/escapes.js';
import { formatBytes, formatDuration } from '../../base/units.js';
import { NonZeroResultError, UsageError } from '../terminal/exit-codes.js';
import { addClientFlags, withClient, type ClientFlags } from '../terminal/options.js';
import { writeJson, writeLine } from '../terminal/output.js';
import { Progress } from '../terminal/progress.js';

interface ScrubFlags extends ClientFlags {
  readonly node?: string;
}

export function addScrubCommand(program: Command): void {
  addClientFlags(program.command('scrub'))
    .description('verify the stored data of every node, one at a time; a corrupt node stops for repair')
    .option('--node <id>', 'only this node, even while other members are down')
    .action((flags: ScrubFlags) => withClient(flags, (client) => scrub(client, flags)));
}

async function scrub(client: KvorumClient, flags: ScrubFlags): Promise<void> {
  const readNodes = async (): Promise<readonly NodeReport[]> =>
    (await client.status({ timeoutMs: flags.timeout })).nodes;
  const members = await readNodes();
  for (const [index, { id }] of nodesToScrub(members, flags.node).entries()) {
    // Check the nodes again, because the previous scrub may have taken hours. The cluster must still tolerate
    // the loss of this node.
    const current = nodesToScrub(index === 0 ? members : await readNodes(), flags.node).find((node) => node.id === id);
    if (current === undefined) continue;
    const problem = await scrubNode(client, current, flags);
    if (problem === undefined) continue;
    const advice =
      members.length > 1
        ? 'it stops as soon as the cluster can spare it; start it again to repair it from the other members, then repeat the scrub'
        : 'it has no peers to repair it from, so restore a backup';
    throw new NonZeroResultError('safety', `node ${id} is corrupt: ${advice}`);
  }
}

/**
 * Returns the node named `wanted`, or all nodes if none is named. Throws if a chosen node is unknown or
 * unreachable. When all nodes are chosen, it also throws if one is still catching up.
 */
export function nodesToScrub(nodes: readonly NodeReport[], wanted: string | undefined): readonly NodeReport[] {
  if (!nodes.some(({ reachable }) => reachable)) {
    throw new KvorumError('UNAVAILABLE', `no node is reachable: ${nodes.map(({ reason }) => reason).join('; ')}`);
  }
  const chosen = wanted === undefined ? nodes : [findMemberByName(nodes, wanted) ?? []].flat();
  if (chosen.length === 0) {
    throw new UsageError(`--node ${wanted} is not a member; the members are ${nodes.map(({ id }) => id).join(', ')}`);
  }
  const unfit = chosen.find(({ reachable, state }) => !reachable || (wanted === undefined && state === 'catchingUp'));
  if (unfit === undefined) return chosen;
  throw new KvorumError(
    'UNAVAILABLE',
    wanted === undefined
      ? `node ${unfit.id} is ${unfit.reachable ? 'catching up' : 'unreachable'}: a corrupt node stops, which could cost the quorum; wait for it, or choose a node with --node`
      : `node ${unfit.id} is unreachable`,
  );
}

/**
 * Scrubs one node and prints the result. Returns a description of the corruption, or `undefined` if the data
 * is intact.
 */
async function scrubNode(
  client: KvorumClient,
  { id }: NodeReport,
  { json = false, timeout }: ScrubFlags,
): Promise<string | undefined> {
  let detail = '';
  const progress = json ? undefined : new Progress(`scrubbing ${id}`, () => detail);
  const startedMs = performance.now();
  const { state, verifiedBytes, problem } = await client[scrubMethod](id, timeout, (report) => {
    const bytes = formatBytes(report.verifiedBytes);
    detail = report.state === 'waiting' ? `(waiting for an earlier scrub, at ${bytes})` : bytes;
  }).finally(() => progress?.end());
  const durationMs = Math.round(performance.now() - startedMs);
  const intact = state === 'intact';
  if (json) await writeJson({ node: id, intact, verifiedBytes, durationMs, problem: intact ? null : problem });
  else if (intact)
    await writeLine(`${id}: intact, ${formatBytes(verifiedBytes)} verified in ${formatDuration(durationMs)}`);
  else await writeLine(escapeControls(`${id}: corrupt: ${problem}`));
  return intact ? undefined : problem;
}
