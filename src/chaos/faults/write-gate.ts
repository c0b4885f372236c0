// Finds out which program has made a write, without reading its traffic. The proxies hold the programs' requests, and
// let one program send at a time. A barrier ends each turn, so the writes between two barriers are that program's own.

import { abortableSleep, type RunClock } from '../clock.js';
import type { LinkRule, ProxiedLinks } from '../links.js';

export interface WriteGateOptions {
  readonly links: Pick<ProxiedLinks, 'addRule' | 'removeRule' | 'programDialerIds' | 'hasQueuedBytes'>;
  readonly clock: Pick<RunClock, 'nowNs'>;
  /** Resolves with true when every write that the leader has received so far has been observed, or with false in time. */
  readonly barrier: (timeoutMs: number) => Promise<boolean>;
}

/** One program's turn. Its responses stay held until the next turn begins, or the gate is closed. */
export interface Turn {
  readonly dialerId: string;
  /** The writes that were observed from this time on are the program's own. */
  readonly fromNs: number;
}

/** If a request has waited this long for its turn, all programs may send, so that none of them times out. */
const turnWaitMsMax = 250;
const responseWaitMsMax = 50;
const barrierTimeoutMs = 400;
const pollMs = 2;

export class WriteGate {
  private readonly options: WriteGateOptions;
  private readonly rule: LinkRule;
  /** In the order in which their requests were first seen. */
  private readonly waitingSinceNsByDialer = new Map<string, number>();
  private mayAllSend = true;
  private senderId: string | undefined;
  private heldReceiverId: string | undefined;

  constructor(options: WriteGateOptions) {
    this.options = options;
    const dialerIds = options.links.programDialerIds;
    this.rule = {
      namesSharedProxies: true,
      trafficShape: (from, to) => {
        const isHeldRequest = dialerIds.includes(from) && !this.mayAllSend && from !== this.senderId;
        return isHeldRequest || to === this.heldReceiverId ? { mode: 'hold' } : undefined;
      },
    };
  }

  /** Gives the next program its turn. Resolves with `undefined` if no writes can be attributed in this step. */
  async nextTurn(): Promise<Turn | undefined> {
    const { links, clock, barrier } = this.options;
    if (this.mayAllSend) {
      this.apply(false);
      if (!(await barrier(barrierTimeoutMs))) return this.letAllSend();
    }
    this.apply(false);
    const [dialerId, sinceNs = 0] = this.findLongestWaiting() ?? [];
    if (dialerId === undefined) return await abortableSleep(pollMs).then(() => undefined);
    const fromNs = clock.nowNs();
    if (fromNs - sinceNs > turnWaitMsMax * 1e6) return this.letAllSend();
    this.waitingSinceNsByDialer.delete(dialerId);
    this.apply(false, dialerId, dialerId);
    // A request that a follower relays could be overtaken by the barrier, so its response is awaited first.
    do await abortableSleep(pollMs);
    while (!links.hasQueuedBytes(dialerId, 'responses') && clock.nowNs() - fromNs < responseWaitMsMax * 1e6);
    this.apply(false, undefined, dialerId);
    this.findLongestWaiting();
    return (await barrier(barrierTimeoutMs)) ? { dialerId, fromNs } : this.letAllSend();
  }

  /** Lets all traffic pass again. */
  close(): void {
    this.options.links.removeRule(this.rule);
  }

  private findLongestWaiting(): readonly [string, number] | undefined {
    const { links, clock } = this.options;
    for (const id of links.programDialerIds) {
      if (!this.waitingSinceNsByDialer.has(id) && links.hasQueuedBytes(id, 'requests'))
        this.waitingSinceNsByDialer.set(id, clock.nowNs());
    }
    return this.waitingSinceNsByDialer.entries().next().value;
  }

  private async letAllSend(): Promise<undefined> {
    this.waitingSinceNsByDialer.clear();
    this.apply(true);
    await abortableSleep(responseWaitMsMax);
    return undefined;
  }

  private apply(mayAllSend: boolean, senderId?: string, heldReceiverId?: string): void {
    this.mayAllSend = mayAllSend;
    this.senderId = senderId;
    this.heldReceiverId = heldReceiverId;
    this.options.links.addRule(this.rule);
  }
}
