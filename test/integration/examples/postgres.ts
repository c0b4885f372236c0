// examples/postgres against a real PostgreSQL server.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { join } from 'node:path';
import pg from 'pg';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { task } from '../../../src/kit/index.js';
import { runCommand, startProgram, startSingleNode, untilPrints } from '../../e2e/processes.js';
import { until } from '../../waiting.js';
import { examples, numbers, type Rig } from './rig.js';
import { startPostgres } from './servers.js';

export function postgresSuite(rig: Rig, path: string): void {
  let server: Awaited<ReturnType<typeof startPostgres>>;
  let pool: pg.Pool;
  let environment: Record<string, string>;
  const column = async (text: string): Promise<unknown[]> => (await pool.query({ text, rowMode: 'array' })).rows.flat();
  const rows = async () => (await column("SELECT id || '=' || value FROM users_copy ORDER BY id")).join();
  const untilRows = (expected: string) => until(async () => (await rows()) === expected, `the rows ${expected}`);
  const prepared = () => column('SELECT gid FROM pg_prepared_xacts');

  beforeAll(async () => {
    server = await startPostgres(path);
    environment = { DATABASE_URL: server.address };
    pool = new pg.Pool({ connectionString: server.address }).on('error', () => undefined);
    await pool.query(readFileSync(join(examples, 'postgres/schema.sql'), 'utf8'));
  });
  afterEach(() => rig.killAll());
  afterAll(async () => {
    await pool?.end();
    await server?.stop();
  });

  test('the copy follows puts and deletes, although it is killed and its position is compacted', async () => {
    const command = ['postgres/copy.js'];
    await rig.kv.batch(['1', '2'].map((id) => ({ put: `users/${id}`, value: 'a' })));
    await rig.crash(command, environment, { to: 'server', marker: 'COMMIT', request: 'lost' });
    expect(await rows()).toBe('');
    rig.start(command, environment);
    rig.start(command, environment);
    await untilRows('1=a,2=a');
    await rig.kv.batch([{ delete: 'users/1' }, { put: 'users/2', value: '\0kv\x02b' }]);
    await untilRows('2=b');
    await rig.killAll();
    await rig.kv.delete('users/2');
    await rig.kv.compact((await rig.kv.put('users/3', 'c')).revision);
    rig.start(command, environment);
    await untilRows('3=c');
  });

  test('the copy gets the changes that it missed before a switch-over to a mirror', async () => {
    const target = await startSingleNode();
    await rig.kv.delete({ prefix: 'users/' });
    for (const id of '1212121212') await rig.kv.put(`users/${id}`, 'a');
    rig.start(['postgres/copy.js'], environment);
    await untilRows('1=a,2=a');
    await rig.killAll();
    await rig.kv.batch([{ put: 'users/1', value: 'b' }, { delete: 'users/2' }, { put: 'users/3', value: 'b' }]);
    const command = ['mirror', '--to', target.cluster.endpoints.join(), '--switch-over', '--quiet-period', '1ms'];
    expect(await runCommand(command, { environment: rig.nodes.environment })).toMatchObject({ code: 0 });
    rig.start(['postgres/copy.js'], { ...environment, ...target.environment });
    await target.client.put('users/4', 'c');
    await untilRows('1=b,3=b,4=c');
  });

  test('every committed outbox row is published once, although the relay is killed and a row commits late', async () => {
    const command = ['postgres/outbox.js'];
    const signup = (n: number) => ({ email: `user-${n}@example.com` });
    const insert = (client: pg.Pool | pg.PoolClient, data: unknown) =>
      client.query("INSERT INTO outbox (type, data) VALUES ('SignedUp', $1)", [data]);
    const late = await pool.connect();
    try {
      await late.query('BEGIN');
      await insert(late, signup(31));
      await insert(pool, { email: 7 });
      for (const n of numbers(1, 30)) await insert(pool, signup(n));

      await rig.crash(command, environment, { to: 'kvorum', marker: 'user-10@', request: 'lost' });
      await rig.crash(command, environment, { to: 'kvorum', marker: 'user-20@', request: 'delivered' });
      rig.start(command, environment);
      rig.start(command, environment);
      await rig.untilEvents('signups/', 30);
      await late.query('COMMIT');
    } finally {
      late.release(true);
    }
    await until(
      async () => (await column('SELECT id FROM outbox WHERE error IS NULL')).length === 0,
      'an empty outbox',
    );
    expect(await rig.eventsOf('signups/', 'SignedUp')).toEqual(numbers(1, 31).map(signup));
    expect(await column('SELECT error FROM outbox')).toEqual([expect.stringContaining('data.email')]);
  });

  test('the relay replaces a connection that falls silent, and one that never responds', async () => {
    const target = new URL(server.address);
    const sockets: Socket[] = [];
    let connections = 0;
    const proxy = createServer((inbound) => {
      sockets.push(inbound.on('error', () => undefined));
      if (++connections === 2) return;
      const outbound = connect(Number(target.port), target.hostname).on('error', () => undefined);
      sockets.push(outbound);
      inbound.pipe(outbound).pipe(inbound);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => {
      for (const socket of sockets) socket.destroy();
      proxy.close();
    });
    const url = Object.assign(new URL(target), { port: (proxy.address() as AddressInfo).port });
    const relayed = await rig.kv.count({ prefix: 'signups/e/' });
    const insert = () =>
      pool.query("INSERT INTO outbox (type, data) VALUES ('SignedUp', $1)", [{ email: 'ada@example.com' }]);

    rig.start(['postgres/outbox.js'], { DATABASE_URL: url.href });
    await insert();
    await rig.untilEvents('signups/', relayed + 1);
    for (const socket of sockets) socket.unpipe();
    await insert();
    await until(() => connections >= 2, 'a second connection');
    await rig.untilEvents('signups/', relayed + 2);
    await until(
      async () => (await column('SELECT id FROM outbox WHERE error IS NULL')).length === 0,
      'an empty outbox',
    );
    expect(await rig.kv.count({ prefix: 'signups/e/' })).toBe(relayed + 2);
  });

  test('a transfer commits on both sides or on neither, wherever the worker is killed', async () => {
    const command = ['postgres/two-phase.js'];
    const transfers = task(rig.kv, 'transfers/', { input: z.any() });
    const start = (id: string, cents: number, account = 'shop') =>
      transfers.start({ wallet: 'ada', account, cents }, { id });
    const crashAt = (statement: string, id: string, request: 'lost' | 'delivered') =>
      rig.crash(command, environment, { to: 'server', marker: `${statement} 'transfers/${id}#`, request });
    await pool.query("INSERT INTO accounts (name) VALUES ('shop')");
    await rig.kv.put('wallets/ada', '1000');

    const first = await start('first', 1);
    await crashAt('PREPARE TRANSACTION', 'first', 'lost');
    await crashAt('PREPARE TRANSACTION', 'first', 'delivered');
    await until(async () => (await prepared()).length === 1, 'the prepared transaction');
    await crashAt('COMMIT PREPARED', 'first', 'lost');
    expect(await first.status()).toMatchObject({ decision: 'confirm' });
    await server.crash();
    await crashAt('COMMIT PREPARED', 'first', 'delivered');
    const tooMuch = await start('too-much', 5_000);
    await crashAt('ROLLBACK PREPARED', 'too-much', 'lost');

    await pool.query(
      "BEGIN; INSERT INTO accounts VALUES ('ghost', 7); PREPARE TRANSACTION 'transfers/gone#0.0.credit'",
    );
    const worker = rig.start(command, environment);
    await untilPrints(worker, /rolled back the abandoned transaction "transfers\/gone#/);
    await expect(tooMuch.result()).rejects.toThrow('has only 999 cents');
    const others = await Promise.all([start("it's", 10), start('a#b', 100)]);
    await Promise.all([first, ...others].map((handle) => handle.result()));
    await expect((await start('nowhere', 1, 'none')).result()).rejects.toThrow('there is no account none');
    await expect((await start('x'.repeat(300), 1)).result()).rejects.toThrow('exceeds 199 bytes');

    expect(await column('SELECT name, cents::int FROM accounts')).toEqual(['shop', 111]);
    expect((await rig.kv.get('wallets/ada'))?.text()).toBe('889');
    expect(await prepared()).toEqual([]);
  });

  test('the participant refuses a prepare after its rollback, and the opposite of a decision', async () => {
    const program = `
      import { commit, prepare, rollBack } from './participant.js';
      const print = (error) => console.log(error.message);
      await rollBack('a');
      await prepare('a', () => undefined).catch(print);
      await commit('a').catch(print);
      await prepare('b', () => undefined);
      await commit('b');
      await prepare('b', () => console.log('applied twice'));
      await rollBack('b').catch(print);
      process.exit();`;
    const { stdout } = await startProgram(process.execPath, ['--input-type=module', '--eval', program], {
      cwd: join(examples, 'postgres'),
      environment: { ...rig.nodes.environment, ...environment },
    }).result;
    expect(stdout.trimEnd().split('\n')).toEqual([
      'a was already rolled back',
      'a cannot be committed: it was rolled back',
      'b cannot be rolled back: it was committed',
    ]);
  });
}
