// Checks each node's disk, file limit, quota and backups. The thresholds follow the alert rules that kvorum ships.

import { formatBytes, formatDuration } from '../../base/units.js';
import { estimateDataBytes, requiredDiskBytes } from '../../server/resources/disk-sizing.js';
import { findBackupGapProblems } from './backup-gaps.js';
import type { NodeObservation, ClusterObservation } from './observation.js';
import { checkEachNode, criticalProblem, warningProblem, type CheckResult, type Problem } from './results.js';
import type { MetricSamples } from './samples.js';

const fsyncMetricName = 'kvorum_log_sync_duration_seconds';
const meanSyncMsMax = 50;
const meanSyncMsCritical = 500;
/**
 * A sync that takes longer than this is slow, and at most one sync in a hundred may be. It must be a bucket
 * bound of the sync histogram.
 */
const slowSyncMs = 100;
/** Without test writes (the probe), the measurement needs at least this many syncs to be representative. */
const fsyncSamplesWithoutProbeMin = 5;
const slowDiskAdvice =
  'Check the disk with iostat -x 1 and the CPU with top. Move other I/O off the disk, or move the data directory to an SSD of its own.';
/** The default of `raft.diskHungMs`. */
const hungCallMs = 5_000;
const hungDiskAdvice =
  "Restart no other voter. Check the volume with dmesg. If it does not recover, restart the node's machine or replace the node.";
const cpuStarvationAdvice =
  'Check CPU usage with top, and look for CPU limits, steal time, swapping and expensive requests. If fsync stays slow once the delay is low, check the disk with iostat -x 1.';

interface FsyncStats {
  readonly count: number;
  readonly slowCount: number;
  readonly totalMs: number;
}

/** The syncs between two scrapes, or since the log was opened. */
function fsyncStatsBetween(metrics: MetricSamples, earlier?: MetricSamples): FsyncStats {
  const increase = (suffix: string, label?: string): number =>
    (metrics.value(fsyncMetricName + suffix, label) ?? 0) - (earlier?.value(fsyncMetricName + suffix, label) ?? 0);
  const count = increase('_count');
  // The histogram was reset in between.
  if (count < 0) return fsyncStatsBetween(metrics);
  const slowCount = count - increase('_bucket', String(slowSyncMs / 1_000));
  return { count, slowCount, totalMs: 1_000 * increase('_sum') };
}

/**
 * The measured time of a sync includes the wait for the event loop, whereas the sync itself runs on another thread
 * and does not delay the loop. Blames the CPU if the recent delay accounts for at least half of `syncMs`.
 */
function describeCpuStarvation(metrics: MetricSamples, syncMs: number): string | undefined {
  const delayMs = 1_000 * (metrics.value('nodejs_eventloop_lag_p99_seconds') ?? 0);
  if (delayMs < syncMs / 2) return undefined;
  return `CPU starvation is the likely cause, because the p99 event-loop delay is ${formatDuration(delayMs)}`;
}

