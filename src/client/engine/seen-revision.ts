// Keeps a client's weaker reads from going back in time.

import type { Revision } from '../../kv/commands.js';
import type { EngineRequest, EngineResult } from './requests.js';

/**
 * The newest revision that this client has seen in any response or watch. Weaker reads never return an older
 * one, on any node and under any leader ("read your writes" and "monotonic reads"; D. Terry et al., 1994). If
 * a node has not reached it, the client retries on another.
 */
export class SeenRevisionTracker {
  private highestRevision: Revision = 0;

  get revision(): Revision {
    return this.highestRevision;
  }

  onResponse(response: EngineResult): void {
    if ('revision' in response) this.observe(response.revision);
  }

  observe(revision: Revision): void {
    if (revision > this.highestRevision) this.highestRevision = revision;
  }

  /**
   * Adds `minRevision` to a weaker read. One at a fixed revision waits only for that revision, and only if it is known
   * to exist. Even the leader may not yet have applied a revision that a follower has returned.
   */
  withMinRevision(request: EngineRequest): EngineRequest {
    if (!('minRevision' in request) || request.consistency.kind === 'linearizable') return request;
    const minRevision = request.revision > 0 ? request.revision : this.highestRevision;
    if (minRevision > this.highestRevision || request.minRevision >= minRevision) return request;
    return { ...request, minRevision };
  }
}
