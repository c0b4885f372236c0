// Compresses the frames of a backup. Compression runs on the thread pool of the process that writes the file,
// so the node that reads the store spends no CPU time on compression.

import { deflateRaw } from 'node:zlib';
import { FrameWriter, type Frame } from './frames.js';

/** Smaller bodies are stored uncompressed, as are bodies that shrink by less than an eighth. */
const compressibleBodyBytesMin = 256;
/** After this many incompressible frames in a row, compression is tried only once per this many frames. */
const incompressibleFramesMax = 16;
/**
 * The number of frames that may be deflated while the next frame is read. Together with that next frame, they
 * use three of the four pool threads, which leaves one for writes.
 */
const inFlightFramesDefault = 2;

interface PendingFrame {
  readonly frame: Frame;
  /** The deflated body; `undefined` if compression is skipped. */
  readonly compressed: Promise<Uint8Array> | undefined;
}

export class BackupCompressor {
  private readonly writer = new FrameWriter();
  private readonly pendingFrames: PendingFrame[] = [];
  private incompressibleFramesInARow = 0;
  private readonly inFlightFramesMax: number;

  /** With `inFlightFramesMax` 0, one frame is deflated at a time and none is held back. */
  constructor(inFlightFramesMax = inFlightFramesDefault) {
    this.inFlightFramesMax = inFlightFramesMax;
  }

  /**
   * Takes the next frame, whose bytes must not change afterwards, and returns the next bytes of the file. Up
   * to two frames are held back, and the last frame flushes them. Calls must not overlap.
   */
  async compressFrame(frame: Frame): Promise<Uint8Array[]> {
    const { kind, compression, body, frameNumber } = frame;
    this.writer.formatVersion = frame.version;
    const isSkipped =
      this.incompressibleFramesInARow >= incompressibleFramesMax && frameNumber % incompressibleFramesMax !== 0;
    const isTried =
      kind === 'versions' && compression === 'plain' && body.length >= compressibleBodyBytesMin && !isSkipped;
    const compressed = isTried ? deflateBody(body) : undefined;
    // Prevents an unhandled rejection. A failure is thrown later, when this frame is awaited, but the frame
    // may never be awaited.
    compressed?.catch(() => undefined);
    this.pendingFrames.push({ frame, compressed });
    const dueCount = Math.max(0, this.pendingFrames.length - (kind === 'versions' ? this.inFlightFramesMax : 0));
    const packed: Uint8Array[] = [];
    for (const due of this.pendingFrames.splice(0, dueCount)) packed.push(this.write(due.frame, await due.compressed));
    return packed;
  }

  private write({ kind, compression, body }: Frame, compressed: Uint8Array | undefined): Uint8Array {
    if (compressed === undefined) return this.writer.write(kind, body, compression);
    const savesEnough = compressed.length < (body.length * 7) / 8;
    this.incompressibleFramesInARow = savesEnough ? 0 : this.incompressibleFramesInARow + 1;
    return savesEnough ? this.writer.write(kind, compressed, 'deflated') : this.writer.write(kind, body);
  }
}

function deflateBody(body: Uint8Array): Promise<Uint8Array> {
  // Use the fastest level, because twice the CPU time would save only a tenth of the size. Use one large
  // chunk, because each chunk costs a round trip to the thread pool.
  const options = { level: 1, chunkSize: body.length };
  return new Promise((resolve, reject) => {
    deflateRaw(body, options, (error, compressed) => (error === null ? resolve(compressed) : reject(error)));
  });
}
