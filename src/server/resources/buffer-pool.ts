// Limits the blocks of Node's shared Buffer pool. A small message that waits for a slow reader keeps its whole
// block alive, whereas the queue limits count only the message. With Node's blocks of 64 KiB, the same
// queue would hold eight times the memory.

const blockBytesMax = 8_192;

/** Affects the whole process, so call it only in a process dedicated to a node. */
export function limitBufferPool(): void {
  Buffer.poolSize = Math.min(Buffer.poolSize, blockBytesMax);
}
