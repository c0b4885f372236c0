// Evaluates the user's programs. A command or check must exit with code 0, a service must not exit by itself, and a
// program that never connected to the cluster was not tested. No side effects.

import { assertNever } from '../base/assert.js';
import { formatDuration } from '../base/units.js';
import type { FaultRecord } from './faults/injector.js';
import { outlastedTtlMsMax, type UntestedLease } from './faults/lease-faults.js';
import { formatCount, formatNumber } from './format.js';
import type { LeaderGap } from './leadership.js';
import type { OutputLine, ProgramRecord } from './programs.js';
import type { ChaosEvidence } from './run.js';

export interface ProgramResult {
  readonly result: 'holds' | 'violated' | 'skipped';
  readonly words: string;
}

/** What one program went through, apart from the built-in load. */
export interface ProgramExposure {
  readonly id: string;
  readonly role: ProgramRecord['role'];
  /** The connections that it opened to the addresses in its `KVORUM_ENDPOINTS`. */
  readonly connections: number;
  /** The number of faults of each kind that met it. */
  readonly faults: Readonly<Record<string, number>>;
  /** A description for users. */
  readonly words: string;
  /** The end of its output, if it failed. */
  readonly lastLines: readonly string[];
}

const lastLinesMax = 20;

export function checkProgram({ role, commandLine, processes, lines }: ProgramRecord): ProgramResult {
  const name = `\`${commandLine}\``;
  const [failure, ...more] = processes.filter(({ outcome }) => outcome === 'failed');
  if (failure !== undefined) {
    const rule = role === 'app' ? ', but a service must keep running' : '';
    const repeats = more.length === 0 ? '' : ` (and failed ${formatCount(more.length, 'more time')})`;
    const last = findLastMessage(linesOfFirstFailure({ processes, lines }));
    const output = last === undefined ? '' : `; its last output: ${last.text}`;
    return { result: 'violated', words: `${name} ${failure.description}${rule}${repeats}${output}` };
  }
  const last = processes.at(-1);
  if (last === undefined) return { result: 'skipped', words: `${name} was not run` };
  if (role !== 'app')
    return { result: last.outcome === 'succeeded' ? 'holds' : 'skipped', words: `${name} ${last.description}` };
  return { result: 'holds', words: `${name} never exited by itself, in ${formatCount(processes.length, 'start')}` };
}

function linesOfFirstFailure({ processes, lines }: Pick<ProgramRecord, 'processes' | 'lines'>): OutputLine[] {
  const failure = processes.find(({ outcome }) => outcome === 'failed');
  if (failure === undefined) return [];
  return lines.filter(({ atNs, text }) => atNs >= failure.fromNs && atNs <= failure.toNs && text.trim() !== '');
}

/** After an uncaught error, Node prints the stack and its version. The error's own line says more. */
function findLastMessage(lines: readonly OutputLine[]): OutputLine | undefined {
  const last = lines.at(-1);
  if (!/^Node\.js v\d/.test(last?.text ?? '')) return last;
  return lines.findLast(({ text }) => /^\w*Error\b/.test(text)) ?? last;
}

export function measureExposure(record: ProgramRecord, allFaults: readonly FaultRecord[]): ProgramExposure {
  const { id, role, processes, connectionCount: connections } = record;
  const met = allFaults.filter(
    ({ done, programs = [], fromNs, toNs }) =>
      done === 'done' && programs.includes(id) && processes.some((one) => one.fromNs <= toNs && one.toNs >= fromNs),
  );
  const faults = countFaultsByKind(met);
  const lastLines = linesOfFirstFailure(record).slice(-lastLinesMax);
  const words = describeExposure(record, faults, met);
  return { id, role, connections, faults, words, lastLines: lastLines.map(({ text }) => text) };
}

function countFaultsByKind(faults: readonly FaultRecord[]): ProgramExposure['faults'] {
  const countByKind: Record<string, number> = {};
  for (const { kind } of faults) countByKind[kind] = (countByKind[kind] ?? 0) + 1;
  return countByKind;
}

function formatFaultCounts(countByKind: ProgramExposure['faults']): string {
  return Object.entries(countByKind)
    .sort(([, a], [, b]) => b - a)
    .map(([kind, count]) => `${formatNumber(count)} ${kind}`)
    .join(', ');
}

function describeExposure(
  { role, processes, connectionCount }: ProgramRecord,
  countByKind: ProgramExposure['faults'],
  met: readonly FaultRecord[],
): string {
  if (processes.length === 0) return 'no connections';
  const connections =
    connectionCount === 0 ? 'never connected to KVORUM_ENDPOINTS' : formatCount(connectionCount, 'connection');
  if (role === 'check') return `${connections}; ran after the faults`;
  if (met.length === 0) return `${connections}; met no fault`;
  const outlasting = met.find(({ outlastedLease }) => outlastedLease === true);
  const lease = outlasting === undefined ? '' : `; ${outlasting.words}`;
  return `${connections}; met ${formatCount(met.length, 'fault')} (${formatFaultCounts(countByKind)})${lease}`;
}

