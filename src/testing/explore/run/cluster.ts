// The simulated cluster of one run, and the loop that runs its events.

import { AsyncResource } from 'node:async_hooks';
import { assert, assertDefined } from '../../../base/assert.js';
import type { ClientEnv, ClientNetworkHandler } from '../../../client/engine/env.js';
import { defaultNodeConfig } from '../../../server/config/node-config.js';
import { firstClientOrdinal, World } from '../../../sim/run/world.js';
import { violationError } from '../../cluster/check.js';
import { faultFreePlan } from '../../cluster/plan.js';
import { formatRepeatOptions } from '../../cluster/repeat-options.js';
import { createClientProcess } from '../../../sim/world/client.js';
import type { Machine } from '../../../sim/world/machine/machine.js';
import { Calendar } from '../globals/calendar.js';
import { reclaimExitCode } from '../globals/exit-code.js';
import { Host, type HostEvents } from '../globals/host.js';
import { startMsOf, type RunPlan } from '../plan.js';

/** Captured at load time, so that neither a test's fake timers nor the virtual ones stop the simulation. */
const realSetImmediate = globalThis.setImmediate;

const bootstrapUsMax = 30_000_000;
/** The one-way delay between a host and the nodes that it is not next to. */
const distantLatencyUs = 400;
/** The node's cluster time follows its clock only in steps of up to 500 ms. */
const rareTickMs = 450;
/** The batches also start the read barriers, which must not come so late that the watches count as stalled. */
const fewProgressBatchCount = 2;

export type Route = readonly [from: string, to: string];

/**
 * Runs `action` in a callback of its own, as Node runs a timer, and resolves after its ticks and promise callbacks. Node
 * runs the second immediate as soon as those are done, so no other code sees the exit code that a host has borrowed.
 */
export function runInRealTick(action?: () => void): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  realSetImmediate(() => {
    try {
      // An asynchronous context that the user's code enters must not reach other hosts.
      if (action !== undefined)
        new AsyncResource('ExploreTick', { requireManualDestroy: true }).runInAsyncScope(action);
    } catch (error) {
      reject(error);
    }
  });
  realSetImmediate(() => {
    reclaimExitCode();
    resolve();
  });
  return promise;
}

export class Cluster {
  readonly world: World;
  readonly calendar = new Calendar(() => this.nowMs);
  /** The nodes that were followers when the scenario began. */
  readonly followers: readonly string[];
  private readonly startUs: number;
  private readonly startDateMs: number;
  private hasFewTicks = false;
  private hasReducedWatchProgress = false;

  /** Returns once all nodes know the leader. */
  constructor(run: RunPlan, checksRaft: boolean) {
    const plan = faultFreePlan(run.seed, run.nodes);
    this.startDateMs = startMsOf(run);
    const dated = plan.machines.map((machine) => ({ ...machine, wallOffsetMs: this.startDateMs }));
    this.world = new World({ ...plan, machines: dated, knobs: { ...plan.knobs, productionHistory: true } }, 'words');
    this.world.checksRaft = checksRaft;
    const { machines, scheduler } = this.world;
    while (!machines.every(({ node }) => node?.raft?.leaderId !== undefined)) {
      assert(this.world.step(bootstrapUsMax) !== undefined, 'the simulated cluster elected no leader');
    }
    this.followers = machines.filter((machine) => machine !== this.leader).map(({ name }) => name);
    this.startUs = scheduler.nowUs;
  }

  /** Simulated milliseconds since the scenario began, without those that were skipped. */
  get nowMs(): number {
    return (this.world.scheduler.nowUs - this.startUs) / 1_000;
  }

  /** The date that the services see, in Unix milliseconds. */
  get wallMs(): number {
    return this.startDateMs + this.world.scheduler.nowUs / 1_000 + this.calendar.skippedMs;
  }

  get leader(): Machine | undefined {
    return this.world.machines.find(({ isUp, node }) => isUp && node?.raft?.role === 'leader');
  }

