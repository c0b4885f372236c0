// Frames a small WebSocket message in one buffer (RFC 6455 §5.2). The `ws` library writes the header and the payload
// separately, and for a small message that costs more than a copy.

/** Node allocates buffers up to about this size from its pool. */
export const smallFrameBytesMax = 4_000;

const finalBinaryFrame = 0x82;
const maskBit = 0x80;
const twoByteLength = 126;

/** The side that dialed must set `hasZeroMask`, and may use this function only where masking.ts allows such a key. */
export function encodeSmallFrame(message: Uint8Array, hasZeroMask: boolean): Buffer {
  const { length } = message;
  const maskOffset = length < twoByteLength ? 2 : 4;
  const payloadOffset = maskOffset + (hasZeroMask ? 4 : 0);
  const frame = Buffer.allocUnsafe(payloadOffset + length);
  frame[0] = finalBinaryFrame;
  frame[1] = Math.min(length, twoByteLength) | (hasZeroMask ? maskBit : 0);
  if (length >= twoByteLength) frame.writeUInt16BE(length, 2);
  if (hasZeroMask) frame.writeUInt32BE(0, maskOffset);
  frame.set(message, payloadOffset);
  return frame;
}
