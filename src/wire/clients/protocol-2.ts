// Rejects clients of the legacy protocol 2 (the first release) so that the application sees the reason. Those
// clients retry any failed handshake until the call times out, but report an error response at once. The node
// therefore completes the handshake and responds to every request with an error. No request is executed.

import { KvorumError } from '../../base/errors.js';
import { packMessages, unpackArray } from '../codec.js';
import type { WireArray, WireFrame } from '../values.js';
import { protocolMismatchError, localVersions } from '../versions.js';

const protocolVersion = 2;
const requestFrameNumbers = { hello: 1, get: 3, cancel: 7, ping: 8 } as const;
const responseFrameNumbers = { hello: 1, error: 3, pong: 9 } as const;
const outcomeNone = 0;
const keyPositionInGetFrame = 7;
/** The size limit of a protocol 2 hello, which holds only the version and a cluster id. */
const helloBytesMax = 128;
/**
 * The default limit of in-flight requests in a protocol 2 client. Further requests in a message are ignored,
 * which bounds the work per message.
 */
const requestsMax = 4_096;
/** Stands in for the ids of the node and the cluster. */
const placeholderId = 'incompatible';

export const protocol2RejectionMessage: string = protocolMismatchError(
  localVersions,
  { protocolMin: protocolVersion, protocolMax: protocolVersion },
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
      first[0] === requestFrameNumbers.hello &&
      first[1] === protocolVersion &&
      typeof first[2] !== 'number'
    );
  } catch (error) {
    if (KvorumError.is(error)) return false;
    throw error;
  }
}

/** Returns the responses to a protocol 2 message. Throws `PROTOCOL` if the message is malformed. */
export function rejectProtocol2(message: Uint8Array): Uint8Array[] {
  const responses = unpackArray(message)
    .slice(0, requestsMax)
    .flatMap((frame) => {
      if (!Array.isArray(frame) || typeof frame[1] !== 'number')
        throw new KvorumError('PROTOCOL', protocol2RejectionMessage);
      return frame[0] === requestFrameNumbers.cancel ? [] : [buildResponse(frame, frame[1])];
    });
  return responses.length === 0 ? [] : packMessages(responses);
}

function buildResponse(frame: WireArray, requestId: number): WireFrame {
  if (frame[0] === requestFrameNumbers.ping) return [responseFrameNumbers.pong, requestId];
  if (frame[0] === requestFrameNumbers.hello) {
    const clusterId = typeof frame[2] === 'string' ? frame[2] : placeholderId;
    // The node claims to be the leader, in term 0, because the client sends no requests until it knows a
    // leader.
    return [responseFrameNumbers.hello, protocolVersion, clusterId, placeholderId, [], placeholderId, 0, 0];
  }
  return [
    responseFrameNumbers.error,
    requestId,
    isConnectProbe(frame) ? 'ABORTED' : 'PROTOCOL',
    protocol2RejectionMessage,
    outcomeNone,
  ];
}

/**
 * Whether the frame is the read of key 0x00 that the legacy client's `connect` sends. `connect` replaces
 * every error except ABORTED with its own retryable error, so this read must fail with ABORTED.
 */
function isConnectProbe(frame: WireArray): boolean {
  const key = frame[keyPositionInGetFrame];
  return frame[0] === requestFrameNumbers.get && key instanceof Uint8Array && key.length === 1 && key[0] === 0;
}
