// `kvorum upgrade`: upgrades a cluster to the newest format level that all its nodes support. It first warns
// that this cannot be undone, and asks for confirmation.

import type { Command } from 'commander';
import { KvorumError, type ClusterStatus } from '../../client/index.js';
import { UsageError } from '../terminal/exit-codes.js';
import { addClientFlags, withClient, type ClientFlags } from '../terminal/options.js';
import { fitColumns, outputWidth, printMessage, writeJson, writeLine } from '../terminal/output.js';
import { promptLine } from '../terminal/prompt.js';
import { Deadline } from '../deadline.js';

interface UpgradeFlags extends ClientFlags {
  readonly yes?: boolean;
}

const irreversibleWarning =
  'The upgrade cannot be undone: afterwards no node of the cluster can run an older version, and no node restored from an older copy of its data can join.';

export function addUpgradeCommand(program: Command): void {
  addClientFlags(program.command('upgrade'))
    .description("upgrade the cluster's format level once every node runs the newer version; it cannot be undone")
    .option('--yes', 'do not ask for confirmation')
    .action((flags: UpgradeFlags) => withClient(flags, (client) => upgrade(client, flags)));
}

type UpgradeClient = Parameters<Parameters<typeof withClient>[1]>[0];

async function upgrade(client: UpgradeClient, flags: UpgradeFlags): Promise<void> {
  const deadline = new Deadline(flags.timeout);
  const status = await client.status({ timeoutMs: deadline.leftMs });
  // The wait for the confirmation does not count.
  const timeoutMs = deadline.leftMs;
  const plan = planUpgrade(status);
  if (!flags.json) for (const line of formatLevelTableLines(status)) await writeLine(line);
  if (plan.kind === 'nothing') {
    const { level } = plan;
    if (flags.json) await writeJson({ formatLevel: level, raised: false });
    else await writeLine(`the cluster is at format level ${level}, the highest that all of its nodes support`);
    return;
  }
  if (!flags.json) printMessage(irreversibleWarning);
  if (flags.yes !== true && !(await confirmUpgrade(plan, flags.json))) {
    printMessage('nothing was changed');
    return;
  }
  const formatLevel = await client.raiseFormat(plan.to, { timeoutMs });
  if (flags.json) await writeJson({ formatLevel, raised: true });
  else await writeLine(`the cluster is at format level ${formatLevel}`);
}

/** Either nothing to do, or an upgrade between two format levels. */
export type UpgradePlan =
  | { readonly kind: 'nothing'; readonly level: number }
  | { readonly kind: 'raise'; readonly from: number; readonly to: number };

/**
 * Determines the possible upgrade. Throws `UNAVAILABLE` if a node is unreachable, because its supported level
 * is then unknown.
 */
export function planUpgrade({ nodes, leader }: ClusterStatus): UpgradePlan {
  const unreachable = nodes.filter((node) => !node.reachable);
  if (unreachable.length > 0) {
    const reasons = unreachable.flatMap(({ reason }) => (reason === undefined ? [] : [` (${reason})`]));
    throw new KvorumError(
      'UNAVAILABLE',
      `no response from ${unreachable.map(({ id }) => id).join(', ')}: every node must be running for an upgrade; start it${reasons.join('')}`,
    );
  }
  const leading = nodes.find((node) => node.id === leader);
  if (leading === undefined) throw new KvorumError('UNAVAILABLE', 'the cluster has no leader now: try again');
  const from = leading.formatLevel ?? 0;
  const to = Math.min(...nodes.map((node) => node.formatLevelMax ?? 0));
  return to > from ? { kind: 'raise', from, to } : { kind: 'nothing', level: from };
}

/** Formats the format levels of all nodes as a table. */
export function formatLevelTableLines({ nodes }: ClusterStatus): string[] {
  const rows = nodes.map(({ id, reachable, version = '', formatLevel, formatLevelMax, protocolMax }) =>
    reachable ? [id, version, String(formatLevel), String(formatLevelMax), String(protocolMax)] : [id, 'unreachable'],
  );
  const head = ['node', 'version', 'format', 'supports up to', 'protocol'];
  return fitColumns([head, ...rows], [2, 3, 4], outputWidth());
}

type FormatUpgradePlan = Extract<UpgradePlan, { kind: 'raise' }>;

async function confirmUpgrade({ from, to }: FormatUpgradePlan, json = false): Promise<boolean> {
  if (json || !process.stdin.isTTY) {
    const why = json
      ? 'cannot ask for confirmation with --json'
      : 'cannot ask for confirmation because stdin is not a terminal';
    throw new UsageError(`${why}: add --yes to raise the format level`);
  }
  return (await promptLine(`Raise the format level from ${from} to ${to}? Type yes: `)).toLowerCase() === 'yes';
}
