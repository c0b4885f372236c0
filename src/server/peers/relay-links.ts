// The interface through which the request relay (server/relay) uses the links between members.

import type { NodeId } from '../../base/env.js';
import type { RelayFrame } from '../../wire/peers/relay-frames.js';

/** `down`: a link to or from the peer is missing. `unsupported`: the peer runs a version without the relay. */
export type RelayState = 'up' | 'down' | 'unsupported';

/** The authenticated links between members. */
export interface RelayLinks {
  relayStateOf(peer: NodeId): RelayState;
  /** Sends the frame unless the link is down or buffers at least `bufferedBytesMax`. */
  sendRelay(peer: NodeId, frame: RelayFrame, bufferedBytesMax: number): boolean;
}
