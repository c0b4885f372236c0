// The process of one service: it connects to the cluster, serves the service's methods and registers.

import { connect } from 'kvorum';
import { registry, ttlMs } from './contracts.js';
import { serve } from './rpc.js';

process.on('disconnect', () => process.exit());
if (!process.connected) process.exit();

const { name, address, endpoints, verbose } = JSON.parse(process.argv[2]);
const token = process.env.KVORUM_TOKEN;
const report = (error) => verbose && console.error(`${name}: ${error.message}`);

// The endpoints are links that the harness can cut, so the client must not bypass them. The long timeout lets a
// service start during an outage.
const kv = await connect({ endpoints, token, endpointsOnly: true, timeoutMs: 120_000 });
const { user } = await kv.access.whoami();
const { start } = await import(`./${name}.js`);
process.send({ user, port: await serve(await start(kv, report)) });

// The first registration fails if an outage outlasts its lease. Later ones are retried by the kit.
for (;;) {
  try {
    await registry(kv, name).register({ address }, { ttlMs });
    break;
  } catch (error) {
    report(error);
    await kv.clock.sleep(500);
  }
}
