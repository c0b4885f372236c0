// Prints the plan and the result of a revert, as text or as JSON.

import { fromByteString, type ByteString } from '../../base/bytes.js';
import { bytesToJson, escapeControls, escapeKey } from '../../base/escapes.js';
import type { KitResource } from '../../kit/overview/discovery.js';
import { alignColumns, writeJson, writeLine } from '../terminal/output.js';
import { outcomes, type Outcome, type Period } from '../../revert/decision.js';
import type { Tally } from '../../revert/revert.js';

export interface PlanSummary extends Period {
  readonly clusterId: string | undefined;
  readonly endpoints: readonly string[];
  readonly kit: readonly KitResource[];
  /** The command that applies the plan, or completes it after an interruption. */
  readonly command: string;
}

const unwrittenLabels = {
  done: 'already reverted',
  changedLater: 'kept, changed after the period',
  leased: 'kept, held by a lease',
};
const planLabels: Record<Outcome, string> = {
  restore: 'to restore',
  delete: 'to delete',
  notRestored: 'to delete or leave absent, had a lease or an expired TTL',
  ...unwrittenLabels,
};
const resultLabels: Record<Outcome, string> = {
  restore: 'restored',
  delete: 'deleted',
  notRestored: 'deleted or left absent, had a lease or an expired TTL',
  ...unwrittenLabels,
};

function formatKey(key: ByteString): string {
  return escapeKey(fromByteString(key));
}

export function describeKit(resources: readonly KitResource[]): string {
  return resources.map(({ kind, prefix }) => `the ${kind} ${escapeControls(prefix)}`).join(', ');
}

export function describePeriod({ clusterId = 'unknown', endpoints, from, to }: PlanSummary): string {
  return `cluster ${clusterId} at ${endpoints.join(',')}: the changes after revision ${from}, up to revision ${to}`;
}

export async function printPlan(summary: PlanSummary, { counts, examples }: Tally, isJson: boolean): Promise<void> {
  if (isJson) {
    const listed = [...examples].flatMap(([outcome, keys]) => keys.map((key) => keyToJson(key, outcome)));
    return writeJson({ applied: false, ...summary, counts, examples: listed });
  }
  await writeLine(describePeriod(summary));
  const rows = shownOutcomes(counts).map((outcome) => {
    const keys = examples.get(outcome) ?? [];
    const names = [...keys.map(formatKey), ...(counts[outcome] > keys.length ? ['...'] : [])];
    return [String(counts[outcome]), planLabels[outcome], names.join(', ')];
  });
  for (const line of alignColumns(rows, [0])) await writeLine(`  ${line}`);
  if (examples.size === 0) return writeLine('No key below these prefixes has changed in that period.');
  if (counts.restore + counts.delete + counts.notRestored === 0) return writeLine('A revert would write nothing.');
  await writeLine('Nothing was written. A revert is not atomic: other clients see its writes arrive in batches.');
  await writeLine(`To apply it, run:\n  ${summary.command}`);
}

/** Lists a key that the revert has not brought back to its old version. */
export function printKey(key: ByteString, outcome: Outcome, isJson: boolean): Promise<void> {
  return isJson ? writeJson(keyToJson(key, outcome)) : writeLine(`${resultLabels[outcome]}: ${formatKey(key)}`);
}

export interface RevertResult {
  readonly counts: Readonly<Record<Outcome, number>>;
  /** The restored keys of which a compaction may have hidden a later delete. */
  readonly unverified: number;
  /** Absent if nothing was written. */
  readonly revertCommand: string | undefined;
}

export async function printResult(summary: PlanSummary, result: RevertResult, isJson: boolean): Promise<void> {
  if (isJson) return writeJson({ applied: true, ...summary, ...result });
  const { counts, revertCommand } = result;
  const rows = shownOutcomes(counts).map((outcome) => [String(counts[outcome]), resultLabels[outcome]]);
  for (const line of alignColumns(rows, [0])) await writeLine(line);
  if (revertCommand !== undefined) await writeLine(`To take this revert back, start with:\n  ${revertCommand}`);
}

function shownOutcomes(counts: Readonly<Record<Outcome, number>>): Outcome[] {
  return outcomes.filter((outcome) => outcome === 'restore' || outcome === 'delete' || counts[outcome] > 0);
}

function keyToJson(key: ByteString, outcome: Outcome): Record<string, unknown> {
  return { ...bytesToJson('key', fromByteString(key)), outcome };
}
