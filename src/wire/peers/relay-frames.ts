// Declares the frames in which one member relays clients' requests to another, and gets their responses.

import { kvLimits } from '../../kv/commands.js';
import { ascii, boolean, bytes, byteString, count, optional } from '../fields.js';
import { defineFrame, withFastPath, type FrameValue, type FrameTable } from '../frame.js';
import { fieldLimits, wireLimits } from '../limits.js';
import type { MessageWriter } from '../message-writer.js';

/** The largest enclosed message, sized so that its frame fits into a message of its own. */
export const relayedBytesMax: number = wireLimits.messageBytesMax - 1_024;

const tokenIdLengthMax = 64;

/** Requests of one caller, whose identity the sending member has verified. */
const relayRequestsFrame = defineFrame(41, 'relayRequests', {
  /** Identifies the caller's connection on the sender, for per-connection limits. */
  callerId: count,
  principal: byteString(kvLimits.principalBytesMax, 1),
  tokenId: optional(ascii(tokenIdLengthMax)),
  /** The caller's address, for per-address limits; `undefined` if it is exempt from them. */
  address: optional(ascii(fieldLimits.addressLengthMax)),
  supportsSlots: boolean,
  /** Always true. A receiver of 0.9.0 reads it. */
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

function writeOptionalAscii(into: MessageWriter, text: string | undefined): void {
  if (text === undefined) into.writeNil();
  else into.writeAscii(text);
}

export const relayFrames = {
  relayRequests: withFastPath(
    relayRequestsFrame,
    (into, frame) => {
      into.writeUint(frame.callerId);
      into.writeByteString(frame.principal);
      writeOptionalAscii(into, frame.tokenId);
      writeOptionalAscii(into, frame.address);
      into.writeBoolean(frame.supportsSlots);
      into.writeBoolean(frame.supportsHealth);
      into.writeBinary(frame.message);
    },
    (from) => ({
      kind: 'relayRequests' as const,
      callerId: from.readUint(),
      principal: from.readByteString(kvLimits.principalBytesMax, 1),
      tokenId: from.consumeNil() ? undefined : from.readAscii(tokenIdLengthMax),
      address: from.consumeNil() ? undefined : from.readAscii(fieldLimits.addressLengthMax),
      supportsSlots: from.readBoolean(),
      supportsHealth: from.readBoolean(),
      message: from.readBinary(relayedBytesMax, 1),
    }),
  ),
  relayResponses: withFastPath(
    relayResponsesFrame,
    (into, { message }) => into.writeBinary(message),
    (from) => ({ kind: 'relayResponses' as const, message: from.readBinary(relayedBytesMax, 1) }),
  ),
} as const satisfies FrameTable<RelayFrame>;
