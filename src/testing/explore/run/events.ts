// What a run records for the search and for its story.

import { KvorumError } from '../../../base/errors.js';
import type { EngineRequest, EngineResult } from '../../../client/engine/requests.js';
import type { CallSite } from '../requests/call-sites.js';
import { hasSkippedAllWrites, hasSucceeded, type RequestSteps, type Step } from '../requests/steps.js';
import type { ExploreFault } from '../types.js';
import type { Attempt } from '../globals/work.js';

export interface RecordedRequest extends RequestSteps {
  /** `undefined` for a call to a partner, and for a webhook. */
  readonly request: EngineRequest | undefined;
  readonly hostName: string;
  /** `undefined` for the scenario's own client. */
  readonly service: string | undefined;
  readonly address: string;
  /** Counts the requests with this address, from 1. */
  readonly nth: number;
  /** `undefined` for background work. */
  readonly attempt: Attempt | undefined;
  /** Counts them within the attempt, or in the background. */
  readonly nthInWork: number;
  /** In simulated time, without skips. */
  readonly sentAtMs: number;
  /** Whether a request to the cluster has a time limit. Those of a waiter for a lock have none. */
  hasTimeout?: boolean;
  endedAtMs?: number;
  readonly callSite: CallSite | undefined;
  readonly firedFaultCount: number;
  /** Those of the keys that it writes that the sender, and that other instances, were watching. */
  readonly keysWatchedBySender: readonly string[];
  readonly keysWatchedByOthers: readonly string[];
  /** Whether the sender's latest batch of a watch was a resync that replaced something. */
  readonly followsResync: boolean;
  /** Whether the sender was listening for SIGTERM. */
  readonly handlesSigterm: boolean;
  /** The fault that has hit it. */
  fault?: ExploreFault;
  result?: EngineResult | KvorumError;
  /** A description of the arguments of a call to a partner, if the run is to tell a story. */
  partnerArguments?: string;
  /** A description of the partner's result or error. */
  partnerResult?: string;
  /** A description of what its caller got instead, because of a fault. */
  partnerFailure?: string;
  /** The call at which the partner went down, if this one has failed for that reason. */
  outageCause?: RecordedRequest;
}

/** Whether a write was applied as it was sent, or a partner has executed a call. */
export function hasTakenEffect({ role, request, result, partnerResult }: RecordedRequest): boolean {
  if (request === undefined) return partnerResult !== undefined;
  return role === 'write' && result !== undefined && hasSucceeded(request, result);
}

/** Unlike `hasTakenEffect`, it is false for a transaction whose nested conditions have failed. */
export function hasChangedState(recorded: RecordedRequest): boolean {
  const { request, result } = recorded;
  const isEmpty =
    request !== undefined &&
    result !== undefined &&
    !(result instanceof KvorumError) &&
    hasSkippedAllWrites(request, result);
  return hasTakenEffect(recorded) && !isEmpty;
}

export type RunEventBody =
  | { readonly type: 'result' | 'partnerFailure'; readonly recorded: RecordedRequest }
  /** A fault that hits the start of an instance has no request. */
  | { readonly type: 'fault'; readonly recorded: RecordedRequest | undefined; readonly fault: ExploreFault }
  | { readonly type: 'watch'; readonly steps: readonly Step[]; readonly isResync: boolean }
  | { readonly type: TextType; readonly text: string; readonly callSite?: CallSite | undefined };

/**
 * `note` is the user's text, and `turn` a change in an instance's or a fault's state. `call`, `retry` and `response` are
 * the course of a call to a service, and `detail` is anything else.
 */
export type TextType = 'note' | 'turn' | 'call' | 'retry' | 'response' | 'detail';

type Attributed = { readonly attempt?: Attempt | undefined };

export type RunEvent = RunEventBody & Attributed & { readonly atMs: number; readonly hostName: string };

const eventsMax = 20_000;

/** Keeps the first requests and events of a run, and beyond the limit only its faults. */
export class RunLog {
  readonly requests: RecordedRequest[] = [];
  readonly events: RunEvent[] = [];
  isTruncated = false;
  private readonly nowMs: () => number;

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  addRequest(recorded: RecordedRequest): void {
    if (this.requests.length < eventsMax) this.requests.push(recorded);
    else this.isTruncated = true;
  }

  add(hostName: string, body: RunEventBody & Attributed): void {
    if (this.events.length < eventsMax || body.type === 'fault') {
      this.events.push({ atMs: this.nowMs(), hostName, ...body });
    }
  }
}
