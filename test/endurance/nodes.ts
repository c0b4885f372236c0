// Decides which release each node runs, and performs the events on the nodes: the upgrade, the faults of a chaos
// run, CA rotations and failed system calls.

import { X509Certificate } from 'node:crypto';
import { join } from 'node:path';
import { Prng } from '../../src/base/prng.js';
import type { UnexpectedExit } from '../../src/chaos/control.js';
import { formatElapsedTime } from '../../src/chaos/format.js';
import type { FaultName, PlannedFault } from '../../src/chaos/plan.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import type { KvorumClient } from '../../src/client/index.js';
import type { NodeLaunch } from '../../src/local/local-cluster.js';
import { Injector, type FaultName as SystemCallFault } from '../integration/system-calls/injector.js';
import { previousRelease } from '../upgrade/builds.js';
import type { Requirement } from './requirements.js';
import { longLivedNodeId, type Rig } from './rig.js';

export const nodeIds = ['n1', 'n2', 'n3'];
const restartableNodeIds = nodeIds.filter((id) => id !== longLivedNodeId);
/** Longer than a node's reload interval, because a node that is starting may have read the files before a step. */
const rotationPauseMs = 6_000;
const attemptsMax = 3;
const faultDurationMs = 4_000;
/** The most bursts that are written to provoke a system call. */
const provocationsMax = 6;

export interface NodesOptions {
  readonly seed: number;
  /** The package directory of `previousRelease`. */
  readonly earlierBuild: string;
  /** The compiled fail-call.c. */
  readonly library: string;
  /** Holds the nodes' data directories. */
  readonly dataDirectory: string;
}

export class Nodes {
  /** The faults that were injected, for the report. */
  readonly faults: PlannedFault[] = [];
  private readonly options: NodesOptions;
  private readonly prng: Prng;
  private readonly upgradedIds = new Set<string>();
  /** The injector of each node's current process. */
  private readonly injectorById = new Map<string, Injector>();
  /** The nodes whose current process may stop, because a failed system call has left it no safe way on. */
  private readonly idsAllowedToExit = new Set<string>();

  constructor(options: NodesOptions) {
    this.options = options;
    this.prng = new Prng(options.seed);
  }

  adjustLaunch(nodeId: string, launch: NodeLaunch): NodeLaunch {
    const { earlierBuild, library, dataDirectory } = this.options;
    if (!this.upgradedIds.has(nodeId)) return { ...launch, commandPath: join(earlierBuild, 'bin/kvorum.js') };
    this.idsAllowedToExit.delete(nodeId);
    // The slash spares the sibling directory in which the chaos run tracks syncs, which must not fail.
    const injector = this.injectorById.get(nodeId) ?? new Injector(library, join(dataDirectory, nodeId, '/'));
    this.injectorById.set(nodeId, injector);
    return { ...launch, env: { ...launch.env, ...injector.environment } };
  }

  /** Whether an injected failure explains the exit. The node must have reported the failure, and not as a bug. */
  isExitAllowed({ nodeId, exitDescription, failure }: UnexpectedExit): boolean {
    const isClean =
      exitDescription === `code ${exitCodes.failure}` && !/INTERNAL|CORRUPT/.test(failure?.code ?? 'INTERNAL');
    return isClean && this.idsAllowedToExit.has(nodeId) && this.injectorById.get(nodeId)?.failedPath !== undefined;
  }

  /** Follows docs/operations/upgrading.md. */
  async upgrade(rig: Rig, kv: KvorumClient): Promise<void> {
    const describe = async (): Promise<string> => {
      let described = new Set<string>();
      await rig.until('all nodes to report one version and format level', () => {
        const reports = nodeIds.map((id) => rig.chaos.observer.latestReport(id));
        described = new Set(reports.map((report) => `${report?.version} at format level ${report?.formatLevel}`));
        return described.size === 1 && reports.every((report) => report?.reachable);
      });
      return [...described].join();
    };
    const before = await describe();
    if (!before.startsWith(`${previousRelease} `)) throw new Error(`the nodes began with ${before}`);
    for (const nodeId of nodeIds) {
      this.upgradedIds.add(nodeId);
      await this.inject(rig, 'restart', nodeId, 0);
    }
    let level = 0;
    await rig.until('the format level to rise', async () => {
      level = rig.chaos.observer.latestReport(longLivedNodeId)?.formatLevelMax ?? 0;
      return (await kv.raiseFormat(level).catch(() => 0)) === level && level > 0;
    });
    await rig.untilHealthy();
    const after = await describe();
    if (after.startsWith(`${previousRelease} `) || !after.endsWith(` ${level}`))
      throw new Error(`the upgrade to format level ${level} ended with ${after}`);
    rig.confirm(
      'rolling upgrade',
      `from ${before} to ${after} under load, done at ${formatElapsedTime(rig.elapsedMs)}`,
    );
  }

