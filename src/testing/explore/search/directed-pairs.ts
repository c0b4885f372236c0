// Chooses the second faults that are too promising to leave to the sample. Each rule applies once to a kind of request.

import type { FaultForm } from '../plan.js';
import { isAction } from '../requests/steps.js';
import type { RunOutcome } from '../run/run.js';
import type { RequestKind, Target } from './targets.js';

export interface SecondFault {
  readonly target: Target;
  readonly form: FaultForm;
}

const situationsMax = 5_000;

export class DirectedPairs {
  private readonly knownSituations = new Set<string>();

  /** `targets` are those of the run without faults. */
  constructor(targets: readonly Target[]) {
    this.findNewApproaches(targets);
  }

  /** `outcome` is that of a run with one fault, which was aimed at a request of the kind `kind`. */
  list(kind: RequestKind, outcome: RunOutcome, targets: readonly Target[]): SecondFault[] {
    const hit = targets.find(({ recorded }) => recorded.fault !== undefined);
    const [fault] = outcome.firedFaults;
    if (hit === undefined || fault === undefined) return [];
    const pairs = this.findNewApproaches(targets)
      .filter(({ recorded }) => recorded.firedFaultCount === 1)
      .map((target): SecondFault => ({ target, form: { kind: 'crashAfter' } }));
    const later = targets.filter(({ recorded }) => recorded.firedFaultCount === 1);

    // The retry of a failed call to a partner fails too.
    const retry = later.find((target) => target.kind === kind);
    if (retry !== undefined && fault.kind === 'partnerError' && this.isNew(`${kind.id} fails again`)) {
      pairs.push({ target: retry, form: { kind: 'partnerError' } });
    }
    if (!hit.hasOwnKey || hit.recorded.role !== 'write') return pairs;
    const isByHitInstance = ({ recorded }: Target): boolean => recorded.hostName === hit.recorded.hostName;

    // The instance that takes over the work has the same fault, so no instance is left that has never had one.
    const takeover = later.find((target) => target.kind === kind && !isByHitInstance(target));
    const isRepeatable = fault.variant === undefined && (fault.kind === 'crashAfter' || fault.kind === 'freeze');
    if (takeover !== undefined && isRepeatable && this.isNew(`${kind.id} again ${fault.kind}`)) {
      pairs.push({ target: takeover, form: { kind: fault.kind } });
    }

    // The same at the start of a takeover, when the work is still undone.
    const successions = fault.kind === 'freeze' ? findSuccessions(hit, targets) : [];
    for (const target of successions) {
      if (this.isNew(`${target.kind.id} succeeds`)) pairs.push({ target, form: { kind: 'freeze' } });
    }

    // An instance that wakes up may act on old data, notice its lost lock, and repair the damage. It dies before that.
    const afterWaking = later.find((target) => isByHitInstance(target) && target.recorded.role === 'write');
    if (afterWaking !== undefined && fault.kind === 'freeze' && this.isNew(`${kind.id} awake ${fault.variant}`)) {
      pairs.push({ target: afterWaking, form: { kind: 'crashBefore' } });
    }
    return pairs;
  }

  /** The writes that an instance has reached in a new way: after another kind of request, or after a resync. */
  private findNewApproaches(targets: readonly Target[]): Target[] {
    const previousByHost = new Map<string, RequestKind>();
    const found: Target[] = [];
    for (const target of targets) {
      const { role, hostName, service, followsResync } = target.recorded;
      if (!target.hasOwnKey || service === undefined) continue;
      const approach = `${target.kind.id} after ${followsResync ? 'a resync' : previousByHost.get(hostName)?.id}`;
      if (isAction(role) && this.isNew(approach)) found.push(target);
      previousByHost.set(hostName, target.kind);
    }
    return found;
  }

  private isNew(situation: string): boolean {
    if (this.knownSituations.has(situation) || this.knownSituations.size === situationsMax) return false;
    this.knownSituations.add(situation);
    return true;
  }
}

/** The requests after the fault in which another instance does what only the hit one had done before. */
function findSuccessions({ recorded: { hostName } }: Target, targets: readonly Target[]): Target[] {
  const earlier = targets.filter(({ recorded }) => recorded.firedFaultCount === 0);
  const kinds = new Set(earlier.map(({ kind }) => kind));
  for (const { kind, recorded } of earlier) if (recorded.hostName !== hostName) kinds.delete(kind);
  return targets.filter(
    ({ kind, hasOwnKey, recorded }) =>
      hasOwnKey && recorded.role !== 'call' && recorded.hostName !== hostName && kinds.has(kind),
  );
}
