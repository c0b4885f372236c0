// `kvorum status`: every node as it sees itself, and whether the cluster can serve.

import type { Command } from 'commander';
import type { ClusterStatus, KvorumClient, NodeReport } from '../../client/index.js';
import { visible } from '../terminal/escapes.js';
import { Finding } from '../terminal/exit-codes.js';
import { addClientFlags, withClient, type ClientFlags } from '../terminal/options.js';
import { fitColumns, formatBytes, outputWidth, writeJson, writeLine } from '../terminal/output.js';

export function addStatusCommand(program: Command): void {
  addClientFlags(program.command('status'))
    .description('show every node: role, indexes, state hash, sizes')
    .action(async (flags: ClientFlags) => {
      const status = await withClient(flags, (client) => readWholeStatus(client, flags.timeout));
      if (flags.json) await writeJson(statusToJson(status));
      else for (const line of statusLines(status)) await writeLine(line);
      const finding = findingOf(status);
      if (finding !== undefined) throw finding;
    });
}

/**
 * The status of every member. The first answer of a node tells the client who the other members are; when
 * some were not known before, all are asked again.
 */
export async function readWholeStatus(client: KvorumClient, timeoutMs: number): Promise<ClusterStatus> {
  const first = await client.status({ timeoutMs });
  if (!first.nodes.some((node) => node.reachable)) return first;
  return client.status({ timeoutMs });
}

/** The status as one JSON document, in which what is not known is `null`. */
function statusToJson({ clusterId, leader, term, principal, nodes }: ClusterStatus): Record<string, unknown> {
  return { clusterId: clusterId ?? null, leader: leader ?? null, term, principal, nodes };
}

/** What is wrong with the cluster: first that members do not hold the same, then that it does not serve. */
export function findingOf(status: ClusterStatus): Finding | undefined {
  const differences = new Set(status.nodes.flatMap(({ difference }) => difference ?? []));
  const alarms = [...differences].map((words) => `alarm: ${words}`);
  const { serving, words } = judge(status);
  const faults = [...alarms, ...(serving ? [] : [words])];
  if (faults.length === 0) return undefined;
  return new Finding(alarms.length > 0 ? 'safety' : 'unavailable', faults.join('; '));
}

/** Whether the reachable nodes are a majority that has a leader, in words. */
export function judge(status: ClusterStatus): { serving: boolean; words: string } {
  const reachable = status.nodes.filter((node) => node.reachable).length;
  const majority = Math.floor(status.nodes.length / 2) + 1;
  const count = `${reachable} of ${status.nodes.length} nodes reachable`;
  if (reachable < majority) return { serving: false, words: `no quorum: ${count}, ${majority} needed` };
  const leads = status.nodes.some((node) => node.reachable && node.role === 'leader');
  return leads
    ? { serving: true, words: `serving: ${count}` }
    : { serving: false, words: `no leader: ${count}` };
}

/** What is shown of a node, the most important first: in a narrow terminal the last ones stand below. */
const columns: readonly (readonly [name: string, fact: (node: NodeReport) => string | undefined])[] = [
  ['node', ({ id }) => id],
  ['role', roleOf],
  ['address', ({ address }) => address],
  ['term', ({ term }) => term?.toString()],
  ['commit', ({ commitIndex }) => commitIndex?.toString()],
  ['applied', ({ appliedIndex }) => appliedIndex?.toString()],
  ['revision', ({ revision }) => revision?.toString()],
  ['process', ({ pid }) => pid?.toString()],
  ['data', ({ dbBytes }) => (dbBytes === undefined ? undefined : formatBytes(dbBytes))],
  ['log', ({ logBytes }) => (logBytes === undefined ? undefined : formatBytes(logBytes))],
  [
    'format',
    ({ formatLevel: level, formatLevelMax: max }) => (level === undefined ? level : `${level}/${max}`),
  ],
  ['state', ({ stateHash: hash, stateHashIndex: at }) => (hash === undefined ? hash : `${hash}@${at}`)],
];

const figures = ['term', 'commit', 'applied', 'revision', 'process', 'data', 'log'];

/** The status as aligned lines for people, the table in at most `width` characters. */
export function statusLines(status: ClusterStatus, width = outputWidth()): string[] {
  const head = columns.map(([name]) => name);
  const rows = status.nodes.map((node) =>
    columns.map(([, factOf]) => factOf(node) ?? (node.reachable ? 'unknown' : '')),
  );
  const rightAligned = figures.map((name) => head.indexOf(name));
  return [
    `cluster ${status.clusterId ?? 'unknown'}, leader ${status.leader ?? 'none'}, term ${status.term}`,
    ...(status.principal === undefined ? [] : [`asked as ${status.principal}`]),
    ...fitColumns([head, ...rows], rightAligned, width),
    ...status.nodes
      .filter(({ trouble = '' }) => trouble !== '')
      .map(({ id, trouble = '' }) => visible(`${id}: ${trouble}`)),
    ...status.nodes
      .filter((node) => !node.reachable)
      .map(({ id, reason = 'no answer' }) =>
        visible(reason.startsWith(`${id} `) ? reason : `${id}: ${reason}`),
      ),
  ];
}

function roleOf({ reachable, role, state }: NodeReport): string | undefined {
  if (!reachable) return 'unreachable';
  return state === 'catchingUp' ? `${role ?? 'member'}, catching up` : role;
}
