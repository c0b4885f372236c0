// Pairs of ordinary events on real processes: a copy of a cluster whose membership has changed, old members beside
// a restored cluster, and corruption while a member is down.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { makeJoinToken } from '../../src/server/local-data-dir.js';
import { variants } from '../iterations.js';
import { buildOf, releases } from '../upgrade/builds.js';
import { until } from '../waiting.js';
import { freeAddress, names, OperatedCluster } from '../e2e/operated-cluster.js';
import { cleanUpAll, onCleanup } from '../e2e/processes.js';
import { retryWhileUnresponsive } from '../e2e/unresponsive.js';

afterEach(cleanUpAll);

/** Listens at the addresses, never responds, and returns the list of those that are dialed. */
async function occupy(addresses: readonly string[]): Promise<string[]> {
  const dialed: string[] = [];
  for (const address of addresses) {
    const server = createServer((socket) => {
      dialed.push(address);
      onCleanup(() => socket.destroy());
      socket.on('error', () => undefined);
    });
    await new Promise<void>((resolve) => server.listen(Number(address.split(':')[1]), '127.0.0.1', resolve));
    onCleanup(() => server.close());
  }
  return dialed;
}

async function expectOnlyListed(copy: OperatedCluster, dialed: readonly string[], voters = names): Promise<void> {
  await copy.untilVoters(voters);
  await copy.expectServing();
  const members = await copy.withClient((client) => client.members.list());
  expect(copy.endpoints).toEqual(expect.arrayContaining(members.map(({ address }) => address)));
  expect(dialed).toEqual([]);
}

