// The `kvorum doctor` checks of what nodes need in order to work together: clocks and certificates.

import { formatDuration } from '../../base/units.js';
import { newCaCommand } from '../certificates/defaults.js';
import { smallestSkewMs, midpointMs, type ClockOffset } from './clock-offset.js';
import type { ClusterObservation } from './observation.js';
import { checkEachNode, criticalProblem, dayMs, warningProblem, type CheckResult, type Problem } from './results.js';

const clockSkewMsMax = 1_000;
const localClockOffset: ClockOffset = { minMs: 0, maxMs: 0 };

/** Compares each clock, this machine's included, with the one that is closest to the others. */
export function checkClocks({ nodes }: ClusterObservation): CheckResult {
  const clocks = [localClockOffset, ...nodes.flatMap(({ clockOffset }) => clockOffset ?? [])];
  const spreadMs = (one: ClockOffset): number => clocks.reduce((sum, other) => sum + smallestSkewMs(one, other), 0);
  const reference = clocks.reduce((best, clock) => (spreadMs(clock) < spreadMs(best) ? clock : best));
  const problemsOf = (name: string, clock: ClockOffset): Problem[] => {
    if (smallestSkewMs(clock, reference) <= clockSkewMsMax) return [];
    const offsetMs = midpointMs(clock) - midpointMs(reference);
    const message = `${name} is ${formatDuration(Math.abs(offsetMs))} ${offsetMs > 0 ? 'ahead of' : 'behind'} the others`;
    const advice =
      'Enable NTP on that machine, and check it with timedatectl. Certificates, token expiry and revision-at depend on the wall clock.';
    return [warningProblem(message, advice)];
  };
  const { summary, problems } = checkEachNode(nodes, ({ clockOffset, metrics }) => {
    if (clockOffset === undefined) return undefined;
    const tenths = Math.round(midpointMs(clockOffset) / 100);
    return {
      measurement: `${tenths < 0 ? '-' : '+'}${Math.abs(tenths / 10).toFixed(1)} s`,
      problems: [
        ...problemsOf('its clock', clockOffset),
        ...loggedTimeProblems(1_000 * (metrics?.value('kvorum_logged_time_ahead_seconds') ?? 0)),
      ],
    };
  });
  return {
    summary: summary === undefined ? undefined : `relative to this machine: ${summary}`,
    problems: [...problems, ...problemsOf('the clock of this machine', localClockOffset)],
  };
}

function loggedTimeProblems(aheadMs: number): Problem[] {
  if (aheadMs <= clockSkewMsMax) return [];
  const message = `the time in its log is ${formatDuration(aheadMs)} ahead of its clock`;
  const advice =
    "If its clock is right, a leader's clock was ahead. Writes get the logged time until the real time reaches it, so restore the moments of that period with --revision instead of --time.";
  return [warningProblem(message, advice)];
}

const certificateWarningMs = 14 * dayMs;
const certificateCriticalMs = 3 * dayMs;

export function checkCertificates({ nodes }: ClusterObservation): CheckResult {
  return checkEachNode(nodes, ({ metrics }) => {
    if (metrics === undefined) return undefined;
    const problems = metrics
      .series('kvorum_certificate_left_seconds')
      .flatMap(([label, seconds]) => expiryProblems(label, 1_000 * seconds));
    for (const [user, leftSeconds] of metrics.series('kvorum_client_certificate_left_seconds'))
      problems.push(...clientExpiryProblems(user, 1_000 * leftSeconds));
    if (metrics.value('kvorum_open_to_anyone') === 1) {
      const message = 'it listens on a non-loopback address without client authentication';
      problems.push(warningProblem(message, 'Set up TLS with kvorum cert init, or run kvorum access enable.'));
    }
    const seconds = metrics.value('kvorum_certificate_left_seconds', 'node');
    if (seconds === undefined) return { measurement: 'no TLS', problems };
    return { measurement: seconds < 0 ? 'expired' : `${formatDuration(1_000 * seconds)} left`, problems };
  });
}

function describeExpiry(leftMs: number): string {
  return leftMs < 0 ? `expired ${formatDuration(-leftMs)} ago` : `expires in ${formatDuration(leftMs)}`;
}

/** The problem is never critical, because the client may have renewed its files since it connected. */
function clientExpiryProblems(user: string, leftMs: number): Problem[] {
  if (leftMs >= certificateWarningMs) return [];
  const advice =
    'Run kvorum cert renew where the CA key is, or renew it with your own CA, and copy the new file to every client of that user. The warning ends when they have reconnected.';
  return [warningProblem(`the client certificate of the user ${user} ${describeExpiry(leftMs)}`, advice)];
}

/** `label` is `node`, or the fingerprint of a CA. */
function expiryProblems(label: string, leftMs: number): Problem[] {
  if (leftMs >= certificateWarningMs) return [];
  const when = describeExpiry(leftMs);
  const problem = leftMs < certificateCriticalMs ? criticalProblem : warningProblem;
  if (label === 'node') {
    const advice =
      'Run kvorum cert renew where the CA key is, or renew it with your own CA, and copy the new file to the node. It needs no restart.';
    return [problem(`its certificate ${when}`, advice)];
  }
  const advice =
    leftMs < 0
      ? `If the CA has been replaced, remove it from ca.crt. Otherwise create a new CA with ${newCaCommand} or your own tool, and issue all certificates again.`
      : 'Replace the CA with kvorum cert rotate. If it has been replaced, remove it from ca.crt.';
  return [problem(`the CA certificate ${label} ${when}`, advice)];
}
