// What a run records for the search and for its story.

import type { KvorumError } from '../../../base/errors.js';
import type { EngineRequest, EngineResult } from '../../../client/engine/requests.js';
import type { CallSite } from '../requests/call-sites.js';
import { hasSucceeded, type RequestSteps, type Step } from '../requests/steps.js';
import type { ExploreFault } from '../types.js';

export interface RecordedRequest extends RequestSteps {
  /** `undefined` for a call to a partner. */
  readonly request: EngineRequest | undefined;
  readonly hostName: string;
  /** `undefined` for the scenario's own client. */
  readonly service: string | undefined;
  readonly address: string;
  /** Counts the requests with this address, from 1. */
  readonly nth: number;
  readonly callSite: CallSite | undefined;
  readonly firedFaultCount: number;
  /** Whether the sender, and whether another instance, was watching a key that it writes. */
  readonly isWatchedBySender: boolean;
  readonly isWatchedByOthers: boolean;
  /** Whether the sender's latest batch of a watch was a resync that replaced something. */
  readonly followsResync: boolean;
  /** Whether the sender was listening for SIGTERM. */
  readonly handlesSigterm: boolean;
  /** The fault that has hit it. */
  fault?: ExploreFault;
  result?: EngineResult | KvorumError;
  /** A description of the partner's result or error. */
  partnerResult?: string;
}

/** Whether a write was applied as it was sent, or a partner has executed a call. */
export function hasTakenEffect({ role, request, result, partnerResult }: RecordedRequest): boolean {
  if (request === undefined) return partnerResult !== undefined;
  return role === 'write' && result !== undefined && hasSucceeded(request, result);
}

export type RunEventBody =
  | { readonly type: 'result'; readonly recorded: RecordedRequest }
  /** A fault that hits the start of an instance has no request. */
  | { readonly type: 'fault'; readonly recorded: RecordedRequest | undefined; readonly fault: ExploreFault }
  | { readonly type: 'watch'; readonly steps: readonly Step[]; readonly isResync: boolean }
  /** `note` is the user's text, `turn` a change in an instance's or a fault's state, and `detail` anything else. */
  | { readonly type: 'note' | 'turn' | 'detail'; readonly text: string; readonly callSite?: CallSite | undefined };

export type RunEvent = RunEventBody & { readonly atMs: number; readonly hostName: string };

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

  add(hostName: string, body: RunEventBody): void {
    if (this.events.length < eventsMax || body.type === 'fault') {
      this.events.push({ atMs: this.nowMs(), hostName, ...body });
    }
  }
}
