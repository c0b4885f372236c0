// examples/services: the Python user service and the Node order service agree in every mode, across a failover.

import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, currentLeader, startCluster, startProgram, untilPrints } from '../e2e/processes.js';
import { until } from '../waiting.js';
import { describeWithProgram } from './programs.js';

afterAll(cleanUpAll);

describeWithProgram('python3', 'the Python and Node services', (python) => {
  test('share users by push, by pull and by observer while the leader is killed', async () => {
    const { cluster, client } = await startCluster();
    const leader = await currentLeader(client);
    // The services start on the node that is killed.
    const nodes = [...cluster.nodes].sort((a, b) => Number(b.id === leader) - Number(a.id === leader));
    const environment = { KVORUM_ENDPOINTS: nodes.map(({ address }) => address).join() };
    const start = async (program: string, ...args: string[]) => {
      const running = startProgram(program, [...args, '0'], {
        cwd: join(root, 'examples/services'),
        environment,
      });
      await untilPrints(running, /listens on \S+\n/);
      return {
        url: `http://${/listens on (\S+)/.exec(running.stdout())?.[1]}`,
        output: () => running.stdout(),
      };
    };
    const users = await start(python, 'users.py');
    const change = async (id: number, email?: string): Promise<void> => {
      const init = email === undefined ? { method: 'DELETE' } : { method: 'PUT', body: JSON.stringify({ email }) };
      expect((await fetch(`${users.url}/users/${id}`, init)).status).toBe(200);
    };
    await change(1, 'ada@example.com');
    await change(2, 'bob@example.com');
    const orders = await Promise.all(
      ['push', 'pull', 'observer'].map((mode) => start(process.execPath, 'orders.js', mode)),
    );
    const untilAllHave = async (keys: string): Promise<void> => {
      for (const { url } of orders) {
        const copy = async (): Promise<string> =>
          Object.keys((await (await fetch(`${url}/users`)).json()) as object).join();
        await until(async () => (await copy()) === keys, `the users ${keys}`, copy);
      }
    };
    await untilAllHave('users/1,users/2');

    await cluster.kill(leader);
    await change(1, 'lovelace@example.com');
    await change(2);
    await change(3, 'grace@example.com');
    await untilAllHave('users/1,users/3');
    for (const { url } of orders) {
      const order = await fetch(`${url}/orders/1`, { method: 'POST' });
      expect(await order.json()).toMatchObject({ email: 'lovelace@example.com' });
      expect((await fetch(`${url}/orders/2`, { method: 'POST' })).status).toBe(404);
    }
    expect(await client.count({ prefix: 'orders/' })).toBe(3);
    const pushed = ['put users/1', 'put users/2', 'put users/1', 'delete users/2', 'put users/3'];
    expect(orders[0]?.output().trim().split('\n').slice(1)).toEqual(pushed);
  });
});
