// A node of an earlier release was killed while services used it. This release must honour its credentials and etcd
// state, and finish the kit's interrupted work, on the data directory and on its backup. Every handler increments a
// counter in its transaction, so the counters show work that was repeated or lost.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { z } from 'zod';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { log, migrate, once, task, type Migration } from '../../src/kit/index.js';
import { unpackFixture } from './fixtures.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { cleanUpAll, onCleanup, runCommand, startCommand, temporaryDirectory } from '../e2e/processes.js';

interface Recorded {
  readonly passwords: { root: string; legacy: string };
  readonly tokens: { shop: string; late: string; revoked: string };
  readonly table: object;
  readonly etcd: object[];
  readonly lease: { ID: string; TTL: string };
  readonly events: { id: string; stream?: string; position: string; data: { n: number } }[];
  readonly mail: Record<string, object>;
  readonly stepIds: Record<string, string>;
}

/** The fixture's records date from 2020, and must not expire during the test. */
const keepMs = 100 * 365 * 86_400_000;
const base64 = (text: string): string => Buffer.from(text).toString('base64');
const onceEach = (names: readonly (string | number)[]): object => Object.fromEntries(names.map((name) => [name, 1]));

const sources = ['0.2.0', '0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0', '0.9.0'].flatMap((version) => [
  [version, 'data directory'],
  [version, 'backup'],
]);

