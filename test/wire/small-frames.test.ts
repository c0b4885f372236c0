// A small frame has the same bytes as the frame that ws would send.

import { randomBytes } from 'node:crypto';
import { createRequire } from 'node:module';
import { expect, test } from 'vitest';
import { encodeSmallFrame, smallFrameBytesMax } from '../../src/wire/small-frames.js';

const { Sender } = createRequire(import.meta.url)('ws') as {
  Sender: { frame(data: Buffer, options: object): Buffer[] };
};

test.each([false, true])('a small frame equals that of ws (masked: %s)', (mask) => {
  const options = { fin: true, opcode: 2, mask, generateMask: (key: Buffer) => key.fill(0) };
  for (const length of [0, 1, 125, 126, 127, 256, smallFrameBytesMax]) {
    const message = randomBytes(length);
    expect(encodeSmallFrame(message, mask)).toEqual(Buffer.concat(Sender.frame(message, options)));
  }
});
