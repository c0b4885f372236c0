// Membership changes under write load lose and duplicate no acknowledged write. An invalid change is rejected
// with advice and has no effect.

import { writeFileSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { caOf, issued } from '../../certificates/helpers.js';
import { TinyServer } from '../../client/tiny-server.js';
import { until } from '../../waiting.js';
import { ChangingCluster, untilVoters } from '../../e2e/changing-cluster.js';
import { expectEachWriteOnce, Writer } from './counting-writer.js';
import {
  agreedStatus,
  connectTo,
  cleanUpAll,
  onCleanup,
  runCommand,
  temporaryDirectory,
  untilGone,
} from '../../e2e/processes.js';

afterEach(cleanUpAll);

test('a cluster survives growth, replacement of every node, loss of a minority, a move and shrinking', async () => {
  const cluster = await ChangingCluster.begin(12);
  // The clients are given only the address of the first node.
  const client = await connectTo(cluster.endpoints);
  const writers = new Map<string, Writer>();
  for (const name of ['a', 'b', 'c']) writers.set(name, new Writer(name, await connectTo(cluster.endpoints)));
  const allWrite = async (): Promise<void> => {
    await Promise.all([...writers.values()].map((writer) => writer.next()));
  };

  await allWrite();
  await Promise.all(['n2', 'n3', 'n4', 'n5'].map((name) => cluster.join(name)));
  await untilVoters(client, ['n1', 'n2', 'n3', 'n4', 'n5']);

  for (const number of [1, 2, 3, 4, 5]) {
    await cluster.join(`m${number}`, ['--replace', `n${number}`]);
    const old = await cluster.endsByItself(`n${number}`);
    expect(old?.stderr).toContain(`node n${number} was removed from the cluster`);
    await allWrite();
  }
  const names = ['m1', 'm2', 'm3', 'm4', 'm5'];
  await untilVoters(client, names);

  const lost = ['m2', 'm4'].map((name) => cluster.seats.get(name));
  for (const runningNode of lost) await cluster.lose(runningNode?.name ?? '');
  await allWrite();
  await Promise.all(
    lost.map(async (runningNode) => {
      const { name = '', address } = runningNode ?? {};
      await cluster.join(name, ['--replace', name], address);
    }),
  );
  await untilVoters(client, names);

  const address = cluster.newAddress();
  expect(await cluster.end('m3', 'SIGTERM')).toMatchObject({ code: 0 });
  await cluster.mustChange('move', 'm3', address);
  await cluster.start('m3', address, ['--address', address]);
  await untilVoters(client, names);
  // From here on, the address is stored in its data directory.
  expect(await cluster.end('m3', 'SIGTERM')).toMatchObject({ code: 0 });
  const again = await cluster.start('m3', address, []);
  expect(again.command.stdout()).toContain(`listens on ${address}`);
  await untilVoters(client, names);

  for (const name of ['m1', 'm5']) {
    await cluster.mustChange('remove', name);
    expect((await cluster.endsByItself(name))?.stderr).toContain('was removed from the cluster');
  }
  await untilVoters(client, ['m2', 'm3', 'm4']);
  await allWrite();

  await Promise.all([...writers.values()].map((writer) => writer.stop()));
  await expectEachWriteOnce(client, writers);
  const { nodes } = await agreedStatus(client);
  expect(nodes).toHaveLength(3);
  expect(new Set(nodes.map(({ stateHash }) => stateHash)).size).toBe(1);
  for (const name of ['m2', 'm3', 'm4']) expect(await cluster.end(name, 'SIGTERM')).toMatchObject({ code: 0 });
  await untilGone(cluster.pids);
});

/** A node whose certificates come from one CA tries to join a cluster that uses another. */
async function expectOtherCaRejected(cluster: ChangingCluster, address: string): Promise<void> {
  const server = await new TinyServer(0, { ...issued(caOf(), 'node/n1'), requestCert: true }).start();
  onCleanup(() => server.stop());
  const [ca, directory] = [caOf(), temporaryDirectory()];
  const [node, user] = [issued(ca, 'node/n4'), issued(ca, 'user/admin')];
  const file = JSON.stringify({ name: 'shop', tls: { folder: directory }, members: [{ id: 'n4', address }] });
  const files = { 'ca.crt': node.ca, 'node-n4.crt': node.cert, 'node-n4.key': node.key, 'n4.json': file };
  for (const [name, text] of Object.entries(files)) writeFileSync(`${directory}/${name}`, text, { mode: 0o600 });
  const flags = cluster.joinFlags('n4', address, ['--join', server.endpoint, '--cluster', `${directory}/n4.json`]);
  const environment = { KVORUM_CA: user.ca, KVORUM_CERT: user.cert, KVORUM_CERT_KEY: user.key };
  const { code, stderr } = await runCommand(['start', '--data-dir', `${directory}/n4`, ...flags], {
    environment,
  });
  expect(code, stderr).not.toBe(0);
  // The error must not be the generic one for an expired timeout.
  expect(stderr).toContain('no endpoint presented a certificate that this client trusts');
  expect(stderr).toMatch(/its CA is not trusted here; certificate: .*node n1, issued by/);
}

test('an invalid change is rejected with advice and has no effect', async () => {
  const cluster = await ChangingCluster.begin(8);
  const other = await ChangingCluster.begin(1);
  const client = await connectTo(cluster.endpoints);
  const [taken, isFree, unknown] = [cluster.endpoints[0] ?? '', cluster.newAddress(), cluster.newAddress()];
  const used = cluster.token();
  await cluster.join('n2', ['--token', used]);
  const { command } = await cluster.join('n3');
  await until(() => command.stderr().includes('caught up with the cluster at log index'), 'n3 to say so');
  await untilVoters(client, ['n1', 'n2', 'n3']);

  const refused = async (
    directory: string,
    flags: readonly string[],
    environment: Record<string, string> = {},
  ): Promise<string> => {
    const parts = ['start', '--data-dir', cluster.directoryOf(directory), ...flags];
    const { code, stderr } = await runCommand(parts, { environment });
    expect(code, stderr).not.toBe(0);
    return stderr;
  };
  const join = (name: string, address: string, flags: readonly string[] = []): string[] =>
    cluster.joinFlags(name, address, flags);
  const expired = cluster.token(1);
  const cases: [string, string, string[]][] = [
    ['silent', `${unknown}: connect ECONNREFUSED`, join('n4', isFree, ['--join', unknown])],
    ['name', 'choose another name (--node)', join('n1', isFree)],
    ['address', 'give the new node a different one (--address)', join('n4', taken)],
    ['used', 'the token was used by node n2', join('n4', isFree, ['--token', used])],
    ['expired', 'the token expired at', join('n4', isFree, ['--token', expired])],
    ['foreign', 'the token was not issued by this cluster', join('n4', isFree, ['--token', other.token()])],
    ['torn', 'copy the whole output', join('n4', isFree, ['--token', used.slice(0, -1)])],
    ['whom', 'there is no member n9', join('n4', isFree, ['--replace', 'n9'])],
  ];
  await Promise.all([
    ...cases.map(async ([directory, args, flags]) => expect(await refused(directory, flags)).toContain(args)),
    expectOtherCaRejected(cluster, isFree),
  ]);
  // No other member could connect to this node.
  const plain = await refused('plain', join('n4', isFree), { KVORUM_CA: 'ca.crt' });
  expect(plain).toContain('give it a cluster file with `name` and `tls`');
  // No node would respond.
  const file = cluster.directoryOf('secure.json');
  writeFileSync(file, JSON.stringify({ name: 'shop', tls: {}, members: [{ id: 'n4', address: isFree }] }));
  const unproved = await refused('unproved', join('n4', isFree, ['--cluster', file]));
  expect(unproved).toContain('also give a user certificate (KVORUM_CA');
  expect((await other.change('remove', 'n1')).stderr).toContain('add another one first');

  // Following the advice in the error succeeds in the same directory.
  await cluster.start('name', isFree, join('n4', isFree, ['--learner']));
  cluster.seats.get('name')?.command.child.kill('SIGSTOP');
  const lags = async (): Promise<boolean> => {
    const learner = (await client.members.list()).find(({ id }) => id === 'n4');
    return learner?.trouble.includes('not responding') === true;
  };
  await until(lags, 'the learner to be missed');
  expect((await cluster.change('promote', 'n4')).stderr).toContain('has not caught up');
  expect((await cluster.change('replace', 'n2', 'n4')).stderr).toContain('has not caught up');
  cluster.seats.get('name')?.command.child.kill('SIGCONT');
  await cluster.mustChange('remove', 'n4');
  expect((await cluster.endsByItself('name'))?.stderr).toContain('was removed from the cluster');

  await cluster.end('n3', 'SIGKILL');
  const misses = async (): Promise<boolean> =>
    (await client.members.list()).some(({ id, trouble }) => id === 'n3' && trouble !== '');
  await until(misses, 'n3 to be missed');
  expect((await cluster.change('remove', 'n2')).stderr).toContain('no majority of the');
  await client.put('still', 'writes');
  const members = await client.members.list();
  expect(members.map(({ id, role }) => [id, role])).toEqual(['n1', 'n2', 'n3'].map((id) => [id, 'voter']));
});
