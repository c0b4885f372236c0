// The busy services of the benchmark new-connections.ts. The process reports when its load runs, and ends with its parent.

import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../src/client/index.js';
import { createPoster, toEndpoint, type Target } from './new-connections-client.js';

const openCount = 500;
const arrivalIntervalMs = 10;
const [load, encodedTarget = ''] = process.argv.slice(2);
const target = JSON.parse(encodedTarget) as Target;
const endpoint = await toEndpoint(target);
const { url, secureContext } = endpoint;
const [postOnOpen, postOnNew] = [createPoster(endpoint, true), createPoster(endpoint, false)];
const jsonPut = '{"key":"aw==","value":"eA=="}';
/** The same put as a gRPC message. */
const grpcPut = Buffer.from('00000000060a016b120178', 'hex');

async function connectWriter(): Promise<() => Promise<unknown>> {
  if (load === 'http') return () => postOnOpen('/v3/kv/put', jsonPut);
  if (load === 'native') {
    const client = await connect({ endpoints: [target.address], tls: target.tls, timeoutMs: 30_000 });
    return () => client.put('k', 'x');
  }
  const session = connectHttp2(url, { secureContext });
  await once(session, 'connect');
  const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Put', 'content-type': 'application/grpc' };
  return () => once(session.request(headers).resume().end(grpcPut), 'trailers');
}

async function repeat(put: () => Promise<unknown>): Promise<never> {
  for (;;) await put();
}

process.on('disconnect', () => process.exit());
const writers = [];
while (writers.length < openCount) writers.push(await connectWriter());
await Promise.all(writers.map((put) => put()));
for (const put of writers) void repeat(put);
process.send?.('started');
for (let dueMs = performance.now(); ; await sleep(arrivalIntervalMs)) {
  for (; dueMs < performance.now(); dueMs += arrivalIntervalMs) void postOnNew('/v3/kv/put', jsonPut);
}
