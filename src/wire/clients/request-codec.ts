// Encodes and decodes the messages from a client to a node.

import { createClientCommand } from '../../kv/commands.js';
import { clientCommandBytes, encodeCommand, writeClientCommand, type CommandParts } from '../commands/command-codec.js';
import { frameCodec, type FrameEncoder } from '../frame.js';
import { decodeMessage, encodeMessage, encodeMessages, decodeMessageLazily, type LazyMessage } from '../messages.js';
import { clientFrames, type ClientFrame, type WriteRequest } from './requests.js';

const codec = frameCodec<ClientFrame>(clientFrames);

/** A write whose command is not encoded yet. */
export interface OutgoingWrite extends Omit<WriteRequest, 'command'>, CommandParts {}

/** A frame as the client library submits it. */
export type OutgoingFrame = Exclude<ClientFrame, WriteRequest> | OutgoingWrite;

const outgoingEncoder: FrameEncoder<OutgoingFrame> = {
  encode: (frame) => codec.encode(frame.kind === 'write' ? toWriteRequest(frame) : frame),
  writeFast: (into, frame) => {
    if (frame.kind !== 'write') return codec.writeFast(into, frame);
    into.writeArrayHeader(clientFrames.write.arity);
    into.writeUint(clientFrames.write.number);
    into.writeUint(frame.requestId);
    into.writeUint(frame.timeoutMs);
    into.writeLazyBinary(frame, clientCommandBytes(frame), writeClientCommand);
    return true;
  },
};

function toWriteRequest({ requestId, timeoutMs, session, operation, guard }: OutgoingWrite): WriteRequest {
  return {
    kind: 'write',
    requestId,
    timeoutMs,
    command: encodeCommand(createClientCommand(session, operation, guard, undefined)),
  };
}

/**
 * Produces the same bytes as `encodeClientFrames`. If all frames have a fast path, commands are encoded
 * directly into the message; otherwise everything goes through msgpackr.
 */
export function encodeOutgoingFrames(frames: readonly OutgoingFrame[]): Uint8Array {
  return encodeMessage(frames, outgoingEncoder);
}

/** Encodes all frames as one message. Throws `TOO_LARGE` if it exceeds the message limits. */
export function encodeClientFrames(frames: readonly ClientFrame[]): Uint8Array {
  return encodeMessage(frames, codec);
}

/** Splits the frames into messages of about `messageBytesTarget`. */
export function encodeClientMessages(frames: readonly ClientFrame[]): Uint8Array[] {
  return encodeMessages(frames, codec);
}

/** The frames of a message. Commands are views into `bytes`. Throws `PROTOCOL` for anything malformed. */
export function decodeClientFrames(bytes: Uint8Array): ClientFrame[] {
  return decodeMessage(bytes, 'client', codec);
}

/** Opens a message for decoding frame by frame. Throws `PROTOCOL` if it is not an array. */
export function decodeClientMessageLazily(bytes: Uint8Array): LazyMessage<ClientFrame> {
  return decodeMessageLazily(bytes, 'client', codec);
}
