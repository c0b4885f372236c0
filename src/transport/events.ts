// Transport events for logs and metrics. They are informational: the node learns about its links through
// `NetworkHandler`.

import type { LinkId, NodeId } from '../base/env.js';

export type TransportEvent =
  | {
      readonly kind: 'peerUnreachable';
      readonly peerId: NodeId;
      readonly address: string;
      readonly reason: string;
    }
  /**
   * The peer's address is reachable, but the handshake failed: a TLS or certificate mismatch, or another
   * program.
   */
  | {
      readonly kind: 'peerRefused';
      readonly peerId: NodeId;
      readonly address: string;
      readonly reason: string;
    }
  | { readonly kind: 'linkGone'; readonly link: LinkId; readonly reason: string }
  /** The connections exceeded their shared buffer budget, and the largest consumers were closed. */
  | {
      readonly kind: 'buffersFull';
      readonly heldBytes: number;
      readonly bytesMax: number;
      readonly closed: number;
    }
  /** Clients give up their dials faster than the node admits them, so it now accepts fewer connections. */
  | { readonly kind: 'reconnectStorm'; readonly abandoned: number }
  | {
      readonly kind: 'reconnectStormEnded';
      readonly durationMs: number;
      readonly abandoned: number;
      readonly served: number;
      readonly isFlood: boolean;
    }
  /** An inbound connection presented an unacceptable certificate, or none. */
  | { readonly kind: 'certificateRefused'; readonly address: string; readonly reason: string }
  /** Connections were closed because their certificates are no longer trusted. */
  | { readonly kind: 'trustLost'; readonly closed: number }
  /** A graceful stop went on although connections still had requests or unsent responses. */
  | { readonly kind: 'drainTimedOut'; readonly connections: number; readonly timeoutMs: number }
  /** A host name other than localhost has resolved to a loopback address, which the node has bound. */
  | { readonly kind: 'listensOnLoopback'; readonly host: string; readonly address: string; readonly port: number }
  /** A gRPC client violated HTTP/2 or one of its limits, and its connection was closed. */
  | { readonly kind: 'grpcProtocolError'; readonly address: string; readonly code: string; readonly reason: string }
  | { readonly kind: 'httpServerFailed'; readonly error: string }
  | { readonly kind: 'httpRequestFailed'; readonly path: string; readonly error: string };
