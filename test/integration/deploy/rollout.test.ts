// Installs and upgrades the chart with Helm, against the StatefulSet and Job controllers of Kubernetes. The pods
// are local processes. Each test starts with a new control plane.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { ConnectOptions, KvorumClient } from '../../../src/client/index.js';
import {
  cleanUpAll,
  connectTo,
  runCommand,
  startProgram,
  startSingleNode,
  temporaryDirectory,
  type CommandResult,
} from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { KubeApiserver } from '../kube-apiserver.js';
import { describeWithProgram, findProgram } from '../programs.js';
import { chartPath } from './chart.js';
import { Kubelet, type Pod } from './kubelet.js';

const api = '/api/v1/namespaces/default';
const plain = { tls: { enabled: false }, insecure: true };
const members = 'app.kubernetes.io/name=kvorum';

let server: KubeApiserver;
let kubelet: Kubelet;

function run(program: string, args: readonly string[], input = ''): Promise<CommandResult> {
  return startProgram(findProgram(program) ?? program, args, { input, environment: server.environment }).result;
}

async function succeeds(running: Promise<CommandResult>): Promise<string> {
  const { code, stdout, stderr } = await running;
  expect(code, stderr + [...kubelet.logs].join('\n').slice(-4_000)).toBe(0);
  return stdout;
}

const helm = (verb: 'install' | 'upgrade', values: object): Promise<CommandResult> =>
  run('helm', [verb, 'kvorum', chartPath, '--values', '-'], JSON.stringify(values));
const kubectl = (line: string): Promise<string> => succeeds(run('kubectl', line.split(' ')));
const connect = (tls?: ConnectOptions['tls']): Promise<KvorumClient> =>
  connectTo([kubelet.address(0), kubelet.address(1), kubelet.address(2)], tls);

async function podUids(): Promise<string[]> {
  const { body } = await server.request<{ items: Pod[] }>('GET', `${api}/pods?labelSelector=${members}`);
  return body.items.map(({ metadata }) => metadata.uid);
}

/** Waits until this many pods are ready, all of the StatefulSet's newest revision. */
async function untilRolledOut(replicas = 3): Promise<void> {
  interface StatefulSet {
    readonly metadata: { generation: number };
    readonly status: { observedGeneration: number; updateRevision: string; replicas: number };
  }
  const isDone = async (): Promise<boolean> => {
    const path = '/apis/apps/v1/namespaces/default/statefulsets/kvorum';
    const { metadata, status } = (await server.request<StatefulSet>('GET', path)).body;
    const uids = await podUids();
    const updated = kubelet.readyPods.filter(
      ({ metadata: { uid, labels } }) =>
        uids.includes(uid) && labels['controller-revision-hash'] === status.updateRevision,
    );
    return status.observedGeneration === metadata.generation && uids.length === replicas && updated.length === replicas;
  };
  await until(isDone, 'the rollout', () => [...kubelet.logs].map(([name, log]) => `${name}: ${log.slice(-1_500)}`));
}

async function untilVoters(client: KvorumClient, count: number): Promise<void> {
  const isDone = async (): Promise<boolean> => {
    const { voters, learners, unavailable } = await client.status();
    return voters?.length === count && learners?.length === 0 && unavailable?.length === 0;
  };
  await until(isDone, `${count} voters`);
}

async function expectRefusal(values: object, reason: string): Promise<void> {
  const before = await podUids();
  const settings = await kubectl('get configmap kvorum --output jsonpath={.data}');
  expect(await helm('upgrade', values)).toMatchObject({ code: 1, stderr: expect.stringContaining('pre-upgrade') });
  expect([...kubelet.logs.values()].join()).toContain(reason);
  expect(await podUids()).toEqual(before);
  expect(await kubectl('get configmap kvorum --output jsonpath={.data}')).toBe(settings);
}

async function admit(name: string, via: string): Promise<void> {
  const token = await succeeds(kubelet.exec(via, ['member', 'token', '--data-dir', '/var/lib/kvorum/data']));
  await server.request('PATCH', `${api}/secrets/kvorum-join`, { stringData: { [name]: token } });
}

async function loseVolumes(...names: string[]): Promise<void> {
  for (const name of names) kubelet.hold(name);
  await kubectl(`delete pvc ${names.map((name) => `data-${name}`).join(' ')}`);
  await kubectl(`delete pod ${names.join(' ')} --wait=false`);
  await until(async () => (await podUids()).length === 3, 'new pods');
  for (const name of names) kubelet.release(name);
}

/** Creates secrets without `ca.crt`, and the bundle `roots`. Returns the files of a client. */
async function createCertificates(): Promise<ConnectOptions['tls']> {
  const cwd = temporaryDirectory();
  for (const line of ['init kvorum', 'node kvorum-0 kvorum-1 kvorum-2', 'user admin']) {
    await succeeds(runCommand(['cert', ...line.split(' ')], { cwd }));
  }
  const read = (name: string): string => readFileSync(join(cwd, 'certs', name), 'utf8');
  for (const owner of ['0', '1', '2', 'client']) {
    const file = owner === 'client' ? 'user-admin' : `node-kvorum-${owner}`;
    const stringData = { 'tls.crt': read(`${file}.crt`), 'tls.key': read(`${file}.key`) };
    await server.request('POST', `${api}/secrets`, { metadata: { name: `kvorum-${owner}-tls` }, stringData });
  }
  await server.request('POST', `${api}/configmaps`, { metadata: { name: 'roots' }, data: { pem: read('ca.crt') } });
  return { ca: read('ca.crt'), cert: read('user-admin.crt'), key: read('user-admin.key') };
}