describe.each(sources)('the services of %s, from its %s', (version, source) => {
  const isRestored = source === 'backup';
  let recorded: Recorded;
  let address: string;
  let admin: KvorumClient;
  let kv: KvorumClient;

  async function connectWith(token: string): Promise<KvorumClient> {
    const client = await connect({ endpoints: [address], token, timeoutMs: waitTimeoutMs });
    onCleanup(() => client.close());
    return client;
  }

  async function counters(group: string): Promise<Record<string, number>> {
    const prefix = `shop/n/${group}`;
    const entries = await kv.range({ prefix }).all();
    return Object.fromEntries(entries.map((one) => [one.keyText.slice(prefix.length), Number(one.text())]));
  }

  beforeAll(async () => {
    const cwd = temporaryDirectory();
    recorded = unpackFixture<Recorded>(`services-${version}`, cwd);
    address = `127.0.0.1:${(await freePorts(1)).join()}`;
    const cluster = { members: [{ id: 'n1', address }], wal: { segmentBytes: 65_536 } };
    writeFileSync(join(cwd, 'cluster.json'), JSON.stringify(cluster));
    const data = isRestored ? ['restored', '--restore', 'services.backup'] : ['n1'];
    startCommand(['start', '--cluster', 'cluster.json', '--node', 'n1', '--data-dir', ...data], { cwd });
    await until(async () => (await fetch(`http://${address}/readyz`)).ok, 'the node to be ready');
    const input = `${recorded.passwords.root}\n`;
    const login = await runCommand(['access', 'login', 'root', '--endpoints', address], { input });
    expect(login.code, login.stderr).toBe(0);
    admin = await connectWith(login.stdout.trim());
    kv = await connectWith(isRestored ? (await admin.access.createToken('shop')).token : recorded.tokens.shop);
  });
  afterAll(cleanUpAll);

  test('keep their users, roles and grants; tokens survive only in the data directory', async () => {
    expect(await admin.access.table()).toMatchObject({ isEnabled: true, ...recorded.table });
    expect((await kv.get('config/currency'))?.text()).toBe('EUR');
    await expect(kv.put('config/currency', 'USD')).rejects.toMatchObject({ code: 'DENIED' });
    await expect(kv.get('etcd/plain')).rejects.toMatchObject({ code: 'DENIED' });
    const { shop, late, revoked } = recorded.tokens;
    const statuses = [shop, late, revoked, undefined].map(async (token) => {
      const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
      return (await fetch(`http://${address}/v1/kv/config/currency`, { headers })).status;
    });
    expect(await Promise.all(statuses)).toEqual(isRestored ? [401, 401, 401, 401] : [200, 200, 401, 401]);
  });

  test('keep the password, keys and lease of an etcd client', async () => {
    let authorization = '';
    const call = async <T>(path: string, request: object): Promise<T> => {
      const headers = authorization === '' ? {} : { authorization };
      const options = { method: 'POST', headers, body: JSON.stringify(request) };
      return (await (await fetch(`http://${address}/v3/${path}`, options)).json()) as T;
    };
    const credentials = { name: 'legacy', password: recorded.passwords.legacy };
    authorization = (await call<{ token: string }>('auth/authenticate', credentials)).token;
    const wide = { value: base64('w'.repeat(1_200_000)) };
    const small = isRestored ? [{ key: base64('etcd/plain'), value: base64('two') }] : recorded.etcd;
    const range = { key: base64('etcd/'), range_end: base64('etcd0') };
    expect(await call('kv/range', range)).toMatchObject({ kvs: [...small, wide] });
    expect(await call('lease/timetolive', { ID: recorded.lease.ID, keys: true })).toMatchObject(
      isRestored ? { TTL: '-1' } : { grantedTTL: recorded.lease.TTL, keys: [base64('etcd/leased')] },
    );
  });

  test('resume a follower and a subscription that were both handling the sixth event', async () => {
    const numbered = z.object({ n: z.number() });
    const Noted = { schema: numbered, codec: 'msgpack', version: 2, upgrade: () => ({ n: -1 }) } as const;
    const orders = log(kv, 'shop/orders/', { Placed: numbered, Noted });
    const follower = orders.follow('sold', {
      Placed: ({ data }, { tx }) => tx.increment(`shop/n/sold/${data.n}`),
      Noted: ({ data }, { tx }) => tx.increment(`shop/n/sold/${data.n}`),
    });
    const subscription = orders.on(
      'receipts',
      {
        Placed({ data }, { tx }) {
          tx.increment(`shop/n/receipt/${data.n}`);
          return `receipt ${data.n}`;
        },
      },
      { keepMs },
    );
    const placed = recorded.events.filter(({ stream }) => stream !== undefined);
    for (const { id, data } of placed)
      expect(await orders.tasks('receipts').handle(id).result()).toBe(`receipt ${data.n}`);
    await follower.reached(recorded.events.at(-1)?.position ?? '', { timeoutMs: waitTimeoutMs });
    await Promise.all([follower.close(), subscription.close()]);
    expect(await counters('sold/')).toEqual(onceEach(recorded.events.map(({ data }) => data.n)));
    expect(await counters('receipt/')).toEqual(onceEach(placed.map(({ data }) => data.n)));
  });

  test('run the waiting tasks in order, and remember finished tasks and idempotency keys', async () => {
    const mail = task(kv, 'shop/mail/', { input: z.object({ to: z.string() }), keepMs });
    for (const [id, status] of Object.entries(recorded.mail))
      if (id !== 'due') expect(await mail.handle(id).status()).toMatchObject(status);
    const order = new Set<string>();
    const worker = mail.work(({ to }, { tx }) => {
      order.add(to);
      tx.increment(`shop/n/mail/${to}`);
      return `sent to ${to}`;
    });
    const sent = ['done', 'due', 'queued-1', 'queued-2', 'queued-3', 'dead', 'behind'];
    for (const id of sent) {
      if (id === 'dead') expect(await mail.handle(id).retry()).toBe(true);
      expect(await mail.handle(id).result()).toBe(`sent to ${id}`);
    }
    await worker.close();
    expect([...order].filter((id) => id !== 'due')).toEqual(sent.slice(2));
    expect(await counters('mail/')).toEqual(onceEach(sent));
    expect(await mail.list('delayed').all()).toMatchObject([{ id: 'distant' }]);
    const request = once(kv, 'shop/requests/', { keepMs });
    expect(await request('request-7', { amount: 50 }, () => 'repeated')).toBe('recorded');
  });

  test('finish sagas that stopped between two steps, two confirms and two undos', async () => {
    const checkout = task(kv, 'shop/checkout/', { input: z.object({ name: z.string() }), keepMs });
    const calls = new Set<string>();
    const ids: Record<string, string> = {};
    const worker = checkout.work(async ({ name }, { step }) => {
      for (const part of ['reserve', 'pay', 'ship']) {
        const record = (action: string, id: string): string => {
          calls.add(`${name}/${part}/${action}`);
          ids[`${name}/${part}`] = id;
          return `shop/n/saga/${name}/${part}/${action}`;
        };
        await step(part, {
          run: ({ tx, id }) => void tx.increment(record('run', id)),
          confirm: ({ tx, id }) => void tx.increment(record('confirm', id)),
          undo: ({ tx, id }) => void tx.increment(record('undo', id)),
        });
      }
    });
    worker.on('error', () => undefined);
    const before = Object.keys(await counters('saga/'));
    for (const id of ['between', 'confirming']) await checkout.handle(id).result();
    await expect(checkout.handle('undoing').result()).rejects.toMatchObject({ state: 'dead' });
    await worker.close();
    const remaining = [
      ...['pay/run', 'ship/run', 'reserve/confirm', 'pay/confirm', 'ship/confirm'].map((s) => `between/${s}`),
      'confirming/pay/confirm',
      'confirming/ship/confirm',
      'undoing/reserve/undo',
    ];
    expect(calls).toEqual(new Set(remaining));
    expect(await counters('saga/')).toEqual(onceEach([...before, ...remaining]));
    // Other systems have seen these ids as idempotency keys.
    expect({ ...recorded.stepIds, ...ids }).toMatchObject(recorded.stepIds);
  });

  test('resume a migration in its second page', async () => {
    const counted = (id: string): Migration => ({
      id,
      up: ({ tx }) => tx.increment(`shop/n/migration/${id}`),
    });
    const paged: Migration = {
      id: 'paged',
      up: ({ each }) => each({ prefix: 'shop/members/' }, (_, { tx }) => tx.increment('shop/n/migration/paged')),
    };
    const migrations = [{ ...counted('first'), checksum: 'abc' }, counted('second'), paged, counted('next')];
    expect((await migrate(kv, 'shop/migrations/', migrations)).applied).toEqual(['paged', 'next']);
    expect(await counters('migration/')).toEqual({ first: 1, second: 1, paged: 150, next: 1 });
  });
});