export const totalMissAdvice =
  'Nothing of yours was tested. Take the addresses from KVORUM_ENDPOINTS, as connect() does without endpoints.';

/** If the run has a command or services and none of them connected, returns a sentence that says so. */
export function describeTotalMiss(exposures: readonly ProgramExposure[]): string | undefined {
  const subjects = exposures.filter(({ role }) => role !== 'check');
  if (subjects.length === 0 || subjects.some(({ connections }) => connections > 0)) return undefined;
  const ids = subjects.map(({ id }) => id).join(', ');
  return `${ids} never connected to the cluster under test.`;
}

/** The programs that a run with some connections did not test, each with the reason. */
export function listUntestedPrograms(exposures: readonly ProgramExposure[], evidence: ChaosEvidence): string[] {
  return exposures.flatMap(({ id, role, connections, faults }) => {
    // A load generator may call only the services.
    if (role === 'command' && connections === 0) return [];
    // A check with its own addresses has verified another cluster. One that did not run is reported as skipped.
    const hasRun = evidence.programs?.some((record) => record.id === id && record.processes.length > 0) === true;
    if (connections === 0 && (role !== 'check' || hasRun)) return [`${id} (never connected)`];
    if (role === 'check') return [];
    return Object.keys(faults).length === 0 && evidence.plan.faults.length > 0 ? [`${id} (met no fault)`] : [];
  });
}

/** The proxies count connections, not requests, so a program whose every request was refused has still connected. */
export function wereProgramsIdle({ programs = [], programChangeCount }: ChaosEvidence): boolean {
  return (
    programChangeCount === 0 && programs.some(({ role, connectionCount }) => role !== 'check' && connectionCount > 0)
  );
}

export const idleAdvice =
  'Unless your programs only read or take locks, they got no work or their requests failed. Check that the load reaches them and, with --tls, that they use KVORUM_CA, KVORUM_CERT and KVORUM_CERT_KEY.';

/** A process ends some time after the call that failed. */
const exitDelayNsMax = 1e9;

/** If a service exited by itself during an outage, returns a warning that says so. */
export function describeExitsWithoutQuorum(
  { programs = [] }: ChaosEvidence,
  gaps: readonly LeaderGap[],
): string | undefined {
  const isInGap = (atNs: number): boolean =>
    gaps.some(({ fromNs, toNs }) => atNs >= fromNs && atNs <= toNs + exitDelayNsMax);
  const ids = programs
    .filter(({ role, connectionCount }) => role === 'app' && connectionCount > 0)
    .filter(({ processes }) => processes.some(({ outcome, toNs }) => outcome === 'failed' && isInGap(toNs)))
    .map(({ id }) => id);
  if (ids.length === 0) return undefined;
  return `${ids.join(', ')} exited while the cluster had no quorum. Calls time out during an outage, even with lazy: true, so retry them, including those at startup such as kv.live().`;
}

/** One sentence with the programs' changes and the faults of the run. */
export function describeExercise({ faults, programChangeCount }: ChaosEvidence): string {
  const done = faults.filter((fault) => fault.done === 'done');
  const kinds = done.length === 0 ? '' : ` (${formatFaultCounts(countFaultsByKind(done))})`;
  const lease = done.some(({ outlastedLease }) => outlastedLease === true) ? ', including the expiry of a lease' : '';
  const work = programChangeCount === undefined ? 'ran' : `made ${formatCount(programChangeCount, 'change')}`;
  return `Your programs ${work} during ${formatCount(done.length, 'fault')}${kinds}${lease}.`;
}

/** Explains why no fault outlasted a lease, and what to do about it. */
export function describeUntestedLease({ reason, description, secondsNeeded }: UntestedLease): string {
  const start = `No pause outlasted ${description}`;
  switch (reason) {
    case 'notPlanned':
      return `${start}, because --faults does not include app-pause.`;
    case 'aboveCap':
      return `${start}, because pauses follow a TTL only up to ${formatDuration(outlastedTtlMsMax)}. Use a shorter TTL in the test.`;
    case 'tooShort':
      return `${start}, because the run was too short. --seconds ${secondsNeeded} is enough.`;
    case 'endedEarly':
      return `${start}, because the faults ended early. --seconds ${secondsNeeded} is enough, if the command runs for that long.`;
    case 'noHolder':
      return `${start}, because no service was caught holding it. Only an --app is paused, and it must hold the lease for some milliseconds.`;
    case 'otherServices':
      return `${start}, because the run was too short to pause every service in turn. --seconds ${secondsNeeded} is enough.`;
    default:
      return assertNever(reason);
  }
}
