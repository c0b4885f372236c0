// An application that embeds a node and uses up the process's file descriptors until its input ends. It has no
// handler for uncaught errors, so one that the node throws ends it. Arguments: a port and a data directory.

import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { connect } from 'kvorum';
import { startServer } from 'kvorum/server';

const [port, dataDirectory] = process.argv.slice(2);
const address = `127.0.0.1:${port}`;
const node = { wal: { segmentBytes: 1_048_576 }, store: { groupIntervalMs: 20 } };
const cluster = { members: [{ nodeId: 'n1', address }], node };
const server = await startServer({ nodeId: 'n1', cluster, dataDirectory, logLevel: 'silent' });
const kv = await connect({ endpoints: [address], timeoutMs: Number.parseInt(process.env.KVORUM_TIMEOUT) });
await kv.put('before', '');

// One connection serves all requests, because no new one can be opened during the shortage.
const agent = new Agent({ keepAlive: true, maxSockets: 1 });
const statusOf = (path) =>
  new Promise((resolve) => {
    get(`http://${address}${path}`, { agent }, (response) => {
      response.resume().on('end', () => resolve(response.statusCode));
    }).on('error', ({ code }) => resolve(code));
  });
await statusOf('/livez');

const released = once(process.stdin.resume(), 'end');
const held = [];
try {
  for (;;) held.push(openSync('/dev/null', 'r'));
} catch {
  // No descriptor is left.
}
// The first request for the etcd API would load its modules.
await statusOf('/version');
await statusOf('/metrics');
const writes = Array.from({ length: 20 }, (_, at) => kv.put(`k/${at}`, new Uint8Array(300_000)));
console.log('holding');
await released;
held.forEach((descriptor) => closeSync(descriptor));

await Promise.all(writes);
const result = { keys: await kv.count({ prefix: 'k/' }), etcdStatus: await statusOf('/version') };
agent.destroy();
await kv.close();
await server.stop();
console.log(JSON.stringify({ ...result, stopped: (await server.stopped)?.message ?? 'cleanly' }));
