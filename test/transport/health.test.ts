// The health listener is unauthenticated, so other connections must not be able to block probes.

import { createServer, request } from 'node:http';
import { afterEach, expect, test } from 'vitest';
import type { TransportEvent } from '../../src/transport/events.js';
import { HealthListener } from '../../src/transport/health.js';
import { listenOn } from '../../src/transport/bind.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { openSocket, stopAll, type RawSocket } from './harness.js';

afterEach(stopAll);

test('probes get a response despite any number of idle connections', async () => {
  const [port = 0] = await freePorts(1);
  const page = { GET: () => ({ status: 200, contentType: 'text/plain', body: 'ok' }) };
  const listener = await HealthListener.open({
    host: '127.0.0.1',
    port,
    routes: { '/livez': page },
    limits: { httpTimeoutMs: 60_000, httpBodyBytesMax: 1_000 },
    report: () => undefined,
  });
  const silent: RawSocket[] = [];
  for (let count = 0; count < 100; count++) silent.push(await openSocket(port));
  const status = await new Promise((resolve, reject) => {
    const requested = request({ port, path: '/livez', agent: false }, (response) => {
      response.resume();
      resolve(response.statusCode);
    });
    requested.on('error', reject).end();
  });
  expect(status).toBe(200);
  await until(() => silent.filter(({ isClosed }) => !isClosed()).length < 65, 'the end of the others');
  await listener.close();
});

test('a server reports each accept error and keeps running', async () => {
  const reported: TransportEvent['kind'][] = [];
  const server = createServer();
  await listenOn(server, { host: '127.0.0.1', port: 0, report: ({ kind }) => void reported.push(kind) });
  for (let times = 0; times < 2; times++) server.emit('error', new Error('accept EMFILE'));
  expect(reported).toEqual(['httpServerFailed', 'httpServerFailed']);
  server.close();
});
