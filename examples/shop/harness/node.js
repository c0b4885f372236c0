// The process of one kvorum node. It binds a free port, and its peers and clients reach it through links.

import { once } from 'node:events';
import { createServer } from 'node:net';
import { parseClusterConfig, startServer } from 'kvorum/server';

process.on('disconnect', () => process.exit());
if (!process.connected) process.exit();

const { name, members, dataDirectory, verbose } = JSON.parse(process.argv[2]);

async function start(attemptsLeft) {
  const probe = createServer().listen(0, '127.0.0.1');
  await once(probe, 'listening');
  const { port } = probe.address();
  await once(probe.close(), 'close');
  try {
    const server = await startServer({
      nodeId: name,
      cluster: parseClusterConfig({ members }, 'shop'),
      dataDirectory,
      listen: `127.0.0.1:${port}`,
      logLevel: verbose ? 'warn' : 'silent',
    });
    return { server, port };
  } catch (error) {
    // Another process may have taken the port since the probe.
    if (attemptsLeft === 1) throw error;
    return start(attemptsLeft - 1);
  }
}

const { server, port } = await start(3);
process.send({ port });
throw await server.stopped;
