// Reads the overview of task queues and event logs for the CLI, the console and Prometheus. Its work is bounded, because
// it runs on nodes at every scrape: counts come from the nodes' cache, and all queues of a call share one scan budget.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../../client/index.js';
import { checkPrefix } from '../common/arguments.js';
import { ClusterClock } from '../common/cluster-clock.js';
import { LogKeys } from '../log/layout.js';
import { summarizeLog } from './log-summary.js';
import { summarizeQueue } from './queue-summary.js';
import { findMeasurableSettings } from './retention-lag.js';
import type { KitOverview, KitSummary, UnreadablePrefix } from './types.js';

export const overviewPrefixesMax = 50;
/** The most queues of one call, including those of the logs' `on` followers. */
const queuesMax = 200;
/** The keys of one index that all queues of a call may scan together. */
const scanBudgetKeys = 20_000;
const scannedKeysMax = 10_000;
const concurrentPrefixesMax = 8;

/** The errors that concern one prefix. Any other, such as an outage, fails the whole call. */
const prefixErrorCodes: readonly string[] = ['DENIED', 'INVALID_VALUE'];

/** Summarizes each prefix, and the task queues of each log's `on` followers. A prefix without keys is an empty queue. */
export async function readOverview(kv: Kvorum, prefixes: readonly string[]): Promise<KitOverview> {
  const given = [...new Set(prefixes.map(checkPrefix))];
  if (given.length > overviewPrefixesMax) {
    const message = `the overview was given ${given.length} prefixes, but the limit is ${overviewPrefixesMax}; use several requests`;
    throw new KvorumError('TOO_LARGE', message);
  }
  const clock = ClusterClock.forClient(kv);
  await clock.sync();
  const summaries: KitSummary[] = [];
  const unreadable: UnreadablePrefix[] = [];
  const forEachPrefix = async (all: readonly string[], read: (prefix: string) => Promise<void>): Promise<void> => {
    const readOrReport = (prefix: string): Promise<void> =>
      read(prefix).catch((error: unknown) => {
        if (!KvorumError.is(error) || !prefixErrorCodes.includes(error.code)) throw error;
        unreadable.push({ prefix, code: error.code, message: error.message });
      });
    for (let at = 0; at < all.length; at += concurrentPrefixesMax)
      await Promise.all(all.slice(at, at + concurrentPrefixesMax).map(readOrReport));
  };

  const [givenQueues, followerQueues]: [string[], string[]] = [[], []];
  await forEachPrefix(given, async (prefix) => {
    const keys = new LogKeys(prefix);
    const settings = await kv.get(keys.settingsKey);
    if (settings === undefined) return void givenQueues.push(prefix);
    const about = await findMeasurableSettings(kv, keys, settings);
    const { summary, queuePrefixes } = await summarizeLog(kv, prefix, about, clock.wallMs());
    summaries.push(summary);
    followerQueues.push(...queuePrefixes);
  });
  const queues = [...new Set([...givenQueues, ...followerQueues.sort()])];
  for (const prefix of queues.splice(queuesMax)) {
    const message = `one overview covers at most ${queuesMax} queues; use several requests`;
    unreadable.push({ prefix, code: 'TOO_LARGE', message });
  }
  const scannedMax = Math.min(scannedKeysMax, Math.floor(scanBudgetKeys / queues.length));
  await forEachPrefix(queues, async (prefix) => {
    summaries.push(await summarizeQueue(kv, prefix, clock.wallMs(), scannedMax));
  });
  return { summaries: summaries.sort(byPrefix), unreadable: unreadable.sort(byPrefix) };
}

function byPrefix(a: { readonly prefix: string }, b: { readonly prefix: string }): number {
  return a.prefix < b.prefix ? -1 : 1;
}
