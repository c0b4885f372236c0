// Says which part of the run without faults must stay undisturbed, so that a fault at a request can show its bug.

import { isBriefDelay, type FaultForm } from '../plan.js';
import { isAction } from '../requests/steps.js';
import { placeOf } from '../run/aims.js';
import type { RecordedRequest } from '../run/events.js';
import type { Target } from './targets.js';

export interface Footprint {
  readonly form: FaultForm;
  /** The request's position in the run. */
  readonly position: number;
  /** No other fault may hit the requests up to this position. */
  readonly lastPosition: number;
  /** The call that the request belongs to, or the background of its service. */
  readonly work: string;
  /** The calls in which no other fault may fire. */
  readonly rivalWorks: readonly string[];
  readonly isInCall: boolean;
  readonly hasOwnKey: boolean;
}

/** A call that is delayed holds up the scenario, so only what runs beside it can overtake it. */
const concurrentMs = 50;
const delayMs = 1_000;

export class Footprints {
  private readonly requests: readonly RecordedRequest[];
  private readonly positionByRequest: ReadonlyMap<RecordedRequest, number>;
  private readonly endByCall = new Map<string, number>();
  private readonly hasOwnWatch: boolean;

  constructor(requests: readonly RecordedRequest[], targets: readonly Target[]) {
    this.hasOwnWatch = targets.some((target) => target.isOwnKeyWatchedByOthers || target.isOwnKeyWatchedBySender);
    this.requests = requests;
    this.positionByRequest = new Map(requests.map((recorded, position) => [recorded, position]));
    for (const [position, { attempt }] of requests.entries()) {
      if (attempt !== undefined) this.endByCall.set(attempt.call.id, position);
    }
  }

  find(target: Target, form: FaultForm): Footprint {
    const { recorded } = target;
    const position = dependsOnLeader(target, form) ? -1 : (this.positionByRequest.get(recorded) ?? 0);
    const isInCall = recorded.attempt !== undefined;
    const work = isInCall ? placeOf(recorded) : `the background of ${recorded.service}`;
    return {
      form,
      position,
      lastPosition: this.findLastPosition(target, form, position),
      work,
      rivalWorks: this.findRivalWorks(target, form, position),
      isInCall,
      hasOwnKey: target.hasOwnKey,
    };
  }

  /** A concurrent call that a fault delays would write after the last write of a key, and repair what its crash has left. */
  private findRivalWorks({ recorded, hasOwnKey }: Target, { kind }: FaultForm, position: number): string[] {
    const { attempt, role } = recorded;
    if (kind !== 'crashAfter' || role !== 'write' || !hasOwnKey || attempt === undefined) return [];
    const subjects = listSubjects(recorded);
    const isRival = (other: RecordedRequest): boolean =>
      other.role === 'write' &&
      other.attempt !== undefined &&
      placeOf(other) !== placeOf(recorded) &&
      listSubjects(other).some((subject) => subjects.includes(subject));
    if (this.requests.slice(position).some(isRival)) return [];
    return this.requests.filter((other) => other.sentAtMs >= attempt.call.beganAtMs && isRival(other)).map(placeOf);
  }

  private findLastPosition(target: Target, form: FaultForm, position: number): number {
    const { recorded, hasOwnKey, isOwnKeyWatchedByOthers, isOwnKeyWatchedBySender } = target;
    const { kind, variant } = form;
    const { attempt, role, sentAtMs } = recorded;
    if (isBriefDelay(form)) {
      const untilMs = sentAtMs + (attempt === undefined || role === 'webhook' ? delayMs : concurrentMs);
      return this.requests.findLastIndex((other) => other.sentAtMs <= untilMs);
    }
    // An instance that has lost its lease does harm only once another one has taken over.
    if (role === 'renewal') return kind === 'crashBefore' ? position : Infinity;
    if (!hasOwnKey) return position;
    const isWatched = isOwnKeyWatchedByOthers || isOwnKeyWatchedBySender;
    if (isWatched && (kind === 'compaction' || variant === 'watchers')) return Infinity;
    if (kind === 'compaction') return attempt === undefined && this.hasOwnWatch ? Infinity : position;
    const actsLate = kind === 'freeze' || (variant === 'long' && kind !== 'partnerError');
    if (!actsLate) return position;
    return attempt === undefined || role === 'webhook' ? Infinity : this.findOvertaken(recorded, position);
  }

  /** The end of the request's own call, or that of the last work that changes one of its keys and so repairs a late write. */
  private findOvertaken(recorded: RecordedRequest, position: number): number {
    const subjects = listSubjects(recorded);
    const last = this.requests.findLastIndex(
      (other, at) =>
        at > position &&
        isAction(other.role) &&
        placeOf(other) !== placeOf(recorded) &&
        listSubjects(other).some((subject) => subjects.includes(subject)),
    );
    const ends = [recorded, this.requests[last]].map((some) => this.endByCall.get(some?.attempt?.call.id ?? '') ?? 0);
    return Math.max(position, last, ...ends);
  }
}

/**
 * Whether no fault may precede it, because that could change which instance leads. A compaction must hit the one that
 * watches, and the first freeze of background work shows how a successor takes over.
 */
function dependsOnLeader(target: Target, { kind, variant }: FaultForm): boolean {
  const { role, attempt, nth } = target.recorded;
  if (kind === 'compaction') return target.isOwnKeyWatchedBySender || target.isOwnKeyWatchedByOthers;
  return (
    kind === 'freeze' &&
    variant === undefined &&
    target.hasOwnKey &&
    role === 'write' &&
    attempt === undefined &&
    nth === 1
  );
}

/** The keys of a request, or the partner that it calls. */
function listSubjects({ role, steps }: RecordedRequest): string[] {
  return steps.map(({ verb, key }) => (role === 'call' ? verb.replace(/\..*/, '') : key)).filter((text) => text !== '');
}
