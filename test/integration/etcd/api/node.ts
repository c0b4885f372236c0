// Starts a one-node kvorum cluster in this process, which stops when the test ends.

import { parseClusterConfig, startServer } from '../../../../src/embedded/index.js';
import { onCleanup, temporaryDirectory } from '../../../e2e/processes.js';
import { freePorts } from '../../../ports.js';
import { until } from '../../../waiting.js';

/** Returns the node's address. */
export async function startKvorum(): Promise<string> {
  const [port] = await freePorts(1);
  const cluster = parseClusterConfig({ members: [{ id: 'n1', address: `127.0.0.1:${port}` }] }, 'test');
  const dataDirectory = temporaryDirectory();
  const server = await startServer({ nodeId: 'n1', cluster, dataDirectory, logLevel: 'error' });
  onCleanup(() => server.stop());
  await until(() => server.status().role === 'leader', 'a leader');
  return server.address;
}
