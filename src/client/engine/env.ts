// The client engine's interfaces to its environment, and the connection events that it reports.
// `web-socket-client` and `connect` provide the real implementations, and the simulator provides virtual
// ones. No promise crosses this boundary, and `ClientNetworkHandler` is never called from inside a call to
// `ClientNetwork`.

import type { Clock, Entropy, LinkId, Timers } from '../../base/env.js';

export type { LinkId };

/** Outbound connections of one client: message-oriented, ordered, and possibly gone at any moment. */
export interface ClientNetwork {
  /** The token comes from a file that another process renews, so a refusal may be temporary. */
  readonly hasTokenFile?: boolean;
  /** The identity that the client presents to nodes: see `ClusterStatus`. */
  readonly principal?: string | undefined;
  /** Starts dialing `host:port`; `onOpen` or `onClosed` follows. The id is never reused in this process. */
  open(address: string): LinkId;
  /** Whether the TCP connection of a dial is established, although its handshake may not be complete. */
  isAccepted?(link: LinkId): boolean;
  /**
   * Sends one message; false when the link is gone, not open, or its buffer is full, and nothing was sent.
   */
  send(link: LinkId, message: Uint8Array): boolean;
  /** Receives each attempt of a request before its frame is sent, or dropped. The ids of a link ascend. */
  onRequest?(link: LinkId, requestId: number, request: object): void;
  /** Closes after flushing, without calling `onClosed`. Ignores a link that is already gone. */
  close(link: LinkId, reason: string): void;
  /** Bytes accepted by `send` and not yet transmitted; 0 for a link that is gone. */
  bufferedBytes(link: LinkId): number;
}

/** Socket events for the engine, delivered one at a time. */
export interface ClientNetworkHandler {
  onOpen(link: LinkId): void;
  onMessage(link: LinkId, message: Uint8Array): void;
  /** A part of a message has arrived, or the node has confirmed that it is receiving one. */
  onProgress?(link: LinkId): void;
  /**
   * The dial failed or the link broke. `reason` is human-readable, such as `ECONNREFUSED`. `isDenied`: the
   * node denies this client access, and the client has no other certificate to try.
   */
  onClosed(link: LinkId, reason: string, isDenied?: boolean): void;
}

export interface ClientEnv {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly entropy: Entropy;
  readonly network: ClientNetwork;
}

/** A node, and the `host:port` at which it was reached. */
export interface ConnectedNode {
  readonly id: string;
  readonly address: string;
}

/** Connection events, for logs and metrics. Calls fail over automatically and need no handler. */
export interface ClientEvents {
  /** A node is ready for requests. */
  readonly connected: ConnectedNode;
  /** The connection to a node was lost, for `reason`. The client reconnects. */
  readonly disconnected: ConnectedNode & { readonly reason: string };
  /** The leader changed. `undefined`: writes wait until a leader is known and connected. */
  readonly leader: ConnectedNode | undefined;
}

/** One event, as the engine reports it. */
export type ClientEvent = {
  readonly [Name in keyof ClientEvents]: { readonly name: Name; readonly event: ClientEvents[Name] };
}[keyof ClientEvents];
