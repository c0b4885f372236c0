// What a run records for the search and for its story.

import type { KvorumError } from '../../../base/errors.js';
import type { EngineRequest, EngineResult } from '../../../client/engine/requests.js';
import type { CallSite } from '../requests/call-sites.js';
import type { RequestSteps, Step } from '../requests/steps.js';
import type { ExploreFault } from '../types.js';

export interface RecordedRequest extends RequestSteps {
  readonly request: EngineRequest;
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
  /** The fault that has hit it. */
  fault?: ExploreFault;
  result?: EngineResult | KvorumError;
}

export type RunEventBody =
  | { readonly type: 'result'; readonly recorded: RecordedRequest }
  | { readonly type: 'fault'; readonly recorded: RecordedRequest; readonly fault: ExploreFault }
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
