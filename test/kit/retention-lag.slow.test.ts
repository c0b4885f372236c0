// What the overview, the metrics and `doctor` report of a log whose expired events are not deleted.

import { expect, test } from 'vitest';
import { checkLogRetention } from '../../src/cli/doctor/log-retention-check.js';
import type { Kvorum } from '../../src/client/index.js';
import { formatKitMetrics } from '../../src/gateway/http/kit-metrics.js';
import { log } from '../../src/kit/index.js';
import { readOverview, type KitSummary } from '../../src/kit/internal.js';
import { encodeEvent, LogKeys } from '../../src/kit/log/layout.js';
import { trimAll } from '../../src/kit/log/retention.js';
import { explainRetentionBehind } from '../../src/kit/overview/retention-lag.js';
import type { TestCluster } from '../../src/testing/index.js';
import { added, dayMs, fresh, schemas, withNode } from './log-fixture.js';

const keys = new LogKeys('log/');
const hourMs = 3_600_000;
const summaryOf = async (kv: Kvorum): Promise<KitSummary | undefined> =>
  (await readOverview(kv, [keys.prefix])).summaries[0];

/** Leaves a record that expired an hour ago, and no process that trims. */
async function leaveOverdue(cluster: TestCluster, record: string): Promise<void> {
  const kv = cluster.client();
  const events = log(kv, keys.prefix, schemas);
  await events.setRetention(dayMs);
  await kv.batch([{ putStamped: keys.eventsPrefix, value: 'corrupt' }]);
  if (record === 'event') await events.publish(added(1));
  else {
    await events.append('a', [added(1)], fresh);
    // A trim passes the header of a stream that is not finished, and the header then counts no longer.
    await cluster.skip(2 * dayMs);
    await trimAll(kv, keys);
    await events.finish('a', { expected: 1 });
  }
  await kv.close();
  await cluster.skip(dayMs + hourMs);
}

test.for(['event', 'finished stream'])('an expired %s is overdue until it is trimmed', (record) =>
  withNode(async (kv, cluster) => {
    await leaveOverdue(cluster, record);
    const summary = await summaryOf(kv);
    expect(Math.abs((summary?.retentionOverdueMs ?? 0) - hourMs)).toBeLessThan(5_000);
    expect(summary?.retentionBehind).toEqual({ cause: 'unused' });
    expect((await checkLogRetention(kv, 10_000)).problems).toMatchObject([{ advisory: true }]);
    await trimAll(kv, keys);
    await log(kv, keys.prefix, schemas).publish(added(2));
    expect(await summaryOf(kv)).toMatchObject({ retentionOverdueMs: 0 });
    expect(await checkLogRetention(kv, 10_000)).toEqual({
      summary: 'logs with a retention: 1, of which behind: 0',
      problems: [],
    });
  }),
);

test('a small log is only an advisory, unless a follower holds it back', () =>
  withNode(async (kv, cluster) => {
    await leaveOverdue(cluster, 'event');
    const value = encodeEvent({ id: 'new', type: 'Added', timeMs: kv.clock.wallMs() });
    await kv.batch([{ putStamped: keys.eventsPrefix, value }]);
    expect((await checkLogRetention(kv, 10_000)).problems).toMatchObject([{ advisory: true }]);
    await kv.put(keys.cursorKey('mail'), JSON.stringify({ kind: 'follow', position: '', types: [] }));
    await kv.delete((await kv.range({ prefix: keys.eventsPrefix, limit: 1 }).all())[0]?.key ?? '');
    expect((await summaryOf(kv))?.retentionBehind).toEqual({ cause: 'follower', follower: 'mail' });
    const metrics = formatKitMetrics(await readOverview(kv, [keys.prefix]));
    expect(metrics).toMatch(/^kvorum_kit_retention_overdue_seconds\{kind="log",prefix="log\/"\} 360\d/m);
    expect(metrics).toContain('kvorum_kit_retention_behind{kind="log",prefix="log/",cause="follower"} 1\n');
    expect(metrics).toContain('kvorum_kit_retention_behind{kind="log",prefix="log/",cause="slow"} 0\n');
    const [problem] = (await checkLogRetention(kv, 10_000)).problems;
    expect(problem?.message).toContain('expired 1 h ago: the follower mail has not handled them');
    expect(problem?.advisory).toBeUndefined();
  }));

test('a backlog is blamed on a follower whose next event has expired, and otherwise on the trims', () =>
  withNode(async (kv, cluster) => {
    await leaveOverdue(cluster, 'event');
    const store = (count: number, ageMs: number) => {
      const value = encodeEvent({ id: 'e', type: 'Added', timeMs: kv.clock.wallMs() - ageMs });
      return kv.batch(Array.from({ length: count }, () => ({ putStamped: keys.eventsPrefix, value })));
    };
    for (const count of [500, 500]) await store(count, dayMs + hourMs);
    await store(1, 0);
    expect((await summaryOf(kv))?.retentionBehind).toEqual({ cause: 'slow' });
    const position = (await kv.range({ prefix: keys.eventsPrefix, limit: 5 }).all())[4]?.keyText.slice(-20);
    await kv.put(keys.cursorKey('mail'), JSON.stringify({ kind: 'follow', position, types: [] }));
    expect((await summaryOf(kv))?.retentionBehind).toEqual({ cause: 'follower', follower: 'mail' });
  }));

test('the advised command names the cluster, and the prefix as one argument', () => {
  expect(explainRetentionBehind('-a $(b)\n/', { cause: 'unused' }, ['--endpoints', 'db:1']).advice).toBe(
    String.raw`run kvorum log trim --endpoints db:1 '\x2da $(b)\x0a/'`,
  );
});

test('a log without a retention is never overdue', () =>
  withNode(async (kv, cluster) => {
    await log(kv, keys.prefix, schemas).publish(added(1));
    await cluster.skip(2 * dayMs);
    expect(await summaryOf(kv)).not.toHaveProperty('retentionOverdueMs');
    expect((await checkLogRetention(kv, 10_000)).summary).toBe('no log has a retention');
  }));

test('a log with corrupt settings keeps the figures of its followers', () =>
  withNode(async (kv) => {
    await kv.put(keys.settingsKey, 'corrupt');
    const overview = await readOverview(kv, [keys.prefix]);
    expect(overview).toMatchObject({ summaries: [{ kind: 'log', ready: 0 }], unreadable: [] });
    expect(overview.summaries[0]).not.toHaveProperty('retentionOverdueMs');
  }));

test('doctor skips the logs if the cluster does not respond in time', () =>
  withNode(async (kv, cluster) => {
    for (const node of cluster.nodes) cluster.cut(node, 'main');
    const startedMs = cluster.now;
    expect(await checkLogRetention(kv, 1_000)).toEqual({ summary: undefined, problems: [] });
    expect(cluster.now - startedMs).toBeLessThan(1_100);
    cluster.heal();
  }));
