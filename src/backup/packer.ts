// Compresses the frames of a backup. It runs in the process that writes the file, on the thread pool, so the
// node that reads the store spends no CPU on it.

import { deflateRaw } from 'node:zlib';
import { FrameWriter, type Frame } from './frames.js';

/** Smaller bodies are stored uncompressed, as are bodies that shrink by less than an eighth. */
const bodyBytesMin = 256;
/** After this many incompressible frames in a row, only one frame in this many is tried. */
const vainMax = 16;
/**
 * Frames being deflated while the next is read. With that one they use three of the four pool threads,
 * leaving one for writes.
 */
const aheadMax = 2;

interface Begun {
  readonly frame: Frame;
  /** The deflated body; `undefined` if compression is skipped. */
  readonly small: Promise<Uint8Array> | undefined;
}

export class BackupPacker {
  private readonly writer = new FrameWriter();
  private readonly begun: Begun[] = [];
  private inVain = 0;

  /**
   * Takes the next frame, whose bytes must not change afterwards, and returns the next bytes of the file. Up
   * to two frames are held back, and the last frame flushes them. Calls must not overlap.
   */
  async pack(frame: Frame): Promise<Uint8Array[]> {
    const { kind, packing, body, number } = frame;
    const isHopeless = this.inVain >= vainMax && number % vainMax !== 0;
    const isTried = kind === 'versions' && packing === 'plain' && body.length >= bodyBytesMin && !isHopeless;
    const small = isTried ? deflated(body) : undefined;
    // A failure surfaces when this frame is awaited, which may never happen.
    small?.catch(() => undefined);
    this.begun.push({ frame, small });
    const dueCount = Math.max(0, this.begun.length - (kind === 'versions' ? aheadMax : 0));
    const packed: Uint8Array[] = [];
    for (const due of this.begun.splice(0, dueCount)) packed.push(this.write(due.frame, await due.small));
    return packed;
  }

  private write({ kind, packing, body }: Frame, small: Uint8Array | undefined): Uint8Array {
    if (small === undefined) return this.writer.write(kind, body, packing);
    const isWorthIt = small.length < (body.length * 7) / 8;
    this.inVain = isWorthIt ? 0 : this.inVain + 1;
    return isWorthIt ? this.writer.write(kind, small, 'deflated') : this.writer.write(kind, body);
  }
}

function deflated(body: Uint8Array): Promise<Uint8Array> {
  // The fastest level: twice the CPU time would save only a tenth. Each chunk costs a round trip to the
  // thread pool.
  const options = { level: 1, chunkSize: body.length };
  return new Promise((resolve, reject) => {
    deflateRaw(body, options, (error, small) => (error === null ? resolve(small) : reject(error)));
  });
}
