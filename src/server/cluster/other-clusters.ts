// Looks for nodes of other clusters at the members' addresses: once before the node listens, and then at every
// address where no member is connected. Only responses to this node's own requests count, so a cluster
// elsewhere cannot affect it by dialing it.

import type { Millis, EventReporter, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { NodeEvent } from '../events.js';
import {
  compareLineage,
  describeLineage,
  lineageUrlPath,
  mustStopForRestoredCluster,
  type Lineage,
  type ClusterRelation,
} from './lineage.js';

const checkIntervalMs: Millis = 2_000;

export interface OtherClusterDetectorOptions {
  readonly timers: Pick<Timers, 'set' | 'clear'>;
  readonly report: EventReporter<NodeEvent>;
  /** The operator wants this node to serve beside a cluster that was restored from its data. */
  readonly ignoresRestoredCluster: boolean;
  /** The page at a node's address, or `undefined`. With TLS, only a node of the cluster's CA can supply it. */
  fetchPage(address: string, path: string): Promise<string | undefined>;
  /** `undefined` while this node belongs to no cluster. */
  lineage(): Lineage | undefined;
  /** The addresses of the members, and of nodes expected to join, that are not connected yet or any more. */
  unconnectedAddresses(): readonly string[];
  hasHadLeader(): boolean;
  fail(error: KvorumError): void;
}

export class OtherClusterDetector {
  private readonly options: OtherClusterDetectorOptions;
  /** The addresses at which the last response came from another cluster. */
  private readonly relationsByAddress = new Map<string, ClusterRelation>();
  private readonly pendingAddresses = new Set<string>();
  private timer: TimerHandle | undefined;
  private phase: 'starting' | 'started' | 'stopped' = 'starting';
  private fatalError: KvorumError | undefined;

  constructor(options: OtherClusterDetectorOptions) {
    this.options = options;
  }

  get otherClusterCount(): number {
    return this.relationsByAddress.size;
  }

  /** This node's own page for the checks of other nodes; `undefined` while it belongs to no cluster. */
  get lineagePage(): string | undefined {
    const own = this.options.lineage();
    return own && describeLineage(own);
  }

  /** Describes the other clusters for the status; `undefined` if there are none. */
  get otherClusterWarning(): string | undefined {
    const places = [...this.relationsByAddress].map(([address, relation]) =>
      relation === 'successor' ? `${address} (restored from this cluster's data)` : address,
    );
    if (places.length === 0) return undefined;
    return `two cluster ids: another cluster runs at ${places.join(', ')}; stop one of the two, and keep its data`;
  }

  /**
   * Rejects with `IDENTITY` if a restored cluster responds within `timeoutMs`. A later
   * response still stops the node, unless it has had a leader by then.
   */
  async checkBeforeStart(timeoutMs: Millis): Promise<void> {
    await new Promise<void>((resolve) => {
      this.timer = this.options.timers.set(timeoutMs, resolve);
      const checks = this.options.unconnectedAddresses().map(async (address) => {
        await this.checkAddress(address);
        if (this.fatalError !== undefined) resolve();
      });
      void Promise.all(checks).then(() => resolve());
    });
    this.clearTimer();
    if (this.fatalError !== undefined) throw this.fatalError;
  }

  start(): void {
    this.phase = 'started';
    if (this.fatalError === undefined) this.schedule();
    else this.options.fail(this.fatalError);
  }

  stop(): void {
    this.phase = 'stopped';
    this.clearTimer();
  }

  private schedule(): void {
    this.timer = this.options.timers.set(checkIntervalMs, () => {
      const addresses = this.options.unconnectedAddresses();
      for (const address of this.relationsByAddress.keys())
        if (!addresses.includes(address)) this.relationsByAddress.delete(address);
      for (const address of addresses) void this.checkAddress(address);
      this.schedule();
    });
  }

  private async checkAddress(address: string): Promise<void> {
    const { fetchPage, lineage, report, ignoresRestoredCluster, hasHadLeader, fail } = this.options;
    const own = lineage();
    if (own === undefined || this.pendingAddresses.has(address)) return;
    this.pendingAddresses.add(address);
    const relation = compareLineage(own, await fetchPage(address, lineageUrlPath));
    this.pendingAddresses.delete(address);
    if (this.phase === 'stopped') return;
    if (relation === 'same' || relation === 'unknown') return void this.relationsByAddress.delete(address);
    if (!this.relationsByAddress.has(address))
      report({ kind: 'otherClusterFound', address, isRestored: relation === 'successor' });
    this.relationsByAddress.set(address, relation);
    if (!mustStopForRestoredCluster(relation, { hasHadLeader: hasHadLeader(), ignoresRestoredCluster })) return;
    this.fatalError = supersededError(address);
    if (this.phase === 'started') fail(this.fatalError);
  }

  private clearTimer(): void {
    if (this.timer !== undefined) this.options.timers.clear(this.timer);
  }
}

function supersededError(address: string): KvorumError {
  return new KvorumError(
    'IDENTITY',
    `a cluster that was restored from this cluster's data runs at the member address ${address}, and both would accept writes. Keep this data directory, which may hold the only copy of later writes (kvorum backup save --data-dir saves them). To join the restored cluster, move the directory aside; to run the old cluster anyway, start with --ignore-restored-cluster`,
    { details: { isSuperseded: true, address } },
  );
}
