// Prints the plan and the result of a revert, as text or as JSON.

import { fromByteString, type ByteString } from '../../base/bytes.js';
import { bytesToJson, escapeControls, escapeKey } from '../../base/escapes.js';
import { countOf } from '../../base/plural.js';
import type { KitResource } from '../../kit/overview/discovery.js';
import { alignColumns, writeJson, writeLine } from '../terminal/output.js';
import { formatZonedTime } from '../terminal/times.js';
import { outcomes, type Period } from '../../revert/decision.js';
import type { Group, Tally } from '../../revert/revert.js';

export interface PlanSummary extends Period {
  readonly clusterId: string | undefined;
  readonly endpoints: readonly string[];
  /** The time that was given for the bound, or else about when its revision was written, if that is known. */
  readonly fromTimeMs: number | undefined;
  readonly toTimeMs: number | undefined;
  readonly kit: readonly KitResource[];
  /** The command that applies the plan, or completes it after an interruption. */
  readonly command: string;
}

const unwrittenLabels = {
  done: 'already reverted',
  changedLater: 'kept, changed after the period',
  expired: 'missing, expired or deleted after the period',
  leased: 'kept, held by a lease or unable to return to one',
  notRestored: 'left absent, had a lease or a TTL that has ended',
  ttlEnded: 'kept as it is, its old lease or TTL has ended',
};
const planLabels: Record<Group, string> = {
  restore: 'to restore',
  delete: 'to delete',
  ...unwrittenLabels,
};
const resultLabels: Record<Group, string> = {
  restore: 'restored',
  delete: 'deleted',
  ...unwrittenLabels,
};

function formatKey(key: ByteString): string {
  return escapeKey(fromByteString(key));
}

export function describeKit(resources: readonly KitResource[]): string {
  return resources.map(({ kind, prefix }) => `the ${kind} ${escapeControls(prefix)}`).join(', ');
}

export function describePeriod(summary: PlanSummary): string[] {
  const { clusterId = 'unknown', endpoints, from, to, fromTimeMs, toTimeMs } = summary;
  const describeTime = (timeMs: number | undefined, revision: number): string =>
    timeMs !== undefined ? formatZonedTime(timeMs) : revision === 0 ? 'the first write' : 'an unknown time';
  return [
    `cluster ${clusterId} at ${endpoints.join(',')}: the changes after revision ${from}, up to revision ${to}`,
    `that is from about ${describeTime(fromTimeMs, from)} to ${describeTime(toTimeMs, to)}`,
  ];
}

interface PlanStyle {
  readonly isJson: boolean;
  /** The summary's command would be refused, so the text does not offer it. */
  readonly isRefused: boolean;
  /** A bound of the period was given as a time. */
  readonly hasTime: boolean;
}

export async function printPlan(
  summary: PlanSummary,
  tally: Tally,
  { isJson, isRefused, hasTime }: PlanStyle,
): Promise<void> {
  const { examples } = tally;
  if (isJson) {
    const listed = [...examples].flatMap(([group, keys]) => keys.map((key) => keyToJson(key, group)));
    return writeJson({ applied: false, ...summary, ...countsToJson(tally), examples: listed });
  }
  for (const line of describePeriod(summary)) await writeLine(line);
  if (hasTime)
    await writeLine('including the changes within about a second of a time; kvorum history shows exact revisions');
  const rows = shownGroups(tally).map((group) => {
    const keys = examples.get(group) ?? [];
    const names = [...keys.map(formatKey), ...(tally.countOf(group) > keys.length ? ['...'] : [])];
    return [String(tally.countOf(group)), planLabels[group], names.join(', ')];
  });
  for (const line of alignColumns(rows, [0])) await writeLine(`  ${line}`);
  if (examples.size === 0) return writeLine('No key below these prefixes has changed in that period.');
  if (!tally.hasWrites) return writeLine('A revert would write nothing.');
  await writeLine('Nothing was written. A revert is not atomic: other clients see its writes arrive in batches.');
  if (!isRefused) await writeLine(`To apply it, run:\n  ${summary.command}`);
}

/** Lists a key that the revert has not brought back to its old version. */
export function printKey(key: ByteString, group: Group, isJson: boolean): Promise<void> {
  return isJson ? writeJson(keyToJson(key, group)) : writeLine(`${resultLabels[group]}: ${formatKey(key)}`);
}

export interface RevertResult {
  /** The restored keys of which a compaction may have hidden a later delete. */
  readonly unverified: number;
  /** Shows the plan that takes this run back. Absent if it wrote nothing, or others may have written to the prefixes. */
  readonly revertCommand: string | undefined;
  /** The writes of other clients between the first and last write of this run. Absent if they could not be counted. */
  readonly otherWrites: number | undefined;
  /** The keys that were already reverted when the command began, which `revertCommand` does not cover. */
  readonly revertedEarlier: number;
}

export async function printResult(
  summary: PlanSummary,
  tally: Tally,
  result: RevertResult,
  isJson: boolean,
): Promise<void> {
  if (isJson) return writeJson({ applied: true, ...summary, ...countsToJson(tally), ...result });
  const rows = shownGroups(tally).map((group) => [String(tally.countOf(group)), resultLabels[group]]);
  for (const line of alignColumns(rows, [0])) await writeLine(line);
  if (result.otherWrites !== 0)
    return writeLine('Other clients may have written to these prefixes meanwhile, so no period holds only this run.');
  if (result.revertCommand === undefined) return;
  await writeLine(`To take this revert back, start with:\n  ${result.revertCommand}`);
  if (result.revertedEarlier > 0)
    await writeLine(
      `That leaves the ${countOf(result.revertedEarlier, 'key')} that had been reverted before this run.`,
    );
}

function shownGroups(tally: Tally): Group[] {
  const groups: Group[] = [...outcomes, 'expired'];
  return groups.filter((group) => group === 'restore' || group === 'delete' || tally.countOf(group) > 0);
}

/** `expiredOrDeleted` is a part of `changedLater`. */
function countsToJson({ counts, expired }: Tally): Record<string, unknown> {
  return { counts, expiredOrDeleted: expired };
}

function keyToJson(key: ByteString, group: Group): Record<string, unknown> {
  const outcome = group === 'expired' ? { outcome: 'changedLater', expiredOrDeleted: true } : { outcome: group };
  return { ...bytesToJson('key', fromByteString(key)), ...outcome };
}
