// A cluster of three real processes whose member n3 is at a distance from the others, and misses enough of the log
// to need a snapshot. For tests and benchmarks.

import { Prng } from '../../../src/base/prng.js';
import type { KvorumClient } from '../../../src/client/client.js';
import type { Distance } from '../../../src/local/distance.js';
import { LocalCluster, type LocalClusterOptions } from '../../../src/local/local-cluster.js';
import { Proxy } from '../../../src/local/proxy.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { connectTo, onCleanup, temporaryDirectory, untilAllCaughtUp } from '../../e2e/processes.js';

export interface LoggedEvent {
  readonly nodeId: string;
  readonly event: string;
  readonly time: number;
  readonly bytesSent?: number;
  readonly code?: string;
}

export interface DistantMemberOptions extends Pick<LocalClusterOptions, 'adjustLaunch'> {
  readonly chunkBytes?: number;
  /** Default 20. Under write load, the log must hold what is written while a snapshot is installed. */
  readonly logEntriesMax?: number;
}

export class DistantMember {
  /** What the nodes have logged since n3 was last stopped. */
  readonly events: LoggedEvent[];
  readonly cluster: LocalCluster;
  readonly client: KvorumClient;
  private readonly proxies: readonly Proxy[];
  private readonly logEntriesMax: number;

  private constructor(
    cluster: LocalCluster,
    client: KvorumClient,
    proxies: readonly Proxy[],
    events: LoggedEvent[],
    logEntriesMax: number,
  ) {
    this.cluster = cluster;
    this.client = client;
    this.proxies = proxies;
    this.events = events;
    this.logEntriesMax = logEntriesMax;
  }

  /** Starts all members without a distance. */
  static async start({ chunkBytes, logEntriesMax = 20, adjustLaunch }: DistantMemberOptions): Promise<DistantMember> {
    const ports = await freePorts(3);
    const proxies = ports.map((port) => new Proxy({ host: '127.0.0.1', port }, new Prng(0)));
    onCleanup(() => proxies.forEach((proxy) => proxy.close()));
    const proxyPorts = await Promise.all(proxies.map((proxy) => proxy.listen()));
    const events: LoggedEvent[] = [];
    const cluster = new LocalCluster({
      directory: temporaryDirectory(),
      ports,
      logLevel: 'info',
      config: { wal: { segmentBytes: 4 * 1_048_576 }, snapshot: { logEntriesMax, chunkBytes } },
      adjustLaunch,
      addressSeenBy: (nodeId, { id, address }) =>
        nodeId === 'n3' || id === 'n3' ? `127.0.0.1:${proxyPorts[Number(id.slice(1)) - 1]}` : address,
      onLine: (nodeId, line) => {
        if (line.startsWith('{')) events.push({ ...(JSON.parse(line) as LoggedEvent), nodeId });
      },
    });
    onCleanup(() => cluster.stopAll());
    cluster.startAll();
    const client = await connectTo(cluster.endpoints);
    await untilAllCaughtUp(cluster, client);
    return new DistantMember(cluster, client, proxies, events, logEntriesMax);
  }

  /** Stops n3, runs `write`, and waits until the others have dropped the entries that n3 needs. */
  async leaveBehind(write?: () => Promise<unknown>): Promise<void> {
    const { cluster, client } = this;
    await cluster.stop('n3');
    await client.put('tick', '');
    const lastIndex = Math.max(...(await this.readMetric('kvorum_raft_commit_index')));
    await write?.();
    await until(async () => {
      for (let i = 0; i < 10; i++) await client.put('tick', `${i}`);
      // A leader keeps up to twice its limit for a follower that has responded recently.
      return Math.min(...(await this.readMetric('kvorum_store_applied_index'))) > lastIndex + 3 * this.logEntriesMax;
    }, 'the log to be compacted');
    this.events.splice(0);
  }

  /** Starts n3 at the distance. Returns the time from the offer of a snapshot to the arrival of its end. */
  async receiveSnapshot(distance: Distance): Promise<number> {
    for (const proxy of this.proxies) proxy.setDistance(distance);
    this.cluster.start('n3');
    await until(() => this.find('snapshotInstalled') && this.find('snapshotDelivered'), 'n3 to install a snapshot');
    return (this.find('snapshotArrived')?.time ?? NaN) - (this.find('snapshotOffered')?.time ?? NaN);
  }

  /** Waits until n3 has applied what is committed now. Writes may continue meanwhile. */
  async untilCaughtUp(): Promise<void> {
    const commitIndex = Math.max(...(await this.readMetric('kvorum_raft_commit_index')));
    const readApplied = (): Promise<number[]> =>
      this.readMetric('kvorum_applied_index', this.cluster.endpoints.slice(2));
    await until(async () => Math.min(...(await readApplied())) >= commitIndex, 'n3 to catch up');
  }

  /** How often a node logged a new leader, or the loss of one, while n3 received its snapshot. */
  get leaderLossesDuringSnapshot(): number {
    const [fromMs = 0, toMs = 0] = [this.find('snapshotOffered')?.time, this.find('snapshotArrived')?.time];
    return this.events.filter(({ event, time }) => event === 'leaderChanged' && time > fromMs && time < toMs).length;
  }

  find(name: string): LoggedEvent | undefined {
    return this.events.find(({ event }) => event === name);
  }

  /** By default, the values of n1 and n2. */
  private readMetric(name: string, addresses = this.cluster.endpoints.slice(0, 2)): Promise<number[]> {
    const read = async (address: string): Promise<number> => {
      const text = await (await fetch(`http://${address}/metrics`)).text();
      return Number(new RegExp(`^${name} (\\d+)`, 'm').exec(text)?.[1]);
    };
    return Promise.all(addresses.map(read));
  }
}
