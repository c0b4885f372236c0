// Encodes and decodes the messages between the nodes of a cluster.

import { KvorumError } from '../../base/errors.js';
import type { Message } from '../../raft/messages.js';
import { decodeFrames, packMessage, packMessages } from '../codec.js';
import { frameCodec } from '../frame.js';
import { entryLimits } from '../limits.js';
import type { WireArray, WireFrame } from '../values.js';
import { handshakeFrames, peerFrames } from './frames.js';
import type { HandshakeFrame, PeerFrame, PeerRaftFrame } from './frames.js';
import { raftFrames } from './raft-frames.js';

const raftCodec = frameCodec<Message>(raftFrames);
const nonRaftCodec = frameCodec<Exclude<PeerFrame, PeerRaftFrame>>(peerFrames);

const handshakeCodec = frameCodec<HandshakeFrame>(handshakeFrames);

/** The size limit of a handshake message, which may carry the bootstrap record. */
const handshakeBytesMax: number = entryLimits.bootstrapBytesMax + 4_096;

/** Encodes all frames as one message. Throws `TOO_LARGE` if it exceeds the message limits. */
export function encodePeerFrames(frames: readonly PeerFrame[]): Uint8Array {
  return packMessage(frames.map(toWire));
}

/**
 * Splits the frames into messages of about `messageBytesTarget`. Throws `TOO_LARGE` if a single frame is too
 * large.
 */
export function encodePeerMessages(frames: readonly PeerFrame[]): Uint8Array[] {
  return packMessages(frames.map(toWire));
}

/** The frames of a message. Payloads are views into `bytes`. Throws `PROTOCOL` for anything malformed. */
export function decodePeerFrames(bytes: Uint8Array): PeerFrame[] {
  return decodeFrames(bytes, 'peer', fromWire);
}

/**
 * Decodes a message from a peer that is not authenticated yet. Throws `PROTOCOL` for anything but handshake
 * frames.
 */
export function decodeHandshake(bytes: Uint8Array): HandshakeFrame[] {
  if (bytes.length > handshakeBytesMax) {
    throw new KvorumError(
      'PROTOCOL',
      `an unauthenticated peer sent ${bytes.length} bytes; a handshake message may have at most ${handshakeBytesMax}`,
    );
  }
  return decodeFrames(bytes, 'handshake', (positions) => handshakeCodec.decode(positions));
}

function toWire(frame: PeerFrame): WireFrame {
  return frame.kind === 'raft' ? raftCodec.encode(frame.message) : nonRaftCodec.encode(frame);
}

function fromWire(positions: WireArray): PeerFrame | undefined {
  const message = raftCodec.decode(positions);
  return message === undefined ? nonRaftCodec.decode(positions) : { kind: 'raft', message };
}
