// Client connections that start inside the node's process. They carry the ordinary client protocol, so that the
// gateway can run the client engine against its own node without a socket.

import { linkBacklogBytes, type LinkId, type Timers } from '../../base/env.js';
import type { ErrorBoundary } from '../error-boundary.js';
import type { Principal } from './caller.js';
import type { ClientLinks, ClientConnections } from './client-connections.js';
import type { LinkRequester } from './delegated-caller.js';

/** The client's end of a link. It is called outside the node, in a later tick. */
export interface InProcessClient {
  /**
   * Who made a request, if not the link's principal. Unlike the other methods, it is called inside the node, once
   * for each request that it receives, in the order of the ids. Throwing a `KvorumError` closes the link.
   */
  takeRequester(requestId: number): LinkRequester | undefined;
  /** The source address of the request that `takeRequester` was last called for, for reports of usage. */
  requesterAddress?(): string | undefined;
  onMessage(message: Uint8Array): void;
  /** Not called for a link that the client closed. */
  onClosed(reason: string): void;
}

/** The client's handle on its link. Its methods must not be called from within a call by the node. */
export interface InProcessLink {
  /** Returns false if the link is closed. */
  send(message: Uint8Array): boolean;
  close(): void;
}

interface LinkState {
  readonly client: InProcessClient;
  messages: Uint8Array[];
  bytes: number;
}

export class InProcessLinks implements ClientLinks {
  private readonly links = new Map<LinkId, LinkState>();
  /** Negative, so that a log line cannot confuse them with a socket's. */
  private lastId = 0;
  private readonly timers: Timers;
  private readonly runGuarded: ErrorBoundary;
  private readonly clients: () => Pick<ClientConnections, 'accept' | 'receive' | 'onLinkClosed' | 'onLinkDrained'>;

  /** `timers` must keep running after the node has stopped, to report the closed links. */
  constructor(
    timers: Timers,
    runGuarded: ErrorBoundary,
    clients: () => Pick<ClientConnections, 'accept' | 'receive' | 'onLinkClosed' | 'onLinkDrained'>,
  ) {
    this.timers = timers;
    this.runGuarded = runGuarded;
    this.clients = clients;
  }

  open(principal: Principal, client: InProcessClient): InProcessLink {
    const link = --this.lastId;
    this.links.set(link, { client, messages: [], bytes: 0 });
    this.runGuarded(() => this.clients().accept(link, principal));
    return {
      send: (message) => {
        if (!this.links.has(link)) return false;
        this.runGuarded(() => this.clients().receive(link, message));
        return true;
      },
      close: () => {
        if (this.links.delete(link)) this.runGuarded(() => this.clients().onLinkClosed(link));
      },
    };
  }

  /** The queue needs no limit, because it is emptied in the next tick. */
  send(link: LinkId, message: Uint8Array): boolean {
    const state = this.links.get(link);
    if (state === undefined) return false;
    state.bytes += message.length;
    if (state.messages.push(message) === 1) this.timers.defer(() => this.deliver(link, state));
    return true;
  }

  bufferedBytes(link: LinkId): number {
    return this.links.get(link)?.bytes ?? 0;
  }

  close(link: LinkId, reason: string): void {
    const state = this.links.get(link);
    if (state === undefined) return;
    this.links.delete(link);
    this.timers.defer(() => {
      this.deliver(link, state);
      state.client.onClosed(reason);
    });
  }

  /** These links use no file descriptor, and the gateway bounds their number. */
  admit(): undefined {
    return undefined;
  }

  takeRequester(link: LinkId, requestId: number): LinkRequester | undefined {
    return this.links.get(link)?.client.takeRequester(requestId);
  }

  requesterAddress(link: LinkId): string | undefined {
    return this.links.get(link)?.client.requesterAddress?.();
  }

  getOrigin(): undefined {
    return undefined;
  }

  getIdentity(): undefined {
    return undefined;
  }

  /** `pause` and `resume` do nothing: the client engine's own limits bound the input. */
  pause(): void {}

  resume(): void {}

  private deliver(link: LinkId, state: LinkState): void {
    const { messages, bytes, client } = state;
    state.messages = [];
    state.bytes = 0;
    for (const message of messages) client.onMessage(message);
    if (bytes > linkBacklogBytes) this.runGuarded(() => this.clients().onLinkDrained(link));
  }
}
