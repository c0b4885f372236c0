// Encodes and decodes the messages between the nodes of a cluster.

import { KvorumError } from '../../base/errors.js';
import type { Message } from '../../raft/messages.js';
import { decodeFrames } from '../codec.js';
import { frameCodec } from '../frame.js';
import { entryLimits } from '../limits.js';
import { decodeMessage, encodeMessage, encodeMessages } from '../messages.js';
import { handshakeFrames, peerFrames } from './frames.js';
import type { HandshakeFrame, PeerFrame, PeerRaftFrame } from './frames.js';
import { raftFrames } from './raft-frames.js';

/** Raft messages are frames on the wire, but `PeerFrame` wraps them, so that a receiver needs one case for all. */
type UnwrappedFrame = Message | Exclude<PeerFrame, PeerRaftFrame>;

const codec = frameCodec<UnwrappedFrame>({ ...raftFrames, ...peerFrames });
const raftKinds: ReadonlySet<string> = new Set(Object.keys(raftFrames));

const handshakeCodec = frameCodec<HandshakeFrame>(handshakeFrames);

/** The size limit of a handshake message, which may carry the bootstrap record. */
const handshakeBytesMax: number = entryLimits.bootstrapBytesMax + 4_096;

/** Encodes all frames as one message. Throws `TOO_LARGE` if it exceeds the message limits. */
export function encodePeerFrames(frames: readonly PeerFrame[]): Uint8Array {
  return encodeMessage(frames.map(unwrap), codec);
}

/**
 * Splits the frames into messages of about `messageBytesTarget`. Throws `TOO_LARGE` if a single frame is too
 * large.
 */
export function encodePeerMessages(frames: readonly PeerFrame[]): Uint8Array[] {
  return encodeMessages(frames.map(unwrap), codec);
}

/** The frames of a message. Payloads are views into `bytes`. Throws `PROTOCOL` for anything malformed. */
export function decodePeerFrames(bytes: Uint8Array): PeerFrame[] {
  return decodeMessage(bytes, 'peer', codec).map(wrap);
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

function unwrap(frame: PeerFrame): UnwrappedFrame {
  return frame.kind === 'raft' ? frame.message : frame;
}

function wrap(frame: UnwrappedFrame): PeerFrame {
  return isRaftMessage(frame) ? { kind: 'raft', message: frame } : frame;
}

function isRaftMessage(frame: UnwrappedFrame): frame is Message {
  return raftKinds.has(frame.kind);
}
