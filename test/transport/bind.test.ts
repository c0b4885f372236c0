// The warning about a host name that resolves to a loopback address.

import { Server } from 'node:net';
import { expect, test, vi } from 'vitest';
import { listenOn } from '../../src/transport/bind.js';

test.for([
  ['n1.example', '127.0.1.1', true],
  ['n1.example', '::1', true],
  ['n1.example', '192.0.2.1', false],
  ['localhost', '127.0.0.1', false],
  ['n1.localhost', '::1', false],
  ['127.0.1.1', '127.0.1.1', false],
] as const)('%s, bound as %s, warns: %s', async ([host, address, warns]) => {
  const port = 7401;
  const server = Object.assign(new Server(), {
    listen: (_options: unknown, onListening: () => void) => onListening(),
    address: () => ({ address, port }),
  });
  const report = vi.fn();
  await listenOn(server, { host, port, report });
  expect(report.mock.calls).toEqual(warns ? [[{ kind: 'listensOnLoopback', host, address, port }]] : []);
});
