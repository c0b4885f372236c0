// The closing words of a story: what each fault has really done in that run.

import { KvorumError } from '../../../base/errors.js';
import { countOf } from '../../../base/plural.js';
import { isAction } from '../requests/steps.js';
import { compactedWatchText } from '../run/client.js';
import { hasChangedState, type RecordedRequest, type RunEvent } from '../run/events.js';
import { resumingText } from '../run/faults.js';
import { wakingText } from '../run/instance.js';
import { graceMs } from '../run/lifecycle.js';
import type { RunOutcome } from '../run/run.js';
import type { ExploreFault, FaultKind } from '../types.js';

interface Context {
  readonly fault: ExploreFault;
  readonly recorded: RecordedRequest;
  /** The events after the fault. */
  readonly events: readonly RunEvent[];
  readonly outcome: RunOutcome;
}

/** Returns sentences, and `false` for those that do not apply. */
type Explain = (context: Context) => (string | false)[];

const unequalClocks = 'The times that it read from its clock disagreed with those of the other instances.';

const explainByKind: Readonly<Record<FaultKind, Explain>> = {
  crashBefore: () => ['The instance did all that comes before this request, but the request was never sent.'],
  crashAfter: ({ recorded }) => {
    if (recorded.role === 'call') return ['The partner executed this call, but the code after it never ran.'];
    return hasChangedState(recorded)
      ? ['The cluster executed this request, but the code after it never ran.']
      : ['This request changed nothing, and the code after it never ran.'];
  },
  freeze: explainFreeze,
  noResponse: (context) => [explainLostResponse(context), explainLocks(context)],
  cutOff: explainCutOff,
  compaction: explainCompaction,
  lag: () => [
    'Until it caught up, the watches, live views and weak reads that this follower served lacked newer writes.',
  ],
  failover: ({ recorded: { result } }) => [
    hasGivenUp(result)
      ? `The request failed with ${result.code} before the cluster had elected a new leader.`
      : 'Requests waited until the cluster had elected a new leader.',
  ],
  slow: explainDelay,
  deploy: () => [
    `As in a deployment, it ran its listeners for SIGTERM, took no new calls, and had ${graceMs / 1_000} s to exit.`,
  ],
  partnerError: explainPartnerError,
  partnerNoResponse: () => ['The partner executed the call, but its caller saw a failure.'],
  partnerDelay: (context) => {
    if (context.fault.variant === undefined) return explainDelay(context);
    return context.recorded.partnerResult === undefined
      ? ['The call had not reached the partner when the run ended.']
      : ['The partner executed the call late, even if its caller had given up by then.'];
  },
  webhookDelay: explainLateWebhook,
  webhookRepeat: ({ recorded, events }) => {
    const id = `${recorded.attempt?.call.id}/again`;
    const hasArrived = events.some(({ type, attempt }) => type === 'call' && attempt?.call.id === id);
    return [
      hasArrived
        ? 'The service got this call of the partner twice.'
        : 'The second delivery had not arrived when the run ended.',
    ];
  },
  stickyCaller: () => [],
  clockSkew: () => [unequalClocks],
};

export function explainFaults(outcome: RunOutcome): string[] {
  const { events } = outcome.log;
  const explanations = events.flatMap((event, position) => {
    if (event.type !== 'fault') return [];
    const { fault, recorded } = event;
    if (recorded === undefined) return [unequalClocks];
    const sentences = explainByKind[fault.kind]({ fault, recorded, events: events.slice(position + 1), outcome });
    return [sentences.filter((sentence) => sentence !== false).join(' ')];
  });
  const sticky =
    outcome.plan.stickyCaller === true ? ['After an error, the caller kept retrying at the same instance.'] : [];
  return [...new Set(explanations), ...sticky];
}

function listChanges(events: readonly RunEvent[]): RecordedRequest[] {
  return events.flatMap((event) =>
    event.type === 'result' && hasChangedState(event.recorded) ? [event.recorded] : [],
  );
}

function explainFreeze(context: Context): (string | false)[] {
  const { recorded, events } = context;
  const { hostName, attempt } = recorded;
  const wakes = events.findIndex(
    (event) => event.type === 'turn' && event.text === wakingText && event.hostName === hostName,
  );
  const meanwhile = events.slice(0, wakes < 0 ? undefined : wakes);
  const isRetry = (event: RunEvent): boolean => event.type === 'retry' && event.attempt?.call === attempt?.call;
  const others = meanwhile.some((event) => event.type === 'result' && event.hostName !== hostName)
    ? 'the others went on'
    : 'no other request was executed';
  const wasRetried = meanwhile.some(isRetry);
  return [
    `While ${hostName} was frozen, ${others}${wasRetried ? ', and its caller gave up and retried the call' : ''}.`,
    explainLocks(context),
    explainWaking(context),
    !wasRetried && events.some(isRetry) && 'Its caller also retried the call.',
  ];
}

