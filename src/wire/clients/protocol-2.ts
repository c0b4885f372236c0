// Rejects clients of protocol 2 (release a046669) in a way that reaches their callers. Those clients retry
// any failed handshake until the call times out, but report an error response at once. So the node completes
// the handshake and responds to every request with an error. No request is executed.

import { KvorumError } from '../../base/errors.js';
import { packMessages, unpackArray } from '../codec.js';
import type { WireArray, WireFrame } from '../values.js';
import { protocolMismatch, ownVersions } from '../versions.js';

const version = 2;
const requestFrames = { hello: 1, get: 3, cancel: 7, ping: 8 } as const;
const responseFrames = { hello: 1, error: 3, pong: 9 } as const;
const outcomeNone = 0;
const getKeyPosition = 7;
/** A handshake of protocol 2 holds the version and a cluster id. */
const helloBytesMax = 128;
/** The requests that such a client has in flight by default. It bounds the work that one message causes. */
const requestsMax = 4_096;
/** Stands in for the ids of the node and the cluster. */
const placeholderId = 'incompatible';

export const protocol2Rejection: string = protocolMismatch(
  ownVersions,
  { protocolMin: version, protocolMax: version },
  'this node',
  'the client',
).message;

export function isProtocol2Hello(message: Uint8Array): boolean {
  if (message.length > helloBytesMax) return false;
  try {
    const [first] = unpackArray(message);
    // Later protocols have a second version number instead of the cluster id.
    return (
      Array.isArray(first) &&
      first.length === 3 &&
      first[0] === requestFrames.hello &&
      first[1] === version &&
      typeof first[2] !== 'number'
    );
  } catch (error) {
    if (KvorumError.is(error)) return false;
    throw error;
  }
}

/** The messages that respond to `message`. Throws `PROTOCOL` if it is malformed. */
export function rejectProtocol2(message: Uint8Array): Uint8Array[] {
  const responses = unpackArray(message)
    .slice(0, requestsMax)
    .flatMap((frame) => {
      if (!Array.isArray(frame) || typeof frame[1] !== 'number')
        throw new KvorumError('PROTOCOL', protocol2Rejection);
      return frame[0] === requestFrames.cancel ? [] : [responseTo(frame, frame[1])];
    });
  return responses.length === 0 ? [] : packMessages(responses);
}

function responseTo(frame: WireArray, requestId: number): WireFrame {
  if (frame[0] === requestFrames.ping) return [responseFrames.pong, requestId];
  if (frame[0] === requestFrames.hello) {
    const clusterId = typeof frame[2] === 'string' ? frame[2] : placeholderId;
    // The node names itself as the leader, in term 0, or the client would hold its requests back.
    return [responseFrames.hello, version, clusterId, placeholderId, [], placeholderId, 0, 0];
  }
  return [
    responseFrames.error,
    requestId,
    isConnectProbe(frame) ? 'ABORTED' : 'PROTOCOL',
    protocol2Rejection,
    outcomeNone,
  ];
}

/** `connect` reads the key 0x00, and turns every error but ABORTED into a retryable one with its own message. */
function isConnectProbe(frame: WireArray): boolean {
  const key = frame[getKeyPosition];
  return frame[0] === requestFrames.get && key instanceof Uint8Array && key.length === 1 && key[0] === 0;
}
