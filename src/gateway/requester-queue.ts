// Tells the node who made each request on the link of an engine (engine.ts), since frames do not carry that.

import { KvorumError } from '../base/errors.js';
import type { LinkRequester } from '../server/api/delegated-caller.js';

interface QueuedRequester {
  readonly requestId: number;
  readonly requester: LinkRequester | undefined;
  readonly address: string | undefined;
}

/** The engine's limit on pending requests bounds the queue. */
export class RequesterQueue {
  /** The source address of the request that was taken last. */
  takenAddress: string | undefined;
  private items: QueuedRequester[] = [];
  private headIndex = 0;

  /** The ids must ascend. */
  add(requestId: number, requester: LinkRequester | undefined, address?: string): void {
    this.items.push({ requestId, requester, address });
  }

  /**
   * Also drops all earlier requests, which were never sent. Throws for an unknown request, which
   * must not be served without its token.
   */
  take(requestId: number): LinkRequester | undefined {
    while ((this.items[this.headIndex]?.requestId ?? Infinity) < requestId) this.headIndex++;
    const item = this.items[this.headIndex];
    if (item?.requestId !== requestId) throw new KvorumError('INTERNAL', `request ${requestId} has no requester`);
    if (2 * ++this.headIndex >= this.items.length) {
      this.items = this.items.slice(this.headIndex);
      this.headIndex = 0;
    }
    this.takenAddress = item.address;
    return item.requester;
  }
}
