// Says which faults are worth trying at a request.

import type { FaultForm } from '../plan.js';
import type { Target } from './targets.js';

export interface FormContext {
  /** The first occurrence of a kind also gets the forms that rarely depend on the occurrence. */
  readonly isFirst: boolean;
  /** Whether any instance reads with a consistency that allows old data. */
  readonly hasWeakReads: boolean;
}

/** The faults that stop a process or a network. */
export function listOutageForms(target: Target, context: FormContext): FaultForm[] {
  const { role, service } = target.recorded;
  if (role === 'call') return [];
  if (role === 'read') {
    return [
      { kind: 'freeze', variant: 'after' },
      { kind: 'cutOff', variant: 'brief' },
    ];
  }
  if (role === 'renewal') return [{ kind: 'crashBefore' }, { kind: 'freeze' }, { kind: 'cutOff' }];
  return [...(service === undefined ? [] : listSenderForms(target, context)), ...listBystanderForms(target, context)];
}

/** The faults of an ordinary day. SIGTERM ends an instance without a listener just as a crash does, so it is left out. */
export function listOrdinaryForms({ recorded, hasOwnKey }: Target, { isFirst }: FormContext): FaultForm[] {
  const { role, service, handlesSigterm } = recorded;
  const forms: FaultForm[] = [];
  if (service === undefined) return forms;
  if (role === 'call') {
    forms.push({ kind: 'partnerError' }, { kind: 'partnerNoResponse' }, { kind: 'crashAfter' });
    forms.push({ kind: 'partnerDelay' }, { kind: 'partnerDelay', variant: 'long' });
  } else if (role !== 'renewal' && (hasOwnKey || isFirst || recorded.callSite !== undefined)) {
    forms.push({ kind: 'slow' });
  }
  if (!handlesSigterm) return forms;
  if (isFirst || (hasOwnKey && role !== 'read')) forms.push({ kind: 'deploy' });
  if (isFirst && role === 'write') forms.push({ kind: 'deploy', variant: 'after' });
  if (isFirst && role === 'write' && hasOwnKey) forms.push({ kind: 'deploy', variant: 'otherInstance' });
  return forms;
}

function listSenderForms({ recorded, hasOwnKey }: Target, { isFirst }: FormContext): FaultForm[] {
  const forms: FaultForm[] = [
    { kind: 'crashAfter' },
    { kind: 'crashBefore' },
    { kind: 'freeze' },
    { kind: 'noResponse' },
    { kind: 'cutOff' },
  ];
  // The kit retries its own writes, so the user's code sees the result only of those that it has asked for.
  const isAwaitedByUser = hasOwnKey || recorded.callSite !== undefined;
  if (isAwaitedByUser) forms.push({ kind: 'noResponse', variant: 'brief' });
  if (isAwaitedByUser && isFirst) forms.push({ kind: 'cutOff', variant: 'brief' });
  if (isFirst) forms.push({ kind: 'freeze', variant: 'after' });
  if (isFirst || hasOwnKey) forms.push({ kind: 'compaction' });
  if (hasOwnKey && recorded.isWatchedBySender) forms.push({ kind: 'compaction', variant: 'ownWatch' });
  return forms;
}

function listBystanderForms({ recorded, hasOwnKey }: Target, { isFirst, hasWeakReads }: FormContext): FaultForm[] {
  const { isWatchedByOthers, isWatchedBySender } = recorded;
  const forms: FaultForm[] = [];
  if (isWatchedByOthers && (hasOwnKey || isFirst)) forms.push({ kind: 'cutOff', variant: 'watchers' });
  if (isWatchedByOthers && hasOwnKey) forms.push({ kind: 'compaction', variant: 'watchers' });
  const mayBeReadLate = hasOwnKey && (hasWeakReads || isWatchedByOthers || isWatchedBySender);
  if (mayBeReadLate || isFirst) forms.push({ kind: 'lag' });
  if (mayBeReadLate) forms.push({ kind: 'lag', variant: 'otherFollower' });
  if (isFirst) forms.push({ kind: 'failover' });
  return forms;
}
