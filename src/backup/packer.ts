// Makes a backup smaller on its way to a file. Who reads a store has better things to do: nodes send what
// they read, and this is done where the file is written, beside the loop.

import { deflateRaw } from 'node:zlib';
import { FrameWriter, type Frame } from './frames.js';

/** Below this a body is not worth it, and so is one that does not become an eighth smaller. */
const bodyBytesMin = 256;
/** After so many in a row that were not, only one of as many is tried. */
const vainMax = 16;
/** Frames that are deflated while the next one is read. With that one, a thread of four is left to write. */
const aheadMax = 2;

interface Begun {
  readonly frame: Frame;
  /** `undefined`: it is not tried. */
  readonly small: Promise<Uint8Array> | undefined;
}

export class BackupPacker {
  private readonly writer = new FrameWriter();
  private readonly begun: Begun[] = [];
  private inVain = 0;

  /**
   * Takes the next frame, whose bytes must stay as they are, and gives the next bytes of the file: up to two
   * frames are held back, none after the last one. One call at a time.
   */
  async pack(frame: Frame): Promise<Uint8Array[]> {
    const { kind, packing, body, number } = frame;
    const isHopeless = this.inVain >= vainMax && number % vainMax !== 0;
    const isTried = kind === 'versions' && packing === 'plain' && body.length >= bodyBytesMin && !isHopeless;
    const small = isTried ? deflated(body) : undefined;
    // A failure is told when it is this frame's turn, which may never come.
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
  // The fastest: twice the time would make it a tenth smaller. Each chunk is a trip to a thread and back.
  const options = { level: 1, chunkSize: body.length };
  return new Promise((resolve, reject) => {
    deflateRaw(body, options, (error, small) => (error === null ? resolve(small) : reject(error)));
  });
}
