// `kvorum status`: shows the state that each node reports, and whether the cluster can serve requests.

import type { Command } from 'commander';
import type { ClusterStatus, NodeReport } from '../../client/index.js';
import { statusToJson } from '../../client/keys/json.js';
import { escapeControls } from '../../base/escapes.js';
import { formatBytes } from '../../base/units.js';
import { NonZeroResultError } from '../terminal/exit-codes.js';
import { addClientFlags, withClient, type ClientFlags } from '../terminal/options.js';
import { fitColumns, outputWidth, writeJson, writeLine } from '../terminal/output.js';
import { formatRoundTrip, listMemberLinks } from '../member-links.js';
import { describeOtherClusters, findOtherClusters, type OtherCluster } from '../other-clusters.js';
import { Deadline } from '../deadline.js';

export function addStatusCommand(program: Command): void {
  addClientFlags(program.command('status'))
    .description('show every node, the voters and learners, and how many failures are tolerated')
    .action(async (flags: ClientFlags) => {
      const deadline = new Deadline(flags.timeout);
      const status = await withClient(flags, (client) => client.status({ timeoutMs: deadline.leftMs }));
      const otherClusters = await findOtherClusters(flags, status, deadline);
      if (flags.json) await writeJson({ ...statusToJson(status), ...(otherClusters.length > 0 && { otherClusters }) });
      else for (const line of statusLines(status)) await writeLine(line);
      const finding = findClusterProblem(status, otherClusters);
      if (finding !== undefined) throw finding;
    });
}

/** The cluster's problems, in order of severity: two clusters or diverged members, no quorum or leader, rejected writes. */
export function findClusterProblem(
  status: ClusterStatus,
  others: readonly OtherCluster[] = [],
): NonZeroResultError | undefined {
  const differences = new Set(status.nodes.flatMap(({ difference }) => difference ?? []));
  if (others.length > 0) differences.add(describeOtherClusters(status, others));
  const alarms = [...differences].map((summary) => `alarm: ${summary}`);
  const { isServing, summary } = assessHealth(status);
  const { spaceShortage } = status.nodes.find(({ id }) => id === status.leader) ?? {};
  const rejections = spaceShortage === undefined ? [] : [`the leader refuses writes: ${spaceShortage}`];
  const faults = [...alarms, ...(isServing ? [] : [summary]), ...rejections];
  if (faults.length === 0) return undefined;
  return new NonZeroResultError(alarms.length > 0 ? 'safety' : 'unavailable', faults.join('; '));
}

/** Whether a majority of the voters has a leader, with a one-line summary. */
export function assessHealth(status: ClusterStatus): { isServing: boolean; summary: string } {
  const reachable = status.nodes.filter((node) => node.reachable).length;
  const majority = Math.floor(status.nodes.length / 2) + 1;
  const count = `${reachable} of ${status.nodes.length} nodes reachable`;
  const { hasQuorum, voters, unavailable = [] } = status;
  // Prefer the nodes' view: a client may reach only some of them, or count learners.
  if (hasQuorum === true) return { isServing: true, summary: `serving: ${count}` };
  if (voters !== undefined) {
    const available = voters.filter((id) => !unavailable.includes(id)).length;
    const needed = Math.floor(voters.length / 2) + 1;
    const summary = `no quorum: ${count}, ${available} of ${voters.length} voters available, ${needed} needed`;
    if (available < needed) return { isServing: false, summary };
  }
  if (voters === undefined && reachable < majority)
    return { isServing: false, summary: `no quorum: ${count}, ${majority} needed` };
  const leads = status.nodes.some((node) => node.reachable && node.role === 'leader');
  return leads
    ? { isServing: true, summary: `serving: ${count}` }
    : { isServing: false, summary: `no leader: ${count}` };
}

/**
 * The table's columns, the most important first. In a narrow terminal the last ones move to a second table.
 */
const statusColumns: readonly (readonly [name: string, fact: (node: NodeReport) => string | undefined])[] = [
  ['node', ({ id }) => id],
  ['role', describeRole],
  ['address', ({ address }) => address],
  ['term', ({ term }) => term?.toString()],
  ['commit', ({ commitIndex }) => commitIndex?.toString()],
  ['applied', ({ appliedIndex }) => appliedIndex?.toString()],
  ['revision', ({ revision }) => revision?.toString()],
  ['process', ({ pid }) => pid?.toString()],
  ['data', ({ dbBytes }) => (dbBytes === undefined ? undefined : formatBytes(dbBytes))],
  ['log', ({ logBytes }) => (logBytes === undefined ? undefined : formatBytes(logBytes))],
  ['format', ({ formatLevel: level, formatLevelMax: max }) => (level === undefined ? level : `${level}/${max}`)],
  ['state', ({ stateHash: hash, stateHashIndex: at }) => (hash === undefined ? hash : `${hash}@${at}`)],
  ['free', ({ diskFreeBytes: bytes }) => (bytes === undefined ? undefined : formatBytes(bytes))],
];

