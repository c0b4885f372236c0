// Repairs the masking of frames in a bundled copy of `ws`. Next.js replaces its missing optional package bufferutil with
// an empty module, which `ws` takes for the real one, so every masked frame of 48 bytes or more throws. The variable
// WS_NO_BUFFER_UTIL would prevent that only if it were set before any module of the application loads `ws`.

import { randomFillSync } from 'node:crypto';
import * as ws from 'ws';

interface FrameOptions {
  readonly mask?: boolean;
  readonly opcode: number;
  readonly generateMask?: (key: Uint8Array) => void;
}

/** The part of the `Sender` of ws that its types omit. Bun has its own implementation of ws, without `frame`. */
interface FrameBuilder {
  frame?(data: Buffer | string, options: FrameOptions): (Buffer | string)[];
}

const keyBytes = 4;

/** Changes nothing if masking works. */
export function ensureMaskingWorks(): void {
  const sender = (ws as { Sender?: FrameBuilder }).Sender;
  const frame = sender?.frame?.bind(sender);
  if (sender === undefined || frame === undefined) return;
  try {
    frame(Buffer.alloc(256), { mask: true, opcode: 2, generateMask: (key) => key.fill(1) });
  } catch {
    sender.frame = (data, options) => {
      if (options.mask !== true) return frame(data, options);
      // With an all-zero key, ws returns the header, which ends with that key, and leaves the payload as it is.
      const parts = frame(data, { ...options, generateMask: (key) => key.fill(0) });
      const header = parts[0] as Buffer;
      const key = header.subarray(-keyBytes);
      (options.generateMask ?? randomFillSync)(key);
      if (key.readUInt32BE() === 0) return parts;
      const payload = Buffer.from(data);
      for (let at = 0; at < payload.length; at++) (payload[at] as number) ^= key[at % keyBytes] as number;
      return [header, payload];
    };
  }
}
