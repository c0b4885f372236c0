// Connections without credentials, of every protocol, give way to users at the node's limit of clients.

import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { connect } from '../../src/client/index.js';
import { parseClusterConfig, startServer } from '../../src/embedded/index.js';
import { freePorts } from '../ports.js';
import { waitTimeoutMs } from '../waiting.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../e2e/processes.js';

afterEach(cleanUpAll);

const clientsMax = 4;

/** Each opens a connection, makes one call and leaves the connection open. It returns whether the call was served. */
const protocols: Record<string, (address: string, token?: string) => Promise<boolean>> = {
  grpc: async (address, token) => {
    const session = connectHttp2(`http://${address}`).on('error', () => undefined);
    onCleanup(() => session.destroy());
    const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Range', 'content-type': 'application/grpc', token };
    const call = session.request(headers);
    const fields: Record<string, unknown> = {};
    for (const event of ['response', 'trailers']) call.on(event, (more: object) => Object.assign(fields, more));
    await once(call.resume().end(Buffer.from('\0\0\0\0\x03\x0a\x01k')), 'close');
    return fields['grpc-status'] === '0';
  },
  json: (address, token) => {
    const agent = new Agent({ keepAlive: true });
    onCleanup(() => agent.destroy());
    const options = { method: 'POST', agent, headers: token === undefined ? {} : { authorization: token } };
    return new Promise((resolve, reject) => {
      request(`http://${address}/v3/kv/range`, options, (response) =>
        response.resume().on('end', () => resolve(response.statusCode === 200)),
      )
        .on('error', reject)
        .end('{"key":"aw=="}');
    });
  },
  native: async (address, token) => {
    const kv = await connect({ endpoints: [address], token, lazy: true, timeoutMs: waitTimeoutMs });
    onCleanup(() => kv.close());
    return kv.get('k').then(
      () => true,
      () => false,
    );
  },
};

test.each(Object.keys(protocols))('%s connections without credentials give way to users, which stay', async (name) => {
  const directory = temporaryDirectory();
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const cluster = parseClusterConfig({ members: [{ id: 'n1', address }], limits: { clientsMax } }, 'the test');
  const server = await startServer({ cluster, nodeId: 'n1', dataDirectory: join(directory, 'n1'), logLevel: 'silent' });
  onCleanup(() => server.stop());
  const setup = await connect({ endpoints: [address], timeoutMs: waitTimeoutMs });
  await setup.access.putUser({ name: 'admin', roles: ['root'] });
  const { token } = await setup.access.createToken('admin');
  await setup.close();
  const admin = await connect({ endpoints: [address], token, timeoutMs: waitTimeoutMs });
  onCleanup(() => admin.close());
  await admin.access.enable();
  let losses = 0;
  admin.on('disconnected', () => losses++);

  for (let count = 1; count < clientsMax; count++) expect(await protocols[name]?.(address)).toBe(false);
  for (const call of Object.values(protocols)) expect(await call(address, token)).toBe(true);
  await admin.put('k', 'v');
  expect(losses).toBe(0);
});
