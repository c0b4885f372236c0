// The check of `kvorum doctor` for the kit's event logs: whether expired events and streams are deleted. It only reads.

import { formatDuration } from '../../base/units.js';
import { hasReadRights } from '../../client/access/read-rights.js';
import { KvorumError, type Kvorum } from '../../client/index.js';
import { ClusterClock } from '../../kit/common/cluster-clock.js';
import { LogKeys, parseLogSettings, retentionMsOf } from '../../kit/log/layout.js';
import { createKeyTree } from '../../kit/overview/client-key-tree.js';
import { discoverKit } from '../../kit/overview/discovery.js';
import { summarizeLog } from '../../kit/overview/log-summary.js';
import { explainRetentionBehind } from '../../kit/overview/retention-lag.js';
import type { KitSummary } from '../../kit/overview/types.js';
import { warningProblem, type CheckResult, type Problem } from './results.js';

const logsMax = 50;

interface Progress {
  /** The logs with a retention that have been read so far. */
  readonly summaries: KitSummary[];
  isComplete: boolean;
}

/** Reports on the logs that it can find and read within `timeoutMs`. The search needs the right to read all keys. */
export async function checkLogRetention(
  client: Kvorum,
  timeoutMs: number,
  connection: readonly string[] = [],
): Promise<CheckResult> {
  const progress: Progress = { summaries: [], isComplete: false };
  const stop = new AbortController();
  const { signal } = stop;
  try {
    await Promise.race([readLogs(client, progress, signal), client.clock.sleep(timeoutMs, { signal })]);
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
  } finally {
    stop.abort();
  }
  return {
    summary: summarize(progress),
    problems: progress.summaries.flatMap((summary) => findProblem(summary, connection)),
  };
}

async function readLogs(client: Kvorum, progress: Progress, signal: AbortSignal): Promise<void> {
  if (!(await hasReadRights(client.access, [{ prefix: '' }], { signal }))) return;
  const { items, more } = await discoverKit({ ...createKeyTree(client), signal });
  const logs = items.filter(({ kind }) => kind === 'log');
  const clock = ClusterClock.forClient(client);
  let isComplete = !more && logs.length <= logsMax;
  for (const { prefix } of logs.slice(0, logsMax)) {
    if (signal.aborted) return;
    try {
      const [entry] = await Promise.all([client.get(new LogKeys(prefix).settingsKey), clock.sync()]);
      const about = entry && parseLogSettings(entry);
      if (about === undefined || retentionMsOf(about) === Infinity) continue;
      progress.summaries.push((await summarizeLog(client, prefix, about, clock.wallMs())).summary);
    } catch (error) {
      if (!KvorumError.is(error, 'INVALID_VALUE')) throw error;
      isComplete = false;
    }
  }
  progress.isComplete = isComplete;
}

function summarize({ summaries, isComplete }: Progress): string | undefined {
  if (summaries.length === 0) return isComplete ? 'no log has a retention' : undefined;
  const behindCount = summaries.filter(({ retentionBehind }) => retentionBehind !== undefined).length;
  const rest = isComplete ? '' : '; kvorum kit overview can check others';
  return `logs with a retention: ${summaries.length}, of which behind: ${behindCount}${rest}`;
}

function findProblem(
  { prefix, retentionOverdueMs = 0, retentionBehind }: KitSummary,
  connection: readonly string[],
): Problem[] {
  if (retentionBehind === undefined) return [];
  const { reason, advice } = explainRetentionBehind(prefix, retentionBehind, connection);
  const message = `the log ${prefix} still has events that expired ${formatDuration(retentionOverdueMs)} ago: ${reason}`;
  return [{ ...warningProblem(message, advice), ...(retentionBehind.cause === 'unused' && { advisory: true }) }];
}