export function checkFsync({ nodes, writeProbe }: ClusterObservation): CheckResult {
  return checkEachNode(nodes, ({ metrics, initialMetrics, state }) => {
    if (metrics === undefined) return undefined;
    // The histogram has only the syncs that ended, and a hung disk can also keep the test writes from committing.
    const pendingMs = 1_000 * (metrics.value('kvorum_storage_call_pending_seconds') ?? 0);
    if (pendingMs > hungCallMs) {
      const message = `a storage call has not finished for ${formatDuration(pendingMs)}`;
      return { measurement: 'hung', problems: [criticalProblem(message, hungDiskAdvice)] };
    }
    const recent = fsyncStatsBetween(metrics, initialMetrics);
    // A single test write proves nothing, because it may have ended after the node cached its metrics.
    if (recent.count === 0 && writeProbe.writeCount > 1 && state === 'running') {
      const starvation = describeCpuStarvation(metrics, meanSyncMsCritical);
      // A stalled disk would have a pending call.
      const isDiskIdle = metrics.value('kvorum_storage_call_pending_seconds') === 0;
      const [cause, advice] =
        starvation !== undefined
          ? [starvation, cpuStarvationAdvice]
          : isDiskIdle
            ? ['its disk is idle, so it receives no entries from the leader', 'Check the network to the leader.']
            : [
                'its disk is stalled, or it receives no entries from the leader',
                `${slowDiskAdvice} If the disk is idle, check the network to the leader.`,
              ];
      const message = `completed no fsync while the cluster committed ${writeProbe.writeCount} writes: ${cause}`;
      return { measurement: isDiskIdle ? 'idle' : 'stalled', problems: [criticalProblem(message, advice)] };
    }
    const isRecent = recent.count >= (writeProbe.writeCount > 0 ? 1 : fsyncSamplesWithoutProbeMin);
    const { count, slowCount, totalMs } = isRecent ? recent : fsyncStatsBetween(metrics);
    if (count === 0) return undefined;
    const meanMs = totalMs / count;
    const measurement = `${formatDuration(meanMs)}${isRecent ? '' : ' since its start'}`;
    const hasSlowTail = slowCount > Math.max(1, count / 100);
    if (meanMs <= meanSyncMsMax && !hasSlowTail) return { measurement, problems: [] };
    const syncs = `the mean fsync takes ${measurement}, and ${slowCount} of ${count} took more than ${slowSyncMs} ms`;
    // The event-loop delay is recent, so it cannot explain the fsyncs since the start.
    const starvation = isRecent ? describeCpuStarvation(metrics, Math.max(meanMs, slowSyncMs)) : undefined;
    const problem = meanMs > meanSyncMsCritical ? criticalProblem : warningProblem;
    if (starvation === undefined)
      return { measurement, problems: [problem(`the disk is slow: ${syncs}`, slowDiskAdvice)] };
    return { measurement, problems: [problem(`${syncs}: ${starvation}`, cpuStarvationAdvice)] };
  });
}

export function checkDiskSpace({ nodes }: ClusterObservation): CheckResult {
  return checkEachNode(nodes, (node) => {
    const { diskFreeBytes, dbBytes = 0, logBytes = 0, spaceShortage, quota, metrics } = node;
    if (diskFreeBytes === undefined) return undefined;
    const measurement = `${formatBytes(diskFreeBytes)} free`;
    // A node takes writes again once it has a quarter more space than at the threshold, which such a store cannot give.
    const shrink = dbBytes < diskFreeBytes / 4 ? '' : ' To shrink the store, delete keys and run kvorum compact.';
    const advice = `Free space on the volume or enlarge it.${shrink}`;
    const availableBytes = diskFreeBytes + dbBytes + logBytes;
    const requiredBytes = metrics?.value('kvorum_disk_required_bytes') ?? requiredDiskBytes(estimateDataBytes(dbBytes));
    const isTooSmall = availableBytes < requiredBytes;
    if (spaceShortage !== undefined && !isAtQuota(node)) {
      const message = `${spaceShortage} (${measurement}): the node rejects puts while it leads`;
      const logAdvice = `If the log in kvorum status has reached wal.quotaBytes, raise that quota. Otherwise free space on the volume or enlarge it.`;
      return { measurement, problems: [criticalProblem(message, isTooSmall ? advice : logAdvice)] };
    }
    const available = `the node can use ${formatBytes(availableBytes)} (${measurement})`;
    if (isTooSmall) {
      const message = `the disk is too small for the data: ${available}, but the sizing rule asks for ${formatBytes(requiredBytes)}`;
      return { measurement, problems: [warningProblem(message, advice)] };
    }
    const bytesAtQuota = requiredDiskBytes(quota?.quotaBytes ?? 0);
    if (availableBytes >= bytesAtQuota) return { measurement, problems: [] };
    const message = `the disk may fill before the store quota is reached: ${available}, but data of that size needs ${formatBytes(bytesAtQuota)}`;
    const problem = warningProblem(message, 'Enlarge the volume, or lower store.quotaBytes on every node.');
    return { measurement, problems: [{ ...problem, advisory: true }] };
  });
}

/** Below this limit a node keeps fewer tables open and accepts fewer clients. */
const fileLimitMin = 8_192;
const openFilesShareMax = 0.8;

