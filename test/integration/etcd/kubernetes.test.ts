// kube-apiserver keeps serving, and its watchers miss nothing, while the kvorum leader is killed.
// KVORUM_TEST_LEADER_KILLS sets the number of kills.

import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, test } from 'vitest';
import {
  cleanUpAll,
  currentLeader,
  onCleanup,
  startCluster,
  untilAllCaughtUp,
  type TestCluster,
} from '../../e2e/processes.js';
import { AbortWait, aWhile, testTimeoutMs, until } from '../../waiting.js';
import { describeChartOnServer } from '../deploy/chart-on-server.js';
import { KubeApiserver } from '../kube-apiserver.js';
import { describeWithProgram } from '../programs.js';
import { expectServiceAccountLogin } from './service-account.js';

interface KubeObject {
  readonly metadata: { readonly name: string; readonly resourceVersion: string };
}

interface KubeList {
  readonly metadata: {
    readonly resourceVersion: string;
    readonly continue?: string;
    readonly remainingItemCount?: number;
  };
  readonly items: readonly KubeObject[];
}

const kills = Number(process.env['KVORUM_TEST_LEADER_KILLS'] ?? 1);
const timeout = testTimeoutMs * Math.max(1, kills);
const objectsPerPhase = 5;

/** kube-apiserver serves watches of ConfigMaps from its cache, and passes those of Secrets on to kvorum. */
const collections = ['configmaps', 'secrets'].map((resource) => `/api/v1/namespaces/default/${resource}`);

let kvorum: TestCluster;
let kube: KubeApiserver;

afterAll(cleanUpAll);

const eventOf = (type: string, { metadata }: KubeObject): string =>
  `${type} ${metadata.name} ${metadata.resourceVersion}`;

/** Creates, updates and deletes objects in one collection, and records the events that this must cause. */
class Writer {
  readonly expected: string[] = [];
  objects = 0;
  retries = 0;
  private readonly collection: string;

  constructor(collection: string) {
    this.collection = collection;
  }

  async writeObject(): Promise<void> {
    const name = `object-${this.objects}`;
    const path = `${this.collection}/${name}`;
    await this.send('POST', this.collection, { metadata: { name } }, 201, 409);
    const created = await this.send('GET', path, undefined, 200);
    const update = { metadata: { ...created.metadata, labels: { updated: 'yes' } } };
    await this.send('PUT', path, update, 200, 409);
    const updated = await this.send('GET', path, undefined, 200);
    await this.send('DELETE', path, undefined, 200, 404);
    this.expected.push(eventOf('ADDED', created), eventOf('MODIFIED', updated), `DELETED ${name}`);
    this.objects++;
  }

  /**
   * Retries after a server error, as Kubernetes clients do: a call to the killed node has an unknown outcome,
   * as it has with etcd. Only a retry may get `alreadyApplied`.
   */
  private send(
    method: string,
    path: string,
    body: object | undefined,
    success: number,
    alreadyApplied?: number,
  ): Promise<KubeObject> {
    let isRetry = false;
    return until(async () => {
      const { status, body: response } = await kube.request<KubeObject>(method, path, body);
      if (status === success || (isRetry && status === alreadyApplied)) return response;
      if (status < 500 && status !== 429) {
        throw new AbortWait(`${method} ${path} returned ${status}: ${JSON.stringify(response)}`);
      }
      isRetry = true;
      this.retries++;
      return false;
    }, `${method} ${path} to succeed`);
  }
}

/** Opens one watch, which is never resumed, and returns the list that its events are appended to. */
async function watch(collection: string): Promise<string[]> {
  const { body } = await kube.request<KubeList>('GET', collection);
  const query = `watch=true&resourceVersion=${body.metadata.resourceVersion}&timeoutSeconds=86400`;
  const response = await kube.open('GET', `${collection}?${query}`);
  const events: string[] = [];
  onCleanup(() => response.destroy());
  createInterface({ input: response })
    .on('line', (line) => {
      const { type, object } = JSON.parse(line) as { type: string; object: KubeObject };
      if (type === 'DELETED') events.push(`DELETED ${object.metadata.name}`);
      else events.push(type === 'ERROR' ? line : eventOf(type, object));
    })
    .on('error', (error: Error) => events.push(error.message))
    .on('close', () => events.push('the watch ended'));
  return events;
}

/** While a node restarts, the writers slow down to leave it the CPU. */
let isRestarting = false;

async function killLeaders(writers: readonly Writer[]): Promise<void> {
  const { cluster, client } = kvorum;
  const untilProgress = async (): Promise<void> => {
    const target = Math.max(...writers.map(({ objects }) => objects)) + objectsPerPhase;
    await until(() => writers.every(({ objects }) => objects >= target), 'more writes');
  };
  for (let kill = 0; kill < kills; kill++) {
    await untilProgress();
    const leader = await currentLeader(client);
    await cluster.kill(leader);
    await untilProgress();
    isRestarting = true;
    cluster.start(leader);
    await untilAllCaughtUp(cluster, client);
    isRestarting = false;
  }
}

describeWithProgram('kube-apiserver', 'kube-apiserver', (program) => {
  beforeAll(async () => {
    kvorum = await startCluster();
    const flags = ['--watch-cache-sizes=secrets#0'];
    kube = await KubeApiserver.start(program, { endpoints: kvorum.cluster.endpoints, flags });
  });

  test('stores objects in kvorum, and lists them in pages of one revision', async () => {
    const secrets = '/api/v1/namespaces/kube-public/secrets';
    const namesOf = ({ items }: KubeList): string[] => items.map(({ metadata }) => metadata.name);
    for (const name of 'abc') await kube.request('POST', secrets, { metadata: { name } });
    const { body: first } = await kube.request<KubeList>('GET', `${secrets}?limit=2`);
    expect([namesOf(first), first.metadata.remainingItemCount]).toEqual([['a', 'b'], 1]);
    await kube.request('DELETE', `${secrets}/c`);
    const { body: second } = await kube.request<KubeList>(
      'GET',
      `${secrets}?limit=2&continue=${first.metadata.continue}`,
    );
    expect(namesOf(second)).toEqual(['c']);
    const entry = await kvorum.client.get('/registry/secrets/kube-public/a');
    expect(String(entry?.modRevision)).toBe(first.items[0]?.metadata.resourceVersion);
  });

  test(`keeps serving and misses no event through ${kills} leader kills`, { timeout }, async () => {
    const watches = await Promise.all(collections.map(watch));
    const writers = collections.map((collection) => new Writer(collection));
    let isKilling = true;
    await Promise.all([
      killLeaders(writers).finally(() => (isKilling = false)),
      ...writers.map(async (writer) => {
        while (isKilling) {
          await writer.writeObject();
          if (isRestarting) await aWhile(500);
        }
      }),
    ]);
    for (const [index, { expected, retries }] of writers.entries()) {
      const events = watches[index] ?? [];
      const hasEnded = (): boolean => [expected.at(-1), 'the watch ended'].includes(events.at(-1));
      await until(hasEnded, 'the last event', () => events.slice(-3));
      expect(events).toEqual(expected);
      console.info(`${collections[index]}: ${events.length} events, ${retries} retried requests`);
    }
  });

  test('issues service-account tokens with which clients log in', () => expectServiceAccountLogin(kube));

  describeChartOnServer(() => kube);
});
