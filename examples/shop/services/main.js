// The process of one service: it connects to the cluster, serves the service's methods and registers. On SIGTERM
// it finishes what it has begun, and exits.

import { once } from 'node:events';
import { connect } from 'kvorum';
import { options, registry, ttlMs } from './contracts.js';
import { appendLine, readJson } from './files.js';
import { serve } from './rpc.js';

/** How long running handlers may go on after SIGTERM. Kubernetes kills a process after 30 s. */
const graceMs = 25_000;
/** How long callers may need to notice that this address is gone. */
const drainMs = 1_000;

const terminated = new Promise((resolve) => process.on('SIGTERM', resolve));
const name = process.argv[2];
const token = options.access ? (await readJson('tokens.json'))[name] : undefined;
const report = (error) => options.verbose && console.error(error.message);

// The endpoints come from KVORUM_ENDPOINTS. The long timeout lets a service start during an outage.
const kv = await connect({ token, timeoutMs: 120_000 });
const { user } = await kv.access.whoami();
const { start } = await import(`./${name}.js`);
const background = [];
const server = await serve(await start(kv, (running) => background.push(running.on('error', report))));
const address = `127.0.0.1:${server.address().port}`;

// The first registration fails if an outage outlasts its lease. Later ones are retried by the kit.
let registration;
while (registration === undefined) {
  try {
    registration = await registry(kv, name).register({ address }, { ttlMs });
  } catch (error) {
    report(error);
    await kv.clock.sleep(500);
  }
}
console.log(`${name} serves at ${address} as the user ${user}`);
appendLine('starts.log', name);

/** Leaves the registry first, so that no caller finds the port closed. Then waits for the open requests. */
async function stopServing() {
  await registration.close();
  await kv.clock.sleep(drainMs);
  // Without this, a connection that is busy now would stay open for its keep-alive time.
  server.keepAliveTimeout = 1;
  await once(server.close(), 'close');
}

await terminated;
await Promise.all([stopServing(), ...background.map((running) => running.close({ graceMs }))]);
// The client comes last, because the handlers commit through it.
await kv.close();
process.exit();
