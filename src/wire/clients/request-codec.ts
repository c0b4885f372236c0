// Messages from clients to a node. Used by both sides: the library packs, the node unpacks.

import { clientCommand } from '../../kv/commands.js';
import {
  clientCommandBytes,
  encodeCommand,
  writeClientCommand,
  type CommandParts,
} from '../commands/command-codec.js';
import { frameCodec, type FrameEncoder } from '../frame.js';
import { decodeMessage, encodeMessage, openMessage, type OpenMessage } from '../messages.js';
import { clientFrames, type ClientFrame, type WriteRequest } from './requests.js';

const codec = frameCodec<ClientFrame>(clientFrames);

/** A write whose command has no bytes yet. */
export interface OutgoingWrite extends Omit<WriteRequest, 'command'>, CommandParts {}

/** A frame as the library hands it over. */
export type OutgoingFrame = Exclude<ClientFrame, WriteRequest> | OutgoingWrite;

const outgoing: FrameEncoder<OutgoingFrame> = {
  encode: (frame) => codec.encode(frame.kind === 'write' ? withBytes(frame) : frame),
  writeDirectly: (into, frame) => {
    if (frame.kind !== 'write') return codec.writeDirectly(into, frame);
    into.array(clientFrames.write.arity);
    into.uint(clientFrames.write.number);
    into.uint(frame.requestId);
    into.uint(frame.timeoutMs);
    into.binaryOf(frame, clientCommandBytes(frame), writeClientCommand);
    return true;
  },
};

function withBytes({ requestId, timeoutMs, session, operation, guard }: OutgoingWrite): WriteRequest {
  return {
    kind: 'write',
    requestId,
    timeoutMs,
    command: encodeCommand(clientCommand(session, operation, guard, undefined)),
  };
}

/**
 * The same message as `encodeClientFrames` makes. Among writes and gets, a command is written straight into
 * it; beside a frame that has only positions it goes through the packer.
 */
export function encodeOutgoingFrames(frames: readonly OutgoingFrame[]): Uint8Array {
  return encodeMessage(frames, outgoing);
}

/** One message of all frames. Throws `TOO_LARGE` over the limits of a message. */
export function encodeClientFrames(frames: readonly ClientFrame[]): Uint8Array {
  return encodeMessage(frames, codec);
}

/** The frames of a message. Commands are views into `bytes`. Throws `PROTOCOL` for anything malformed. */
export function decodeClientFrames(bytes: Uint8Array): ClientFrame[] {
  return decodeMessage(bytes, 'client', codec);
}

/** The frames of a message, to be decoded one by one. Throws `PROTOCOL` for what is no array. */
export function openClientMessage(bytes: Uint8Array): OpenMessage<ClientFrame> {
  return openMessage(bytes, 'client', codec);
}
