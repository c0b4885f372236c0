// Input that waits for a later tick keeps its order.

import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { inputCostPerTickMax, InputSlicer } from '../../src/transport/input-slicer.js';

test('held chunks arrive before later ones and before the end', async () => {
  const slicer = new InputSlicer();
  const sockets = Array.from({ length: 2 * inputCostPerTickMax }, () => new Readable({ read: () => undefined }));
  for (const socket of sockets) {
    slicer.attach(socket as Socket);
    socket.push(Buffer.from('a'));
  }
  expect(sockets.filter(({ readableLength }) => readableLength > 0)).toHaveLength(inputCostPerTickMax);
  for (const socket of sockets) for (const chunk of [Buffer.from('b'), Buffer.from('c'), null]) socket.push(chunk);
  expect(new Set(await Promise.all(sockets.map((socket) => text(socket))))).toEqual(new Set(['abc']));
});
