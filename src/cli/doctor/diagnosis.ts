// Runs every check of `kvorum doctor` on the data collected from the cluster (an `ClusterObservation`), and formats
// the outcome. The `Diagnosis` is also the JSON output.

import { escapeControls } from '../../base/escapes.js';
import { colorize, type Color } from '../terminal/output.js';
import { checkBacklogs } from './backlog-check.js';
import { checkElections, checkFailureTolerance, checkMembers, checkVersions, checkWarnings } from './cluster-checks.js';
import { checkCertificates, checkClocks } from './network-checks.js';
import { checkRoundTrips } from './round-trip-check.js';
import type { ClusterObservation } from './observation.js';
import { checkBackups, checkDiskSpace, checkFileLimits, checkFsync, checkQuota } from './resource-checks.js';
import type { CheckResult, Problem } from './results.js';

interface Observation extends ClusterObservation {
  /** This check reads keys, so it runs while the client is connected. Absent if no node is reachable. */
  readonly logRetention?: CheckResult | undefined;
}

const checkByName: Readonly<Record<string, (observation: Observation) => CheckResult>> = {
  members: checkMembers,
  'failure-tolerance': checkFailureTolerance,
  elections: checkElections,
  fsync: checkFsync,
  'disk-space': checkDiskSpace,
  'file-limits': checkFileLimits,
  clocks: checkClocks,
  'round-trips': checkRoundTrips,
  versions: checkVersions,
  certificates: checkCertificates,
  quota: checkQuota,
  backups: checkBackups,
  backlogs: checkBacklogs,
  'log-retention': ({ logRetention }) => logRetention ?? { summary: undefined, problems: [] },
  'node-warnings': checkWarnings,
};

type Status = 'ok' | Problem['severity'];

export interface Diagnosis {
  readonly status: Status;
  readonly clusterId: string | null;
  readonly checks: readonly {
    readonly name: string;
    readonly status: Status | 'skipped';
    readonly summary: string;
  }[];
  /** Critical findings come first. */
  readonly findings: readonly (Omit<Problem, 'node'> & {
    readonly check: string;
    readonly node: string | null;
  })[];
}

export function diagnose(observation: Observation): Diagnosis {
  const results = Object.entries(checkByName).map(([name, check]) => ({ name, ...check(observation) }));
  const findings = results
    .flatMap(({ name, problems }) =>
      problems.map(({ severity, node = null, message, advice, advisory }) => ({
        check: name,
        severity,
        node,
        message,
        advice,
        ...(advisory && { advisory }),
      })),
    )
    .sort((one, other) => Number(other.severity === 'critical') - Number(one.severity === 'critical'));
  return {
    status: worstSeverity(findings.filter(({ advisory }) => advisory !== true)),
    clusterId: observation.status.clusterId ?? null,
    checks: results.map(({ name, summary, problems }) => ({
      name,
      status: summary === undefined && problems.length === 0 ? 'skipped' : worstSeverity(problems),
      summary: summary ?? 'no node reported this',
    })),
    findings,
  };
}

function worstSeverity(problems: readonly Pick<Problem, 'severity'>[]): Status {
  if (problems.length === 0) return 'ok';
  return problems.some(({ severity }) => severity === 'critical') ? 'critical' : 'warning';
}

const colorByStatus: Readonly<Record<Status | 'skipped', Color>> = {
  ok: 'green',
  skipped: 'dim',
  warning: 'yellow',
  critical: 'red',
};

export function diagnosisLines({ checks: results, findings }: Diagnosis): string[] {
  const nameWidth = Math.max(...results.map(({ name }) => name.length));
  return [
    ...results.map(
      ({ name, status, summary }) =>
        `${colorize(colorByStatus[status], status.padEnd(8))}  ${name.padEnd(nameWidth)}  ${escapeControls(summary)}`,
    ),
    ...findings.flatMap(({ check, severity, node, message, advice }) => [
      '',
      `${colorize(colorByStatus[severity], severity)}: ${escapeControls(`${check}${node === null ? '' : `, node ${node}`}: ${message}`)}`,
      `  ${escapeControls(advice)}`,
    ]),
    ...(findings.length === 0 ? ['', 'no problems found'] : []),
  ];
}