const withBundle = { tls: { caBundle: { configMap: 'roots', key: 'pem' } } };

describeWithProgram('kube-controller-manager', 'the chart under real controllers', (controllerManager) => {
  beforeEach(async () => {
    server = await KubeApiserver.start(findProgram('kube-apiserver') ?? 'kube-apiserver');
    const controllers = '--controllers=statefulset,job,garbagecollector,pvc-protection';
    const flags = [`--kubeconfig=${server.kubeconfig}`, controllers, '--leader-elect=false', '--secure-port=0'];
    startProgram(controllerManager, flags, { environment: server.environment });
    kubelet = new Kubelet(server, await freePorts(10));
  });

  afterEach(cleanUpAll);

  test('an upgrade is refused while a member is down, and replaces the pods once it is back', async () => {
    await succeeds(helm('install', plain));
    await untilRolledOut();
    const client = await connect();
    const changed = { ...plain, logLevel: 'warn' };
    kubelet.hold('kvorum-0');
    await until(() => kubelet.readyPods.length === 2, 'two ready pods');
    await expectRefusal(changed, 'tolerates no failure, so a restart would stop it: start or replace kvorum-0');
    kubelet.release('kvorum-0');
    await untilVoters(client, 3);
    const before = await podUids();
    await succeeds(helm('upgrade', changed));
    let [isDone, writes] = [false, 0];
    const rollout = untilRolledOut().finally(() => (isDone = true));
    await Promise.all([
      rollout,
      until(async () => (await client.put(`key/${writes++}`, 'value'), isDone), 'the writes'),
    ]);
    expect(await client.count({ prefix: 'key/' })).toBe(writes);
    expect((await podUids()).filter((uid) => before.includes(uid))).toEqual([]);

    // With the override, the controller stops a healthy pod although another is down.
    kubelet.hold('kvorum-0');
    await until(() => kubelet.readyPods.length === 2, 'two ready pods');
    const [, , last = ''] = await podUids();
    await succeeds(helm('upgrade', { ...plain, skipUpgradeCheck: true }));
    await until(async () => !(await podUids()).includes(last), 'the replacement of the last pod');
  });

  test('replicas grow to five, and shrink only after the members are removed', async () => {
    await succeeds(helm('install', plain));
    await untilRolledOut();
    const client = await connect();
    for (const name of ['kvorum-3', 'kvorum-4']) await admit(name, 'kvorum-0');
    await succeeds(helm('upgrade', { ...plain, replicas: 5 }));
    await untilRolledOut(5);
    await untilVoters(client, 5);
    await expectRefusal(plain, 'would leave members without a node: kvorum-3, kvorum-4');
    for (const name of ['kvorum-4', 'kvorum-3']) await client.members.remove(name);
    await succeeds(helm('upgrade', plain));
    await untilRolledOut();
    await untilVoters(client, 3);
  });

  test('the documented steps resize the volumes and switch TLS on', async () => {
    await succeeds(helm('install', plain));
    await untilRolledOut();
    await (await connect()).put('key', 'value');
    const before = await podUids();
    const larger = { persistence: { size: '40Gi' } };
    await kubectl('delete statefulset kvorum --cascade=orphan');
    await succeeds(helm('upgrade', { ...plain, ...larger }));
    await untilRolledOut();
    expect(await podUids()).toEqual(before);

    const tls = await createCertificates();
    await succeeds(helm('upgrade', { ...withBundle, ...larger }));
    await kubectl('delete pod kvorum-0 kvorum-1');
    await untilRolledOut();
    expect((await (await connect(tls)).get('key'))?.text()).toBe('value');
    await succeeds(helm('upgrade', { ...withBundle, ...larger }));
  });

  test('a restore runs once, whichever volumes are lost later', async () => {
    const [path, identity, source] = [temporaryDirectory(), await generateX25519Identity(), await startSingleNode()];
    await source.client.put('key', 'saved');
    const save = ['backup', 'save', join(path, 'b.age'), '--recipient', await identityToRecipient(identity)];
    await succeeds(runCommand(save, { environment: source.environment }));
    await server.request('POST', `${api}/secrets`, { metadata: { name: 'age' }, stringData: { identity } });
    const values = {
      ...withBundle,
      extraVolumes: [{ name: 'backups', hostPath: { path } }],
      restore: { volume: 'backups', file: 'b.age', identitySecret: 'age' },
    };
    const client = await connect(await createCertificates());
    await succeeds(helm('install', values));
    await untilRolledOut();
    await untilVoters(client, 3);
    expect((await client.get('key'))?.text()).toBe('saved');
    await client.put('key', 'newer');
    writeFileSync(join(path, 'other.age'), '');
    const other = await helm('upgrade', { ...values, restore: { ...values.restore, file: 'other.age' } });
    expect(other.stderr).toContain('a restore needs empty volumes');

    const untilRefused = (): Promise<unknown> =>
      until(() => kubelet.logs.get('kvorum-0')?.includes('the backup was restored before') === true, 'the refusal');
    await loseVolumes('kvorum-0');
    await untilRefused();
    await admit('kvorum-0', 'kvorum-1');
    await untilRolledOut();
    await untilVoters(client, 3);
    expect((await client.get('key'))?.text()).toBe('newer');

    await server.request('PATCH', `${api}/secrets/kvorum-join`, { data: null });
    kubelet.logs.clear();
    await loseVolumes('kvorum-0', 'kvorum-1', 'kvorum-2');
    await untilRefused();
    expect(kubelet.readyPods).toEqual([]);
  });
});