  get nodeNames(): string[] {
    return this.world.machines.map(({ name }) => name);
  }

  /** The ticks of a single node are most of what an outage costs. With fewer, a lease expires up to 0.9 s late. */
  setFewTicks(hasFewTicks: boolean): void {
    const [machine, peer] = this.world.machines;
    if (hasFewTicks === this.hasFewTicks || peer !== undefined) return;
    this.hasFewTicks = hasFewTicks;
    machine?.setHeartbeatInterval(hasFewTicks ? rareTickMs : defaultNodeConfig.raft.heartbeatIntervalMs);
  }

  /**
   * A node with few watches notifies each of its progress up to ten times a second, which is half of an idle run's events.
   * From now on, a single node does so less often, but still every two seconds, as a node with many watches does.
   */
  reduceWatchProgress(): void {
    const [machine, peer] = this.world.machines;
    if (this.hasReducedWatchProgress || peer !== undefined) return;
    this.hasReducedWatchProgress = true;
    machine?.setProgressBatchCount(fewProgressBatchCount);
  }

  /** Runs events up to the next one that may have run the user's code. Returns false if none is due by `untilMs`. */
  runUntilHostEvent(untilMs: number): boolean {
    const { world } = this;
    for (;;) {
      const event = world.step(this.startUs + Math.ceil(untilMs * 1_000));
      if (world.violations.list.length > 0) {
        throw violationError(
          world.violations.list,
          formatRepeatOptions(world.plan.seed, this.startDateMs),
          world.trace.recentLines,
        );
      }
      if (event === undefined) return false;
      if (event !== 'escaped' && (event.process?.ordinal ?? 0) >= firstClientOrdinal) return true;
    }
  }

  /** Creates a host, and the environment of its client, whose callbacks all run as that host's code. */
  createHost(name: string, events: HostEvents, handler: () => ClientNetworkHandler): { host: Host; env: ClientEnv } {
    const { scheduler, network, plan } = this.world;
    const hostHandler: ClientNetworkHandler = {
      onOpen: (link) => host.run(() => handler().onOpen(link)),
      onMessage: (link, message) => host.run(() => handler().onMessage(link, message)),
      onClosed: (link, reason) => host.run(() => handler().onClosed(link, reason)),
    };
    const { process, env } = createClientProcess(
      scheduler,
      network,
      plan.seed,
      name,
      firstClientOrdinal,
      () => hostHandler,
    );
    process.wallOffsetMs = this.startDateMs;
    const host = new Host(process, events, this.calendar);
    const timers: ClientEnv['timers'] = {
      set: (delayMs, callback) => host.setTimer(delayMs, callback),
      clear: (handle) => host.clearTimer(handle),
      defer: (callback) => process.timers.defer(() => host.run(callback)),
    };
    return { host, env: { ...env, timers } };
  }

  /** Creates a host that has no client. */
  createPlainHost(name: string, events: HostEvents): Host {
    return this.createHost(name, events, () => assertDefined<ClientNetworkHandler>(undefined, 'a client')).host;
  }

  /** Puts a host next to one follower, which then serves its watches and nearest reads, so that lag has a known victim. */
  placeNearFollower(hostName: string, position: number): void {
    if (this.followers.length === 0) return;
    const { network } = this.world;
    const near = assertDefined(this.followers[position % this.followers.length], 'a follower');
    const distant = this.nodeNames.filter((node) => node !== near);
    for (const [from, to] of routesBetween(hostName, distant)) {
      network.routeBetween(from, to).conditions = { ...network.conditions, latencyUsMin: distantLatencyUs };
    }
  }
}

/** Both directions between a host and each of the others. */
export function routesBetween(hostName: string, others: readonly string[]): Route[] {
  return others.flatMap((other): Route[] => [
    [hostName, other],
    [other, hostName],
  ]);
}
