// Logins and lease renewals in a cluster with nodes of 0.2.0, under leaders of both versions, and after its upgrade.

import { afterEach, expect, test } from 'vitest';
import { connect } from '../../src/client/index.js';
import { root } from '../e2e/doc-examples.js';
import { agreedStatus, cleanUpAll, connectTo, onCleanup } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { buildOf, releases } from './builds.js';
import { MixedCluster } from './cluster.js';

afterEach(cleanUpAll);

const base64 = (text: string): string => Buffer.from(text).toString('base64');

/** Calls etcd's JSON gateway, and returns the text of the response. */
async function post(address: string | undefined, path: string, body: object, token = ''): Promise<string> {
  const options = { method: 'POST', headers: { authorization: token }, body: JSON.stringify(body) };
  return (await fetch(`http://${address}/v3/${path}`, options)).text();
}

async function logIn(address: string | undefined): Promise<string> {
  const credentials = { name: 'ada', password: 'secret' };
  const tryOnce = async () => JSON.parse(await post(address, 'auth/authenticate', credentials)) as { token?: string };
  return until(async () => (await tryOnce().catch(() => undefined))?.token, 'a login');
}

test('renewals follow the old rule on all nodes until the format level is raised', async () => {
  const earlier = await buildOf(releases['0.2.0']);
  const cluster = new MixedCluster(await freePorts(3));
  const { endpoints, ids } = cluster;
  for (const id of ids) cluster.start(id, id === 'n1' ? earlier : root);
  const setup = await connectTo(endpoints);
  await setup.access.putRole({ name: 'a', grants: [{ prefix: 'a/', read: true, write: true }] });
  await setup.access.putUser({ name: 'ada', roles: ['a'], password: 'secret' });
  await setup.access.putUser({ name: 'bob' });
  await setup.access.putUser({ name: 'admin', roles: ['root'] });
  const [{ token }, bob] = [await setup.access.createToken('admin'), await setup.access.createToken('bob')];
  const admin = await connect({ endpoints, token, timeoutMs: waitTimeoutMs });
  onCleanup(() => admin.close());
  await admin.access.enable();
  const ada = await logIn(endpoints[1]);
  await post(endpoints[1], 'lease/grant', { ID: 7, TTL: 3_600 }, ada);
  await post(endpoints[1], 'lock/lock', { name: base64('a/lock'), lease: 7 }, ada);
  const renews = async (address: string, caller: string): Promise<boolean> =>
    (await post(address, 'lease/keepalive', { ID: 7 }, caller)).includes('"TTL"');
  const expectSameState = async (): Promise<void> => {
    const { nodes } = await agreedStatus(admin);
    expect(new Set(nodes.map(({ stateHash }) => stateHash ?? expect.fail('no state hash'))).size).toBe(1);
  };

  for (const leader of ['n1', 'n2']) {
    const { members } = JSON.parse(await post(endpoints[1], 'cluster/member/list', {}, token)) as {
      members: { ID: string; name: string }[];
    };
    const targetID = members.find(({ name }) => name === leader)?.ID;
    await until(async () => {
      await post(endpoints[1], 'maintenance/transfer-leadership', { targetID }, token);
      return (await admin.status()).leader === leader;
    }, `${leader} to lead`);
    await Promise.all([...endpoints, ...endpoints].map(logIn));
    for (const address of endpoints) await until(() => renews(address, bob.token), 'a renewal');

    const waiter = await admin.access.createToken('ada');
    const waiting = post(endpoints[2], 'lock/lock', { name: base64('a/lock') }, waiter.token);
    await until(async () => (await admin.count({ prefix: 'a/lock/' })) === 2, 'the waiter');
    await admin.access.revokeToken(waiter.id);
    expect(await waiting).toContain('invalid auth token');
    expect(await admin.count({ prefix: 'a/lock/' })).toBe(1);
    await expectSameState();
  }

  await cluster.replace('n1', root);
  await until(async () => (await admin.raiseFormat(10).catch(() => 0)) === 10, 'the upgrade');
  for (const address of endpoints) {
    const sliding = await logIn(address);
    expect([await renews(address, ada), await renews(address, sliding), await renews(address, bob.token)]).toEqual([
      true,
      true,
      false,
    ]);
  }
  await expectSameState();
});