export function checkFileLimits({ nodes }: ClusterObservation): CheckResult {
  return checkEachNode(nodes, ({ metrics }) => {
    const [open, limit] = [metrics?.value('process_open_fds'), metrics?.value('process_max_fds')];
    if (open === undefined || limit === undefined) return undefined;
    const shortages = metrics?.value('kvorum_descriptor_shortages_total') ?? 0;
    const raised = Math.max(65_536, 2 * limit);
    const advice = `Restart the node with a higher limit: LimitNOFILE=${raised} under systemd, or ulimit -n ${raised}.`;
    const messages = [
      ...(limit < fileLimitMin ? [`the file descriptor limit is ${limit}, less than ${fileLimitMin}`] : []),
      ...(open > openFilesShareMax * limit ? [`${open} of ${limit} file descriptors are in use`] : []),
      ...(shortages > 0 ? [`opening a file had to wait for a free descriptor ${shortages} times`] : []),
    ];
    return { measurement: `${open} of ${limit}`, problems: messages.map((message) => warningProblem(message, advice)) };
  });
}

function isAtQuota({ quota }: NodeObservation): boolean {
  return quota !== undefined && quota.dataBytes >= quota.quotaBytes;
}

export function checkQuota({ nodes }: ClusterObservation): CheckResult {
  return checkEachNode(nodes, (node) => {
    const { reachable, quota } = node;
    if (quota === undefined) return reachable ? { measurement: 'off', problems: [] } : undefined;
    const measurement = `${formatBytes(quota.dataBytes)} of ${formatBytes(quota.quotaBytes)}`;
    const advice =
      'Delete keys, or raise store.quotaBytes on every node. kvorum du shows which prefixes hold the data.';
    if (isAtQuota(node)) {
      const message = `the store is at its quota (${measurement}): the node rejects puts while it leads`;
      return { measurement, problems: [criticalProblem(message, advice)] };
    }
    const isNear = quota.dataBytes >= quota.warningBytes;
    return {
      measurement,
      problems: isNear ? [warningProblem(`the store is near its quota (${measurement})`, advice)] : [],
    };
  });
}

export function checkBackups({ nodes }: ClusterObservation): CheckResult {
  const result = checkScheduledBackups(nodes);
  // One node with a schedule is enough.
  const isScheduled = nodes.some(({ metrics }) => (metrics?.value('kvorum_backup_interval_seconds') ?? 0) > 0);
  if (isScheduled) return { ...result, problems: [...result.problems, ...findBackupGapProblems(nodes)] };
  if (result.summary === undefined) return result;
  const where = nodes.every(({ metrics }) => metrics !== undefined) ? 'any node' : 'the nodes that responded';
  const advice = 'Set backup.directory in the cluster file, unless another job runs kvorum backup save.';
  return { ...result, problems: [{ ...warningProblem(`no backup is scheduled on ${where}`, advice), advisory: true }] };
}

function checkScheduledBackups(nodes: readonly NodeObservation[]): CheckResult {
  return checkEachNode(nodes, ({ metrics }) => {
    if (metrics === undefined) return undefined;
    const intervalMs = 1_000 * (metrics.value('kvorum_backup_interval_seconds') ?? 0);
    if (intervalMs === 0) return { measurement: 'not scheduled', problems: [] };
    const ageMs = 1_000 * (metrics.value('kvorum_backup_age_seconds') ?? 0);
    const hasBackup = metrics.value('kvorum_backup_last_success_timestamp_seconds') !== 0;
    const advice =
      "Check that the backup directory is writable and has free space; the node's log has the cause. Meanwhile, run kvorum backup save.";
    const problems: Problem[] = [];
    if (metrics.value('kvorum_backup_failing') === 1)
      problems.push(warningProblem('the last scheduled backup failed', advice));
    if (ageMs > 2 * intervalMs) {
      const message = `no backup has succeeded for ${formatDuration(ageMs)}, although one is due every ${formatDuration(intervalMs)}`;
      problems.push(criticalProblem(message, advice));
    }
    return { measurement: hasBackup ? `${formatDuration(ageMs)} old` : 'none yet', problems };
  });
}
