// Checks that each node keeps up with its background work. That writers are slowed down is shown, but is no finding.

import { formatBytes, formatDuration } from '../../base/units.js';
import type { ClusterObservation, NodeObservation } from './observation.js';
import { checkEachNode, warningProblem, type CheckResult, type Problem } from './results.js';

const explanationByCause: Readonly<Record<string, readonly [reason: string, advice: string]>> = {
  backup: ['backups block its deletion', 'Let the backup finish or stop it, and leave more time between backups.'],
  snapshot: [
    'a snapshot transfer blocks its deletion',
    "Check the disk and the link of the member that receives it, or slow down the writers. The leader's log names it.",
  ],
  store: ['the store deletes it too slowly', 'Check the disk with iostat -x 1 and the CPU with top.'],
};
/** The threshold of the alert KvorumApplyLag. */
const applyLagMsMax = 5_000;

export function checkBacklogs({ nodes }: ClusterObservation): CheckResult {
  return checkEachNode(nodes, (node) => {
    const debtBytes = node.metrics?.value('kvorum_gc_debt_bytes');
    if (debtBytes === undefined) return undefined;
    const debt = formatBytes(debtBytes);
    const measurement = `${debt} to delete${isHoldingWrites(node) ? ' (slowing down writers)' : ''}`;
    const growing = (node.metrics?.series('kvorum_gc_debt_growing') ?? []).flatMap(([cause, value]) => {
      const [reason, advice] = explanationByCause[cause] ?? [`of ${cause}`, "Read the node's log."];
      return value === 1
        ? [warningProblem(`compacted history keeps growing, to ${debt}, because ${reason}`, advice)]
        : [];
    });
    return { measurement, problems: [...growing, ...findApplyBacklog(node)] };
  });
}

function isHoldingWrites({ metrics, initialMetrics }: NodeObservation): boolean {
  const name = 'kvorum_writes_held_seconds_total';
  return (metrics?.series(name) ?? []).some(([cause, seconds]) => seconds > (initialMetrics?.value(name, cause) ?? 0));
}

function findApplyBacklog({ metrics }: NodeObservation): Problem[] {
  const lagMs = 1_000 * (metrics?.value('kvorum_apply_lag_seconds') ?? 0);
  if (lagMs <= applyLagMsMax) return [];
  const size = formatBytes(metrics?.value('kvorum_apply_lag_bytes') ?? 0);
  const message = `${size} of its log wait to be applied, the oldest entry for ${formatDuration(lagMs)}`;
  const advice =
    'Unless it has just started, it is too slow for the rate of writes. Give it a faster disk or more CPU time.';
  return [warningProblem(message, advice)];
}