function explainLocks({ fault, recorded, outcome: { log, durations } }: Context): string | false {
  const isOwnLock = ({ hostName, steps, firedFaultCount }: RecordedRequest): boolean =>
    hostName === recorded.hostName && firedFaultCount <= recorded.firedFaultCount && steps[0]?.verb === 'lock';
  const verb = fault.kind === 'noResponse' || durations.excessiveTtlMs !== undefined ? 'could expire' : 'expired';
  return fault.variant !== 'brief' && log.requests.some(isOwnLock) && `Any lock that it held ${verb}.`;
}

function explainWaking({ fault, recorded, events }: Context): string {
  const isOwn = ({ hostName, attempt }: Pick<RunEvent, 'hostName' | 'attempt'>): boolean =>
    hostName === recorded.hostName && attempt === recorded.attempt;
  const hasWoken = events.some((event) => event.hostName === recorded.hostName);
  if (!hasWoken) return 'It was still frozen when the run ended.';
  if (fault.variant === 'after') {
    const actions = events.flatMap((event) =>
      event.type === 'result' && isOwn(event) && isAction(event.recorded.role) ? [event.recorded] : [],
    );
    if (actions.length === 0) return 'Then it went on with this old result.';
    return actions.some(hasChangedState)
      ? 'Then it acted on this old result.'
      : 'What it then tried to write changed nothing.';
  }
  if (recorded.role === 'renewal' || recorded.result === undefined) return 'Then it went on where it had stopped.';
  if (hasChangedState(recorded)) return 'Then it sent the request, which rested on what it had read before.';
  return isUnknown(recorded)
    ? 'Its own request then ended with an unknown outcome.'
    : 'Its own request then changed nothing.';
}

function isUnknown({ result }: RecordedRequest): boolean {
  return result instanceof KvorumError && result.outcome === 'unknown';
}

/** Whether the client has stopped waiting. Any other error is a response of the cluster. */
function hasGivenUp(result: unknown): result is KvorumError {
  return result instanceof KvorumError && ['TIMEOUT', 'UNAVAILABLE', 'ABORTED', 'CLOSED'].includes(result.code);
}

function explainLostResponse({ recorded }: Context): string {
  if (isUnknown(recorded)) return 'A write that fails with the outcome "unknown" may have been applied.';
  return recorded.result === undefined
    ? 'The write was sent, but its instance never learned the result.'
    : 'The client retried until it got the result, while the instance kept running.';
}

function explainCutOff(context: Context): (string | false)[] {
  const { fault, recorded } = context;
  if (fault.variant === 'watchers') return ['They kept running, and their watches and live views lacked newer writes.'];
  const fate = hasGivenUp(recorded.result) ? 'never reached the cluster, and failed' : 'had to wait';
  return [fault.variant === undefined && 'It kept running.', `The request ${fate}.`, explainLocks(context)];
}

function explainCompaction({ fault, events }: Context): (string | false)[] {
  const hasResync = events.some((event) => event.type === 'watch' && event.isResync);
  const hasFailed = events.some((event) => event.type === 'turn' && event.text === compactedWatchText);
  return [
    fault.variant === undefined && 'The request was never sent.',
    hasResync &&
      'A watch that resumes after a compaction gets a "resync" batch with the current keys, and not the changes.',
    (hasFailed || !hasResync) &&
      'After a compaction, a read of an old revision fails with COMPACTED, as does a watch with resync: false.',
  ];
}

function explainDelay({ recorded, events }: Context): (string | false)[] {
  const resumes = events.findIndex(
    (event) => event.type === 'turn' && event.text === resumingText && event.hostName === recorded.hostName,
  );
  const meanwhile = events.slice(0, resumes < 0 ? undefined : resumes);
  return [
    listChanges(meanwhile).length > 0
      ? 'Other work overtook it while it waited.'
      : 'Nothing was written while it waited.',
    recorded.role !== 'call' && 'The request did not time out, and no lock expired.',
  ];
}

function explainPartnerError({ fault, recorded, outcome }: Context): string[] {
  if (fault.variant === undefined) return ['The call failed, and the partner did nothing.'];
  const failed = outcome.log.requests.filter((other) => other.outageCause === recorded);
  const seconds = Math.round(((failed.at(-1)?.sentAtMs ?? 0) - recorded.sentAtMs) / 1_000);
  return [`While it was down, the partner failed ${countOf(failed.length, 'call')} in ${seconds} s, and did nothing.`];
}

function explainLateWebhook({ recorded, events }: Context): string[] {
  const arrival = events.findIndex(({ type, attempt }) => type === 'call' && attempt?.call === recorded.attempt?.call);
  if (arrival < 0) return ['The call had not arrived when the run ended.'];
  const isOvertaken = events
    .slice(0, arrival)
    .some(({ type, hostName }) => type === 'call' && hostName === recorded.hostName);
  return [
    isOvertaken
      ? 'Other calls of the partner arrived before this one.'
      : 'The service went on without this call until it arrived.',
  ];
}