describe('a copy at new addresses', () => {
  test('of a restored cluster with TLS serves alone, and can replace a member', async () => {
    const original = await OperatedCluster.begin({ isSecure: true });
    await original.restore();
    await original.untilVoters();
    const copy = await original.copy();
    const dialed = await occupy(original.endpoints);
    await copy.startAll();
    await expectOnlyListed(copy, dialed);
    await copy.replace('n3', 'n3', copy.listed.get('n3') ?? '');
    await expectOnlyListed(copy, dialed);
  });

  test('of a member that missed its own move serves alone', async () => {
    const original = await OperatedCluster.begin();
    const moved = await freeAddress();
    await original.stop('n2');
    await original.must('member', 'move', 'n2', moved);
    const copy = await original.copy();
    const dialed = await occupy([...original.endpoints, moved]);
    await copy.startAll();
    await expectOnlyListed(copy, dialed);
  });

  test('that keeps an address of the original sends no client there', async () => {
    const original = await OperatedCluster.begin();
    const copy = await original.copy();
    const [kept = '', own = ''] = [original.listed.get('n3'), copy.listed.get('n3')];
    copy.list('n3', kept);
    await original.startAll();
    await original.untilVoters();
    await copy.startAll(['n1', 'n2']);
    for (const name of ['n1', 'n2']) await copy.untilLogs(name, 'memberUnconfirmed');
    const endpoints = ['--endpoints', copy.listed.get('n1') ?? ''];
    await copy.must('put', 'staging', '1', ...endpoints);
    const status = await copy.must('status', ...endpoints);
    expect(status.stdout).toContain(`node n3 at ${kept} is not advertised to clients`);
    expect(status.stdout).not.toMatch(/^n3 /m);
    await original.untilVoters();
    expect(await original.withClient((client) => client.get('staging'))).toBeUndefined();

    await copy.stop('n1', 'n2');
    copy.list('n3', own);
    await copy.startAll();
    await copy.untilVoters();
    expect((await copy.must('status', ...endpoints)).stdout).toContain(own);
    const both = await copy.run('status', '--endpoints', [original.endpoints[0], copy.listed.get('n2')].join());
    expect([both.code, both.stderr]).toEqual([10, expect.stringContaining('two copies of one cluster')]);
  });

  test('of two members never dials the third, and adds no node that would', async () => {
    const original = await OperatedCluster.begin();
    const copy = await original.copy();
    copy.list('n3', original.listed.get('n3') ?? '');
    await copy.startAll(['n1', 'n2']);
    const endpoints = ['--endpoints', copy.listed.get('n1') ?? ''];
    await copy.must('put', 'staging', '1', ...endpoints);
    await original.start('n3');
    const token = makeJoinToken(copy.path('n1'));
    const joining = [
      '--node',
      'n4',
      '--data-dir',
      'n4',
      '--address',
      await freeAddress(),
      '--join',
      endpoints[1] ?? '',
    ];
    expect((await copy.run('start', ...joining, '--token', token)).stderr).toContain('this cluster may be a copy');
    await original.startAll(['n1', 'n2']);
    await original.untilVoters();
    expect(await original.withClient((client) => client.get('staging'))).toBeUndefined();
  });

  test('of two members is a move if the third follows', async () => {
    const cluster = await OperatedCluster.begin();
    await cluster.stop(...names);
    for (const name of ['n1', 'n2']) cluster.list(name, await freeAddress());
    await cluster.startAll();
    await cluster.untilVoters();
    const status = async () => (await cluster.run('status', '--endpoints', cluster.listed.get('n1') ?? '')).stdout;
    await until(async () => /^n3 /m.test(await status()), 'n1 to advertise n3');
  });

  test('refuses to start until its file lists every member', async () => {
    const original = await OperatedCluster.begin();
    const joined = await freeAddress();
    const voters = ['n1', 'n2', 'n4'];
    await original.replace('n3', 'n4', joined);
    await original.untilVoters(voters);
    const copy = await original.copy(voters);
    const dialed = await occupy([...original.endpoints, joined]);
    const { code, stderr } = await copy.launch('n1').result;
    expect([code, stderr]).toEqual([2, expect.stringMatching(/does not list n4 .*--addresses logged/)]);
    copy.list('n4', await freeAddress());
    await copy.startAll(voters);
    await expectOnlyListed(copy, dialed, voters);
  });

  test('of 0.2.0 after a move needs the flag, while the original starts as before', async () => {
    const original = await OperatedCluster.begin({ build: await buildOf(releases['0.2.0']) });
    const moved = await freeAddress();
    await original.stop('n2');
    await original.must('member', 'move', 'n2', moved);
    await original.start('n2', '--address', moved);
    await original.untilVoters();
    const copy = await original.copy();
    original.build = undefined;
    await original.startAll();
    await original.untilVoters();
    expect(original.running.get('n2')?.stdout()).toContain(`listens on ${moved}`);
    await original.stop(...names);

    const dialed = await occupy([...original.endpoints, moved]);
    expect((await copy.launch('n1').result).stderr).toContain('--addresses file');
    await copy.startAll(names, '--addresses', 'file');
    await expectOnlyListed(copy, dialed);
  });
});

test('a cluster of 0.2.0 whose file was edited before a move starts as before', async () => {
  const cluster = await OperatedCluster.begin({ build: await buildOf(releases['0.2.0']) });
  const moved = await freeAddress();
  await cluster.stop('n2');
  cluster.list('n2', await freeAddress());
  await cluster.must('member', 'move', 'n2', moved);
  await cluster.start('n2', '--address', moved);
  await cluster.untilVoters();
  await cluster.stop(...names);
  cluster.build = undefined;
  await cluster.startAll();
  await cluster.untilVoters();
  await cluster.untilLogs('n1', 'addressUndecided');
  expect(cluster.running.get('n2')?.stdout()).toContain(`listens on ${moved}`);
});

