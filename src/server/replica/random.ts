// Draws the random seeds and first request ids that a replica and its services start with.

import type { Entropy } from '../../base/env.js';

export function randomUint32(entropy: Entropy): number {
  const bytes = entropy.bytes(4);
  return new DataView(bytes.buffer, bytes.byteOffset, 4).getUint32(0);
}
