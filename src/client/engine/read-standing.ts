// Whether a node can be asked for what is newest, or as new as the client knows. One that is being supplied,
// or that hears no leader, refuses such reads only after a while: for some time after that others are asked
// first. What may be older it can answer all the same.

import type { Revision } from '../../kv/commands.js';
import type { EngineContext } from './context.js';
import type { PendingRequest } from './pending-request.js';
import type { EngineRequest, EngineResult } from './requests.js';

export class ReadStanding {
  /** How many of the reads for the nearest node this one got lately. */
  share = 0;
  private readonly context: EngineContext;
  private isBehindUntilMs = -Infinity;

  constructor(context: EngineContext) {
    this.context = context;
  }

  /** The node has another process, or is connected anew. */
  reset(): void {
    this.isBehindUntilMs = -Infinity;
  }

  /** The node has answered the request, or refused it as one that it cannot do now. */
  heard(request: PendingRequest, isRefused: boolean): void {
    const { env, limits } = this.context;
    if (isRefused && request.readsRecent) this.isBehindUntilMs = env.clock.nowMs() + limits.readDenialMs;
    // That it had what one client knew says nothing of what others need.
    else if (request.readsNewest) this.isBehindUntilMs = -Infinity;
  }

  mayAnswer(request: PendingRequest, nowMs: number): boolean {
    return !request.readsRecent || this.isBehindUntilMs <= nowMs;
  }
}

/**
 * The newest revision that this client was told of, by any answer or watch: its weaker reads show no less,
 * whoever answers them and whoever leads ("read your writes" and "monotonic reads"; D. Terry et al., 1994). A
 * node that has not come so far makes the client ask another one.
 */
export class SeenRevision {
  private newest: Revision = 0;

  get revision(): Revision {
    return this.newest;
  }

  heard(answer: EngineResult): void {
    if ('revision' in answer) this.saw(answer.revision);
  }

  saw(revision: Revision): void {
    if (revision > this.newest) this.newest = revision;
  }

  /**
   * The request as it is sent. What is read as of a revision is the same for ever, and a linearizable read
   * shows no less by itself.
   */
  bounding(request: EngineRequest): EngineRequest {
    if (!('minRevision' in request) || request.consistency.kind === 'linearizable') return request;
    if (request.revision > 0 || request.minRevision >= this.newest) return request;
    return { ...request, minRevision: this.newest };
  }
}
