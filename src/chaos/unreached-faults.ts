// Names the kinds of fault that a run with the user's programs had planned and did not inject. No side effects.

import { defaultCallTimeoutMs } from '../client/engine/limits.js';
import type { FaultRecord } from './faults/injector.js';
import type { FaultName, PlannedFault } from './plan.js';
import type { ChaosEvidence } from './run.js';

const descriptionByKind: Partial<Record<FaultName, string>> = {
  kill: 'a kill of the leader',
  split: 'a partition of the cluster',
  certificates: 'a renewal of the certificates',
  'app-restart': 'a restart',
  'app-pause': 'a pause',
};

/** The default plan has one of these in each round, so they count as one kind. */
const minorFaults: readonly FaultName[] = ['pause', 'reset', 'slow'];

function describePacedFault(fault: PlannedFault, isThorough: boolean): string {
  const { kind, scope, appId, durationMs } = fault;
  const service = appId ?? 'a service';
  if (kind === 'app-kill') {
    if (fault.compacts === true) return `a compaction while ${service} is down`;
    return `a kill of ${service}${fault.precedesWrite === true ? ' before a write' : ''}`;
  }
  if (kind === 'app-restart' || kind === 'app-pause') return `${descriptionByKind[kind]} of ${service}`;
  if (kind === 'clients')
    return durationMs > defaultCallTimeoutMs ? 'an outage longer than the default timeout' : 'blocked responses';
  if (kind === 'isolate' || (kind === 'split' && !isThorough))
    return scope === 'follower' ? 'a partition of a follower' : 'a partition of the leader';
  if (!minorFaults.includes(kind)) return descriptionByKind[kind] ?? kind;
  if (!isThorough) return 'paused nodes or disturbed links';
  return kind === 'pause' ? 'paused nodes' : `${kind} connections`;
}

function isSameKind({ kind, programs }: FaultRecord, planned: PlannedFault): boolean {
  return kind === planned.kind && (planned.appId === undefined || programs?.includes(planned.appId) === true);
}

/** Returns a warning, or `undefined` if the run has reached every kind. */
export function describeUnreachedFaults({ plan, faults, programs = [] }: ChaosEvidence): string | undefined {
  if (!programs.some(({ role }) => role !== 'check')) return undefined;
  const { isPaced = false, isThorough = false } = plan;
  const describe = (fault: PlannedFault): string => (isPaced ? describePacedFault(fault, isThorough) : fault.kind);
  const done = faults.filter((record) => record.done === 'done');
  const recordById = new Map(done.map((record) => [record.id, record]));
  const isReached = (fault: PlannedFault): boolean => {
    // A fault that outlasts a lease is not in the plan, but it pauses a service too, and the verdict lists it by its kind.
    if (!isPaced || fault.kind === 'app-pause') return done.some((record) => isSameKind(record, fault));
    const record = recordById.get(fault.id);
    // The end of the run can cut a long outage short.
    const isLongOutage = fault.durationMs > defaultCallTimeoutMs;
    return record !== undefined && (!isLongOutage || record.toNs - record.fromNs > defaultCallTimeoutMs * 1e6);
  };
  const reached = new Set(plan.faults.filter(isReached).map(describe));
  const unreached = [...new Set(plan.faults.map(describe))].filter((description) => !reached.has(description));
  if (unreached.length === 0) return undefined;
  const advice = isPaced && !isThorough ? 'Use --thorough, or raise --seconds.' : 'Raise --seconds.';
  return `The run did not reach these faults: ${unreached.join(', ')}. ${advice}`;
}
