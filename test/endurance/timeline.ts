// The course of a run: the upgrade under the shop's load, then all loads with rounds of events, then the checks that
// need a running cluster.

import { once, setMaxListeners } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatDuration } from '../../src/base/units.js';
import { abortableSleep } from '../../src/chaos/clock.js';
import { formatElapsedTime } from '../../src/chaos/format.js';
import type { KvorumClient } from '../../src/client/index.js';
import type { WrittenData } from './backups.js';
import { Deployments } from './deployments.js';
import { evaluateLevels } from './levels.js';
import { Catalog } from './loads/catalog.js';
import { EtcdClients } from './loads/etcd-clients.js';
import { readEventStreams } from './loads/event-streams.js';
import { Feed, feedPrefix } from './loads/feed.js';
import { Invoices } from './loads/invoices.js';
import { Monitor } from './monitor.js';
import type { Nodes } from './nodes.js';
import type { Requirement } from './requirements.js';
import { longLivedNodeId, waitMsMax, type Rig } from './rig.js';

type Event = readonly [Requirement, () => Promise<void>];

const eventMsMax = 3 * waitMsMax;
/** The interval of the shop's revenue report. */
const scheduleIntervalMs = 5_000;

export class Timeline {
  readonly monitor: Monitor;
  private readonly rig: Rig;
  private readonly kv: KvorumClient;
  private readonly nodes: Nodes;
  private readonly feed: Feed;
  private readonly catalog: Catalog;
  private readonly invoices: Invoices;
  private readonly etcdClients: EtcdClients;
  private readonly loadController = new AbortController();
  /** Aborted when the loads must finish. */
  private readonly stop: AbortSignal;
  private readonly loads: Promise<unknown>[] = [];

  constructor(rig: Rig, kv: KvorumClient, nodes: Nodes, samplesPath: string) {
    this.rig = rig;
    this.kv = kv;
    this.nodes = nodes;
    this.monitor = new Monitor(rig, kv, samplesPath);
    this.feed = new Feed(rig, kv);
    this.catalog = new Catalog(rig, kv);
    this.invoices = new Invoices(rig, kv);
    this.etcdClients = new EtcdClients(rig, kv);
    this.stop = AbortSignal.any([this.loadController.signal, rig.signal]);
    setMaxListeners(0, this.stop);
  }

  get written(): WrittenData {
    return { catalogRevision: this.catalog.filledRevision, tickRevisions: this.feed.tickRevisions };
  }

  /** Never rejects. After a failure, the remaining steps do nothing. */
  async run(): Promise<void> {
    const { rig, kv, nodes, etcdClients } = this;
    void this.startLoad('memory limit', () => this.monitor.run(this.stop));
    await rig.guard('shop', () => rig.until('the shop to open', () => existsSync(this.shopFile('open.json'))));
    await rig.guard('paged lists', () => this.catalog.fill());
    await rig.guard('rolling upgrade', () => nodes.upgrade(rig, kv));
    const pid = rig.control.pid(longLivedNodeId);
    await rig.guard('etcd logins', () => this.startLoads());
    const fullLoadFromMs = rig.elapsedMs;
    await rig.guard('deployments', () => this.runEvents());
    await rig.guard('etcd logins', async () => {
      await rig.sleep(rig.form.durationMs - rig.elapsedMs);
      await rig.until('the logins to outlive their lifetime', () => etcdClients.areLoginsOld);
      await etcdClients.reconnect();
    });
    await rig.guard('history retention', () => this.checkRetention());
    await rig.guard('schedules', () => this.checkSchedule());
    await rig.guard('resources level off', async () => this.checkLevels(pid, fullLoadFromMs));
    this.loadController.abort();
    // After a failure, only closing the clients ends the calls in flight.
    if (rig.signal.aborted) await rig.close();
    await Promise.all(this.loads);
    // The chaos run ends when the customers exit, so they go last.
    writeFileSync(this.shopFile('close.json'), 'true');
  }

  private shopFile(name: string): string {
    return join(this.rig.shopDirectory, name);
  }

  private startLoad(name: Requirement, run: () => Promise<void>): Promise<void> {
    const ended = this.rig.guard(name, run);
    this.loads.push(ended);
    return ended;
  }

  /** Starts the loads that keep one connection or login for the rest of the run. */
  private async startLoads(): Promise<void> {
    const { rig, kv, feed, catalog, stop } = this;
    const token = await this.createUser('reader', { prefix: feedPrefix, read: true });
    const { revision: after } = await rig.retry(() => kv.getWithRevision(feedPrefix));
    const lastRevision = this.startLoad('large values', async () => {
      await feed.run(stop);
      await feed.writeTick();
    }).then(() => feed.tickRevisions.at(-1) ?? 0);
    const span = { after, lastRevision };
    this.loads.push((await this.etcdClients.start(span, stop)).ended);
    void this.startLoad('event streams', () => readEventStreams(rig, token, span));
    void this.startLoad('paged lists', () => catalog.runLists(stop));
    void this.startLoad('counts', () => catalog.runCounts(stop));
    void this.startLoad('sagas', () => this.invoices.run(stop));
  }

  /** Returns a token. */
  private async createUser(name: string, grant: { prefix: string; read: true; write?: true }): Promise<string> {
    const { rig, kv } = this;
    await rig.retry(() => kv.access.putRole({ name, grants: [grant] }));
    await rig.retry(() => kv.access.putUser({ name, roles: [name] }));
    return (await rig.retry(() => kv.access.createToken(name))).token;
  }

