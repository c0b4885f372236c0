// Says which faults are worth trying at a request.

import type { FaultForm } from '../plan.js';
import type { FaultKind } from '../types.js';
import type { Target } from './targets.js';

export interface FormContext {
  /** Counts the chosen occurrences of the kind, from 0. The first also gets the forms that rarely depend on the occurrence. */
  readonly occurrence: number;
  /** Whether any instance reads with a consistency that allows old data. */
  readonly hasWeakReads: boolean;
}

const longOutages = ['freeze', 'cutOff', 'noResponse'] as const;
const tickWideKinds: readonly FaultKind[] = ['crashBefore', 'freeze', 'cutOff', 'compaction', 'deploy', 'failover'];

export function listForms(target: Target, context: FormContext): FaultForm[] {
  if (target.recorded.role === 'webhook') {
    return (['webhookRepeat', 'webhookDelay'] as const).flatMap((kind) => [{ kind }, { kind, variant: 'long' }]);
  }
  const isFirst = context.occurrence === 0;
  return [...listOutageForms(target, isFirst, context.hasWeakReads), ...listOrdinaryForms(target, isFirst)];
}

/**
 * To the user's code, the long outages of a bookkeeping write are much alike: the instance loses its lease. Only the first
 * occurrence of a write that the user awaits gets them all. Other writes get one in turn.
 */
export function isDistinct(
  { kind, variant }: FaultForm,
  { recorded, hasOwnKey, kind: requestKind }: Target,
  { occurrence }: FormContext,
): boolean {
  if (hasOwnKey || recorded.role !== 'write') return true;
  if (occurrence === 0 && recorded.callSite !== undefined && !requestKind.isRecovery) return true;
  if (kind.startsWith('crash') || variant === 'brief') return true;
  if (requestKind.isRecovery) return kind === 'freeze' && variant === undefined;
  return (
    variant === undefined &&
    (kind === 'slow' || kind === 'deploy' || kind === longOutages[occurrence % longOutages.length])
  );
}

/**
 * Names what the fault does, if that is the same at every request that an instance sends in one tick. It stops the
 * instance or its network before any of them has left.
 */
export function describeTickEffect({ kind, variant }: FaultForm, { recorded }: Target): string | undefined {
  if (variant !== undefined || !tickWideKinds.includes(kind)) return undefined;
  return `${kind} ${recorded.hostName} ${recorded.sentAtMs}`;
}

/** The faults that stop a process or a network. */
function listOutageForms(target: Target, isFirst: boolean, hasWeakReads: boolean): FaultForm[] {
  const { role, service } = target.recorded;
  if (role === 'call') return [];
  if (role === 'read') {
    return [
      { kind: 'freeze', variant: 'after' },
      { kind: 'cutOff', variant: 'brief' },
    ];
  }
  if (role === 'renewal') return [{ kind: 'crashBefore' }, { kind: 'freeze' }, { kind: 'cutOff' }];
  const senderForms = service === undefined ? [] : listSenderForms(target, isFirst);
  return [...senderForms, ...listBystanderForms(target, isFirst, hasWeakReads)];
}

/** The faults of an ordinary day. SIGTERM ends an instance without a listener just as a crash does, so it is left out. */
function listOrdinaryForms({ recorded, hasOwnKey }: Target, isFirst: boolean): FaultForm[] {
  const { role, service, handlesSigterm } = recorded;
  const forms: FaultForm[] = [];
  if (service === undefined) return forms;
  if (role === 'call') {
    forms.push({ kind: 'partnerError' }, { kind: 'partnerError', variant: 'long' }, { kind: 'partnerNoResponse' });
    forms.push({ kind: 'crashAfter' }, { kind: 'partnerDelay' }, { kind: 'partnerDelay', variant: 'long' });
  } else if (role !== 'renewal' && (hasOwnKey || isFirst || recorded.callSite !== undefined)) {
    forms.push({ kind: 'slow' });
  }
  if (!handlesSigterm) return forms;
  if (isFirst || (hasOwnKey && role !== 'read')) forms.push({ kind: 'deploy' });
  if (isFirst && role === 'write') forms.push({ kind: 'deploy', variant: 'after' });
  if (isFirst && role === 'write' && hasOwnKey) forms.push({ kind: 'deploy', variant: 'otherInstance' });
  return forms;
}

function listSenderForms({ recorded, hasOwnKey, isOwnKeyWatchedBySender }: Target, isFirst: boolean): FaultForm[] {
  const forms: FaultForm[] = [
    { kind: 'crashAfter' },
    { kind: 'crashBefore' },
    ...longOutages.map((kind) => ({ kind })),
  ];
  // The kit retries its own writes, so the user's code sees the result only of those that it has asked for.
  const isAwaitedByUser = hasOwnKey || recorded.callSite !== undefined;
  if (isAwaitedByUser) forms.push({ kind: 'noResponse', variant: 'brief' });
  if (isAwaitedByUser && isFirst) forms.push({ kind: 'cutOff', variant: 'brief' });
  if (isFirst) forms.push({ kind: 'freeze', variant: 'after' });
  if (isFirst || hasOwnKey) forms.push({ kind: 'compaction' });
  if (isOwnKeyWatchedBySender) forms.push({ kind: 'compaction', variant: 'ownWatch' });
  return forms;
}

function listBystanderForms(target: Target, isFirst: boolean, hasWeakReads: boolean): FaultForm[] {
  const { recorded, hasOwnKey, isOwnKeyWatchedBySender, isOwnKeyWatchedByOthers } = target;
  const forms: FaultForm[] = [];
  const isWatchedByOthers = recorded.keysWatchedByOthers.length > 0;
  if (isOwnKeyWatchedByOthers || (isWatchedByOthers && isFirst)) forms.push({ kind: 'cutOff', variant: 'watchers' });
  if (isOwnKeyWatchedByOthers) forms.push({ kind: 'compaction', variant: 'watchers' });
  const mayBeReadLate = (hasOwnKey && hasWeakReads) || isOwnKeyWatchedByOthers || isOwnKeyWatchedBySender;
  if (mayBeReadLate || isFirst) forms.push({ kind: 'lag' });
  if (mayBeReadLate) forms.push({ kind: 'lag', variant: 'otherFollower' });
  if (isFirst) forms.push({ kind: 'failover' });
  return forms;
}
