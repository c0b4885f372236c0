// Chooses the second faults that are too promising to leave to the sample. Each names its situation, which is tried once.

import type { FaultForm } from '../plan.js';
import { isAction } from '../requests/steps.js';
import type { RequestKind, Target } from './targets.js';
import type { Aftermath } from './trials.js';

export interface SecondFault {
  readonly target: Target;
  readonly form: FaultForm;
  readonly situation: string;
}

/** `aftermath` is that of a single fault, and `targets` are all those of its run. */
export function listDirectedPairs(aftermath: Aftermath, targets: readonly Target[]): SecondFault[] {
  const { trial, later } = aftermath;
  const hit = targets.find(({ recorded }) => recorded === aftermath.hit);
  const fault = aftermath.hit.fault;
  if (hit === undefined || fault === undefined) return [];
  const { kind } = trial;
  const pairs: SecondFault[] = [];
  const add = (target: Target | undefined, second: FaultForm['kind'], situation: string): void => {
    if (target !== undefined) pairs.push({ target, form: { kind: second }, situation });
  };

  // The retry of a failed call to a partner fails too.
  const retries = later.filter((target) => target.kind === kind);
  if (fault.kind === 'partnerError' && fault.variant === undefined)
    add(retries[0], 'partnerError', `${kind.id} fails again`);
  if (!hit.hasOwnKey || hit.recorded.role !== 'write') return pairs;
  const isByHitInstance = ({ recorded }: Target): boolean => recorded.hostName === hit.recorded.hostName;

  // The instance that takes over the work has the same fault, so no instance is left that has never had one.
  const takeover = retries.find((target) => !isByHitInstance(target));
  const isRepeatable = fault.variant === undefined && (fault.kind === 'crashAfter' || fault.kind === 'freeze');
  if (isRepeatable) add(takeover, fault.kind, `${kind.id} again ${fault.kind}`);
  if (fault.kind !== 'freeze') return pairs;

  // The same at the start of a takeover, when the work is still undone.
  const isEarly = hit.recorded.attempt === undefined && hit.recorded.nth === 1 && fault.variant === undefined;
  for (const target of findSuccessions(hit, later, targets))
    add(target, 'freeze', `${target.kind.id} succeeds ${isEarly}`);

  // An instance that wakes up may act on old data, notice its lost lock, and repair the damage. It dies before that.
  const afterWaking = later.find((target) => isByHitInstance(target) && target.recorded.role === 'write');
  add(afterWaking, 'crashBefore', `${kind.id} awake ${fault.variant}`);
  return pairs;
}

/** Says for each write how its attempt, or the background of its instance, has reached it: after which kind of request, or after a resync. */
export function describeApproaches(targets: readonly Target[]): Map<Target, string> {
  const previousByWork = new Map<string, RequestKind>();
  const approaches = new Map<Target, string>();
  for (const target of targets) {
    const { role, hostName, service, attempt, followsResync } = target.recorded;
    const work = `${hostName} ${attempt?.call.number} ${attempt?.index}`;
    if (!target.hasOwnKey || service === undefined) continue;
    const previous = followsResync ? 'a resync' : previousByWork.get(work)?.id;
    if (isAction(role)) approaches.set(target, `${target.kind.id} after ${previous}`);
    previousByWork.set(work, target.kind);
  }
  return approaches;
}

/** The background work after the fault in which another instance does what only the hit one had done before. */
function findSuccessions(hit: Target, later: readonly Target[], targets: readonly Target[]): Target[] {
  const { hostName } = hit.recorded;
  const earlier = targets.slice(0, targets.indexOf(hit) + 1);
  const kinds = new Set(earlier.map(({ kind }) => kind));
  for (const { kind, recorded } of earlier) if (recorded.hostName !== hostName) kinds.delete(kind);
  return later.filter(
    ({ kind, hasOwnKey, recorded }) =>
      hasOwnKey &&
      recorded.attempt === undefined &&
      recorded.role !== 'call' &&
      recorded.hostName !== hostName &&
      kinds.has(kind),
  );
}
