// Requests through the HTTP API and etcd's JSON gateway: valid, malformed, forbidden and with a revoked token.

import { parseOutput, repeat, tally } from '../results.js';
import type { Program } from '../run.js';
import { fillLog } from './samples.js';

const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** By name: the method, the path, and a body. */
const requests: Record<string, readonly [string, string, unknown?]> = {
  put: ['PUT', '/v1/kv/app/a', 1],
  get: ['GET', '/v1/kv/app/a'],
  'forbidden get': ['GET', '/v1/kv/secret'],
  txn: ['POST', '/v1/txn', { compare: [{ key: 'app/a', exists: true }], success: [{ get: 'app/a' }] }],
  'malformed txn': ['POST', '/v1/txn', { compare: 1 }],
  'start of a task': ['POST', '/v1/kit/tasks?prefix=app/mails/', { id: 'one', input: 1 }],
  overview: ['GET', '/v1/kit/overview?prefix=app/orders/'],
  usage: ['GET', '/v1/usage?windowMs=100'],
  'etcd put': ['POST', '/v3/kv/put', { key: base64('app/b'), value: base64('1') }],
  'forbidden etcd range': ['POST', '/v3/kv/range', { key: base64('secret') }],
  'malformed etcd put': ['POST', '/v3/kv/put', { key: 1 }],
};

export const gateways: Program = {
  name: 'gateways',
  async run(run) {
    const { access } = run.setup;
    await fillLog(run, 'app/orders/');
    await run.execute('log retention app/orders/ 1d');
    await run.addUser('app', [{ prefix: 'app/', read: true, write: true }]);
    await run.addUser('monitor', [
      { key: 'app/orders/about', read: true },
      { prefix: 'app/orders/c/', read: true },
    ]);
    const send = async (
      user: string,
      method: string,
      path: string,
      body?: unknown,
    ): Promise<readonly [number, string]> => {
      const headers = { authorization: `Bearer ${run.tokenOf(user)}`, 'content-type': 'application/json' };
      const response = await fetch(`http://${run.address}${path}`, { method, headers, body: JSON.stringify(body) });
      return [response.status, await response.text()];
    };
    for (const [name, request] of Object.entries(requests)) {
      await run.step(name, async () => {
        const [status, text] = await send('app', ...request);
        return { status, body: parseOutput(text) };
      });
    }
    await run.step("the kit's metrics for the followers", async () => {
      const [status, text] = await send('monitor', 'GET', '/v1/kit/metrics?prefix=app/orders/');
      return [status, text.match(/^kvorum_\w+/gm)?.join()];
    });
    const countStatuses = async (method: string, path: string, body?: unknown): Promise<string> =>
      tally(await Promise.all(repeat(40, async () => String((await send('app', method, path, body))[0]))));
    await run.step('a burst', () => countStatuses('PUT', '/v1/kv/app/a', 1));
    await run.step('a forbidden burst', () => countStatuses('PUT', '/v1/kv/secret', 1));
    for (const { id } of await access.tokens({ user: 'app' })) await access.revokeToken(id);
    await run.step('a revoked token', async () => (await send('app', 'GET', '/v1/kv/app/a'))[0]);
    await run.step(
      'a revoked etcd token',
      async () => (await send('app', 'POST', '/v3/kv/range', { key: base64('app/a') }))[0],
    );
  },
};