  /** The events of one list follow each other, so that at most one node is down. The lists overlap. */
  private async runEvents(): Promise<void> {
    const { rig, nodes } = this;
    const token = await this.createUser('billing', { prefix: 'billing/', read: true, write: true });
    const deployments = new Deployments(rig, this.invoices, token);
    const provoke = (): Promise<void> => this.feed.writeBurst();
    const onNodes: Event[] = [
      ['partitions', () => nodes.injectFault(rig, 'partitions', 'isolate')],
      ['kills', () => nodes.injectFault(rig, 'kills', 'kill')],
      ['failed system calls', () => nodes.failSystemCall(rig, 'shortage', provoke)],
      ['replaced members', () => nodes.injectFault(rig, 'replaced members', 'members')],
      ['partitions', () => nodes.injectFault(rig, 'partitions', 'split')],
      ['failed system calls', () => nodes.failSystemCall(rig, 'fsync', provoke)],
      ['kills', () => nodes.injectFault(rig, 'kills', 'torn-tail')],
      ['failed system calls', () => nodes.failSystemCall(rig, 'write', provoke)],
      ['partitions', () => nodes.injectFault(rig, 'partitions', 'clients')],
    ];
    const onServices: Event[] = [
      ['deployments', () => deployments.deploy()],
      ['rollbacks', () => deployments.rollBack()],
      ['deployments', () => deployments.deploy()],
    ];
    const others: Event[] = [
      ['counts', () => this.catalog.countInBurst()],
      ['CA rotations', () => nodes.rotateCa(rig)],
    ];
    await Promise.all([onNodes, onServices, others].map((events) => this.runRounds(events)));
  }

  /** Spreads the rounds over the rest of the run. An event that is late delays the next, and is never skipped. */
  private async runRounds(round: readonly Event[]): Promise<void> {
    const { rig } = this;
    const events = Array.from({ length: rig.form.rounds }, () => round).flat();
    const fromMs = rig.elapsedMs;
    const ended = once(rig.signal, 'abort');
    const intervalMs = Math.max(0, rig.form.durationMs - fromMs) / (events.length + 0.5);
    for (const [index, [name, perform]] of events.entries()) {
      await rig.guard(name, async () => {
        await rig.sleep(fromMs + (index + 0.5) * intervalMs - rig.elapsedMs);
        const done = new AbortController();
        void abortableSleep(eventMsMax, done.signal).then((): void => {
          if (!done.signal.aborted) rig.fail(name, `the event did not end within ${formatDuration(eventMsMax)}`);
        });
        await Promise.race([perform(), ended]).finally(() => done.abort());
      });
    }
  }

  private async checkRetention(): Promise<void> {
    const { rig, monitor } = this;
    await rig.until('the first compaction of history', () => monitor.oldestRevision > 0);
    // Compaction comes up to a minute after the retention, which is in cluster time, and outages delay both.
    const dueRevision = monitor.revisionAt(rig.elapsedMs - 1.05 * rig.form.historyKeepMs - 150_000);
    if (monitor.oldestRevision < dueRevision)
      throw new Error(`history is compacted to revision ${monitor.oldestRevision}, but ${dueRevision} is overdue`);
    const retention = formatDuration(rig.form.historyKeepMs);
    // The margin covers the time that a sample takes.
    if (monitor.oldestRevision > monitor.revisionAfter(rig.elapsedMs - rig.form.historyKeepMs + 10_000))
      throw new Error(`history is compacted to revision ${monitor.oldestRevision}, which is younger than ${retention}`);
    rig.confirm(
      'history retention',
      `history older than ${retention} was compacted, to revision ${monitor.oldestRevision}`,
    );
  }

  /** The shop's audit checks that no time has two reports. */
  private async checkSchedule(): Promise<void> {
    const { rig, kv } = this;
    const countReports = (): Promise<number> => rig.retry(() => kv.count({ prefix: 'payment/reports/' }));
    const reports = await countReports();
    await rig.until('the next scheduled report', async () => (await countReports()) > reports);
    const description = `${reports} reports in ${formatElapsedTime(rig.elapsedMs)}, scheduled every ${scheduleIntervalMs} ms`;
    // Times that are missed in an outage become one run.
    if (reports < rig.elapsedMs / scheduleIntervalMs / 3) throw new Error(`only ${description}`);
    rig.confirm('schedules', description);
  }

  private checkLevels(pidAfterUpgrade: number | undefined, fromMs: number): void {
    const { rig } = this;
    if (rig.control.pid(longLivedNodeId) !== pidAfterUpgrade) throw new Error(`${longLivedNodeId} has restarted`);
    const levels = evaluateLevels(this.monitor.samples, rig.form, fromMs);
    const growing = levels.filter(({ isLevel }) => !isLevel);
    const described = (growing.length > 0 ? growing : levels).map(({ description }) => description).join(', ');
    const memory = `memory of ${longLivedNodeId} in MiB: ${this.monitor.describeMemory(longLivedNodeId)}`;
    // The run is over, so the other checks can still finish.
    if (growing.length > 0) rig.violate('resources level off', `still growing at the end: ${described}; ${memory}`);
    else
      rig.confirm(
        'resources level off',
        `${longLivedNodeId} ran since the upgrade; at the end: ${described}; ${memory}`,
      );
  }
}