  /** Injects a fault of a chaos run. It hits the leader, unless that would restart the long-lived node. */
  async injectFault(rig: Rig, requirement: Requirement, kind: FaultName): Promise<void> {
    const nodeId = requirement === 'partitions' ? undefined : this.pickVictim(rig);
    const description = await this.inject(rig, kind, nodeId, faultDurationMs);
    rig.confirm(requirement, `${description} at ${formatElapsedTime(rig.elapsedMs)}`);
  }

  async rotateCa(rig: Rig): Promise<void> {
    const fingerprint = (): string => new X509Certificate(rig.tlsFiles.ca).fingerprint256.slice(0, 11);
    const before = fingerprint();
    await rig.control.renewCertificates(true, rotationPauseMs, rig.signal);
    rig.signal.throwIfAborted();
    if (fingerprint() === before) throw new Error('the CA is unchanged after its rotation');
    rig.confirm('CA rotations', `from ${before} to ${fingerprint()} at ${formatElapsedTime(rig.elapsedMs)}`);
  }

  /** Fails one call on a node's files. `provoke` makes LevelDB write and open a table. */
  async failSystemCall(rig: Rig, fault: SystemCallFault, provoke: () => Promise<void>): Promise<void> {
    // A node must survive a lack of descriptors, so that fault can hit the one that never restarts.
    const mustSurvive = fault === 'shortage';
    const nodeId = mustSurvive ? longLivedNodeId : this.pickVictim(rig);
    const injector = this.injectorById.get(nodeId);
    if (injector === undefined) throw new Error(`${nodeId} has not been upgraded`);
    if (!mustSurvive) this.idsAllowedToExit.add(nodeId);
    const pid = rig.control.pid(nodeId);
    const [atMs, fromNs] = [rig.elapsedMs, rig.chaos.clock.nowNs()];
    injector.arm({ fault, nth: 1, pathPart: fault === 'fsync' ? `/${nodeId}/` : '.ldb' });
    await rig.sleep(500);
    for (let tries = 0; injector.failedPath === undefined; tries++) {
      if (tries === provocationsMax) throw new Error(`${nodeId} made no call that the fault "${fault}" could fail`);
      await provoke();
      await rig.sleep(3_000);
    }
    await rig.sleep(1_000);
    await rig.untilHealthy();
    const hasStopped = rig.control.pid(nodeId) !== pid;
    const outcome = hasStopped ? 'stopped and recovered' : 'went on';
    const description = `${fault} on ${injector.failedPath} at ${formatElapsedTime(rig.elapsedMs)}: ${nodeId} ${outcome}`;
    rig.confirm('failed system calls', description);
    if (!hasStopped) return;
    // Otherwise the report would say that the node was down without a fault.
    const [id, kind, toNs] = [this.faults.length + 1, 'restart', rig.chaos.clock.nowNs()] as const;
    this.faults.push({ id, kind, atMs, durationMs: rig.elapsedMs - atMs, scope: 'follower', nodeId, dice: 0 });
    rig.chaos.recordFault({ id, kind, nodes: [nodeId], pairs: [], words: description, done: 'done', fromNs, toNs });
  }

  private pickVictim({ chaos }: Rig): string {
    return restartableNodeIds.find((id) => id === chaos.observer.leader) ?? this.prng.pick(restartableNodeIds);
  }

  /** Resolves with a description when the cluster has recovered. */
  private async inject(
    rig: Rig,
    kind: FaultName,
    nodeId: string | undefined,
    durationMs: number,
    attempt = 1,
  ): Promise<string> {
    const id = this.faults.length + 1;
    const scope = nodeId === undefined || nodeId === rig.chaos.observer.leader ? 'leader' : 'follower';
    const fault = { id, kind, atMs: rig.elapsedMs, durationMs, scope, nodeId, dice: this.prng.uint32() } as const;
    this.faults.push(fault);
    await rig.chaos.injector.inject(fault);
    await rig.untilHealthy();
    const record = rig.chaos.faults.find((each) => each.id === id);
    // A log has no tail to tear just after it has begun a segment.
    if (record?.done !== 'done' && attempt < attemptsMax)
      return this.inject(rig, kind, nodeId, durationMs, attempt + 1);
    if (record?.done !== 'done') throw new Error(`the fault "${kind}" was skipped: ${record?.words}`);
    return record.words;
  }
}
