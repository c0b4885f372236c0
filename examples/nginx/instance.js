// One instance of a service. It listens on a free port, registers, and responds with its name and address.
//
//   node instance.js user|order

import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'kvorum';
import { service } from 'kvorum/kit';

const name = process.argv[2];
if (name !== 'user' && name !== 'order') {
  console.error('usage: node instance.js user|order');
  process.exit(2);
}

const server = createServer((request, response) => {
  console.log(request.method, request.url);
  response.end(`${name} at ${address}\n`);
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const address = `127.0.0.1:${server.address().port}`;

await service(await connect(), `services/${name}/`).register({ address }, { ttlMs: 2_000 });
console.log(`registered ${address}`);
