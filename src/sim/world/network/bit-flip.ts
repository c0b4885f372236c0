// Simulates an undetected bit flip where it does the most harm: in a Raft message's term.

import { decodePeerFrames, encodePeerFrames } from '../../../wire/peers/codec.js';

/** Returns the message with this bit set in its first term; `undefined` if it has no Raft frame. */
export function withFlippedTermBit(message: Uint8Array, bit: number): Uint8Array | undefined {
  const frames = decodePeerFrames(message);
  const index = frames.findIndex(({ kind }) => kind === 'raft');
  const frame = frames[index];
  if (frame?.kind !== 'raft') return undefined;
  const lifted = { ...frame.message, term: frame.message.term + 2 ** bit };
  return encodePeerFrames(frames.with(index, { kind: 'raft', message: lifted }));
}
