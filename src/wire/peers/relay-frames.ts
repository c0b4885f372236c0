// Declares the frames in which one member relays clients' requests to another, and gets their responses. They
// are sent only to a member whose hello has `relays`.

import { kvLimits } from '../../kv/commands.js';
import { ascii, boolean, bytes, byteString, count, optional } from '../fields.js';
import { defineFrame, type FrameValue, type FrameTable } from '../frame.js';
import { fieldLimits, wireLimits } from '../limits.js';

/** The largest enclosed message, sized so that its frame fits into a message of its own. */
export const relayedBytesMax: number = wireLimits.messageBytesMax - 1_024;

/** Requests of one caller, whose identity the sending member has verified. */
const relayRequestsFrame = defineFrame(41, 'relayRequests', {
  /** Identifies the caller's connection on the sender, for per-connection limits. */
  callerId: count,
  principal: byteString(kvLimits.principalBytesMax, 1),
  tokenId: optional(ascii(64)),
  /** The caller's address, for per-address limits; `undefined` if it is exempt from them. */
  address: optional(ascii(fieldLimits.addressLengthMax)),
  supportsSlots: boolean,
  supportsHealth: boolean,
  /** A client message. Its request ids are the sender's, and unique across callers. */
  message: bytes(relayedBytesMax, 1),
});
export type RelayRequests = FrameValue<typeof relayRequestsFrame>;

const relayResponsesFrame = defineFrame(42, 'relayResponses', {
  /** A server message. */
  message: bytes(relayedBytesMax, 1),
});
export type RelayResponses = FrameValue<typeof relayResponsesFrame>;

export type RelayFrame = RelayRequests | RelayResponses;

export const relayFrames = {
  relayRequests: relayRequestsFrame,
  relayResponses: relayResponsesFrame,
} as const satisfies FrameTable<RelayFrame>;