describe('old members', () => {
  test.each(variants(true, false))(
    'refuse to start beside a restore unless told to, with TLS: %s',
    async (isSecure) => {
      const cluster = await OperatedCluster.begin({ isSecure });
      await cluster.restore(['n1']);
      expect((await cluster.launch('n2').result).code).toBe(17);
      await cluster.stop('n1');
      expect((await cluster.launch('n2').result).code).toBe(17);
      await cluster.start('n1');
      await cluster.startAll(['n2', 'n3'], '--ignore-restored-cluster');
      await cluster.untilLogs('n1', 'otherClusterFound');
      const status = await retryWhileUnresponsive(() =>
        cluster.run('status', '--endpoints', cluster.endpoints[0] ?? ''),
      );
      expect([status.code, status.stderr]).toEqual([10, expect.stringContaining('two cluster ids')]);
      const doctor = await retryWhileUnresponsive(() => cluster.run('doctor', '--no-probe'));
      expect([doctor.code, doctor.stdout]).toEqual([15, expect.stringMatching(/critical: members.*two cluster ids/)]);
    },
  );

  test('that serve go on serving, and a restore elsewhere is reported only to a client of both', async () => {
    const cluster = await OperatedCluster.begin();
    await cluster.stop('n1');
    await cluster.expectServing();
    await cluster.must('backup', 'save', 'n1.backup', '--data-dir', 'n1');
    const drill = await OperatedCluster.plan();
    for (const name of ['n2', 'n3']) drill.list(name, cluster.listed.get(name) ?? '');
    await drill.start('n1', '--restore', cluster.path('n1.backup'));
    await cluster.start('n1');
    await cluster.untilVoters();
    await cluster.must('status');
    const both = await cluster.run('status', '--endpoints', [...cluster.endpoints, ...drill.endpoints].join());
    expect([both.code, both.stderr]).toEqual([10, expect.stringContaining('belongs to cluster')]);

    await cluster.stop('n1');
    cluster.moveAside('n1');
    await cluster.start('n1', '--restore', 'n1.backup');
    for (const name of ['n2', 'n3']) await cluster.untilLogs(name, 'otherClusterFound');
    // The client library would switch to the restored cluster.
    const put = () => fetch(`http://${cluster.listed.get('n2')}/v1/kv/still`, { method: 'PUT', body: 'serving' });
    await until(async () => (await put()).ok, 'the old majority to accept a write');
    expect([...cluster.running.values()].map(({ child }) => child.exitCode)).toEqual([null, null, null]);
  });

  test('start although an address never responds', async () => {
    const cluster = await OperatedCluster.begin();
    await cluster.stop(...names);
    await occupy(cluster.endpoints.slice(0, 1));
    await cluster.startAll(['n2', 'n3']);
    await cluster.expectServing();
  });
});

describe('a scrub that finds corruption on the leader while a member is down', () => {
  const marker = 'a value that nobody reads';

  function corrupt(directory: string, pattern: RegExp): boolean {
    return readdirSync(directory).some((name) => {
      const bytes = pattern.test(name) ? readFileSync(join(directory, name)) : Buffer.alloc(0);
      const at = bytes.indexOf(marker);
      if (at === -1) return false;
      writeFileSync(join(directory, name), bytes.fill('c', at, at + 1).subarray(0, at + 1), { flag: 'r+' });
      return true;
    });
  }

  test.each([
    ['log', 'wal', /\.wal$/, 200],
    ['store', 'db/history', /\.ldb$/, 503],
  ])('in the %s keeps the quorum, and repairs the node later', async (_what, path, pattern, readStatus) => {
    const cluster = await OperatedCluster.begin({ settings: { scrub: { intervalMs: 500 } } });
    await cluster.withClient((client) => client.put('cold', marker));
    await cluster.untilVoters();
    // A clean restart moves the value into a table.
    cluster.running.get('n2')?.child.kill('SIGTERM');
    await cluster.running.get('n2')?.result;
    await cluster.start('n2');
    await cluster.untilVoters();
    await cluster.withClient((client) => until(() => client.members.transfer('n2').then(() => true), 'n2 to lead'));
    await cluster.stop('n3');
    expect(corrupt(cluster.path('n2', path), pattern)).toBe(true);
    await cluster.untilLogs('n2', 'repairPostponed');
    await cluster.withClient((client) => until(async () => (await client.status()).leader === 'n1', 'n1 to lead'));
    await cluster.expectServing();
    const response = await fetch(`http://${cluster.listed.get('n2')}/v1/kv/cold`);
    expect([response.status, (await response.text()) === marker]).toEqual([readStatus, readStatus === 200]);

    await cluster.start('n3');
    expect((await cluster.running.get('n2')?.result)?.stderr).toContain('damageNoted');
    await cluster.start('n2');
    await cluster.untilVoters();
    await cluster.withClient(async (client) => expect((await client.get('cold'))?.text()).toBe(marker));
  });
});