const numericColumns = ['term', 'commit', 'applied', 'revision', 'process', 'data', 'log', 'free'];

/** Formats the status as text, with a table at most `width` characters wide. */
export function statusLines(status: ClusterStatus, width = outputWidth()): string[] {
  const head = statusColumns.map(([name]) => name);
  const rows = status.nodes.map((node) =>
    statusColumns.map(([, factOf]) => factOf(node) ?? (node.reachable ? 'unknown' : '')),
  );
  const rightAligned = numericColumns.map((name) => head.indexOf(name));
  const leader = status.leader ?? (status.hasQuorum === true ? 'not reached' : 'none');
  return [
    `cluster ${status.clusterId ?? 'unknown'}, leader ${leader}, term ${status.term}`,
    ...(status.principal === undefined ? [] : [`authenticated as ${status.principal}`]),
    ...fitColumns([head, ...rows], rightAligned, width),
    ...[...placementLines(status), ...quorumLines(status), ...status.nodes.flatMap(capacityLines)].map((line) =>
      escapeControls(line),
    ),
    ...status.nodes
      .filter(({ trouble = '' }) => trouble !== '')
      .map(({ id, trouble = '' }) => escapeControls(`${id}: ${trouble}`)),
    ...status.nodes
      .filter((node) => !node.reachable)
      .map(({ id, reason = 'no response' }) =>
        escapeControls(reason.startsWith(`${id} `) ? reason : `${id}: ${reason}`),
      ),
  ];
}

/**
 * Formats the voters and the number of failures that they tolerate. Returns no lines if only nodes of older
 * versions responded.
 */
function quorumLines(status: ClusterStatus): string[] {
  const { voters, learners = [], unavailable = [], notJoined = [], failuresTolerated } = status;
  if (voters === undefined) return [];
  const list = (ids: readonly string[]): string =>
    ids.map((id) => (unavailable.includes(id) ? `${id} (unavailable)` : id)).join(', ') || 'none';
  const lines = [`voters: ${list(voters)}`, `learners: ${list(learners)}`, `failures tolerated: ${failuresTolerated}`];
  if (notJoined.length > 0) lines.push(`not joined since the restore: ${notJoined.join(', ')}`);
  else if (voters.length === 1 && learners.length > 0)
    lines.push(`warning: ${voters.join()} is the only voter, so an acknowledged write may exist only on its disk`);
  return lines;
}

/** The members' priorities, if any has one, and the round trip between each pair of connected members. */
function placementLines({ nodes }: ClusterStatus): string[] {
  const priorities = nodes.flatMap(({ id, priority = 0 }) => (priority === 0 ? [] : [`${id} ${priority}`]));
  const links = listMemberLinks(nodes);
  const roundTripLines = [...new Set(links.map(({ from }) => from))].map((id) => {
    const own = links.filter(({ from }) => from === id);
    return `round trip from ${id}: ${own.map(({ to, roundTripMs }) => `to ${to} ${formatRoundTrip(roundTripMs)}`).join(', ')}`;
  });
  return [...(priorities.length === 0 ? [] : [`leader priorities: ${priorities.join(', ')}`]), ...roundTripLines];
}

function capacityLines({ id, spaceShortage, refusedWrites = 0, quota }: NodeReport): string[] {
  return [
    ...quotaLines(id, quota),
    ...(spaceShortage === undefined ? [] : [`${id}: no space for writes: ${spaceShortage}`]),
    ...(refusedWrites === 0 ? [] : [`${id}: writes refused for lack of space or overload: ${refusedWrites}`]),
  ];
}

function quotaLines(id: string, quota: NodeReport['quota']): string[] {
  if (quota === undefined) return [];
  const { dataBytes, quotaBytes, warningBytes } = quota;
  const usage = `${formatBytes(dataBytes)} of ${formatBytes(quotaBytes)} used (${Math.floor((100 * dataBytes) / quotaBytes)}%)`;
  const advice = dataBytes < warningBytes ? '' : '; warning: delete keys, or raise store.quotaBytes';
  return [`${id}: store quota: ${usage}${advice}`];
}

function describeRole({ reachable, role, state }: NodeReport): string | undefined {
  if (!reachable) return 'unreachable';
  return state === 'catchingUp' ? `${role ?? 'member'}, catching up` : role;
}
