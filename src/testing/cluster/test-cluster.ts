// An in-process cluster for testing services that use kvorum. It runs production nodes and clients in virtual
// time, without ports, files or processes, and reports any invariant violation to the test.

import { KvorumError } from '../../base/errors.js';
import { setWallClockEpoch } from '../../client/access/access.js';
import { checkTimeout } from '../../client/arguments.js';
import type { KvorumClient } from '../../client/client.js';
import { defaultCallTimeoutMs, resolveLimits } from '../../client/engine/limits.js';
import { discardTtlLeases } from '../../client/leases/ttl-keys.js';
import type { Violation } from '../../sim/checkers/violations.js';
import { createClientProcess } from '../../sim/world/client.js';
import { wallStartMs } from '../../sim/world/scheduler.js';
import type { Machine } from '../../sim/world/machine/machine.js';
import type { VirtualProcess } from '../../sim/world/machine/process.js';
import { ApplicationClocks } from './application-clocks.js';
import { TestClientEngine, createTrackedClient, type ClientContext } from './client.js';
import { violationError, compareReplicas, toNodeView } from './check.js';
import * as check from './arguments.js';
import type { NodeView, SkipOptions, TestClientOptions, TestClusterOptions, WaitOptions } from './types.js';
import { Membership } from './members.js';
import { realWallMs } from './pacer.js';
import { faultFreePlan } from './plan.js';
import { hasSettled } from './readiness.js';
import { formatRepeatOptions, printIfProcessFails } from './repeat-options.js';
import { disposedError, PendingCalls, VirtualTime } from './time.js';
import { ageTtlLeases, hasExpiredDueLeases, hasTtlLeases, type TtlAgingContext } from './ttl-aging.js';
import { firstClientOrdinal, World } from '../../sim/run/world.js';
import { defineInspectFields } from '../../client/calls/printable.js';

/** How long `testCluster` waits for the bootstrap, which takes a fraction of this time. */
const bootstrapTimeoutMs = 10_000;
/** The polling interval for asynchronous conditions, in virtual milliseconds. */
const pollMs = 10;
/** How long `skip` simulates before and after its jump: enough for a few hundred consecutive calls. */
const settleAroundSkipMs = 100;
/** With a round trip between the nodes, this many are added. More would let short leases expire. */
const settleAroundSkipRoundTrips = 5;
/** How long a change waits for the nodes and clients to settle: longer than a client needs to replace a dead connection. */
const settleTimeoutMs = 10_000;

/**
 * Creates a cluster and waits until all nodes know its leader, which takes milliseconds of real time. Rejects
 * with INVALID_ARGUMENT for an invalid option.
 *
 * @example
 * ```ts
 * import { testCluster } from 'kvorum/testing';
 *
 * await using cluster = await testCluster({ nodes: 3, seed: 1 });
 * const kv = cluster.client();
 * cluster.crash(cluster.leader);
 * await kv.put('a', '1'); // succeeds after the failover
 * ```
 */
export async function testCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const settings = check.checkClusterOptions(options);
  const startDateMs = settings.startDateMs ?? Date.now();
  if (settings.startDateMs === undefined && !settings.isRealTime)
    printIfProcessFails(formatRepeatOptions(settings.seed, startDateMs));
  const cluster = new TestCluster({ ...settings, startDateMs });
  await cluster.waitFor(() => cluster.isReady, { timeoutMs: bootstrapTimeoutMs });
  if (settings.isRealTime) cluster.followRealTime(settings.startDateMs !== undefined);
  return cluster;
}

/** A node or client that can be paused. */
interface Pausable {
  readonly name: string;
  readonly state: string;
  pause(): void;
  resume(): void;
}

type Falsy = undefined | null | false | 0 | '';

function isTruthy<T>(value: T): value is Exclude<T, Falsy> {
  return Boolean(value);
}

/**
 * An in-process cluster that runs in virtual time. Create one with `testCluster`.
 *
 * Nodes are named n1, n2, …, and names are never reused. A method that takes a node also accepts
 * `cluster.leader`, and throws if that is `undefined`. Faults take effect immediately, at the virtual time
 * `now`. Unless `time` is `'real'`, time passes only while a client call or an asynchronous method is pending.
 * `add`, `remove`, `replace` and `restore` resolve when the change is complete, and every node and client that the test
 * has not stopped, paused or cut off knows of it and of the leader.
 * After `close`, every method except `trace`, `hash` and `check` throws CLOSED.
 */
export class TestCluster implements AsyncDisposable {
  /** The seed that the cluster was created with. */
  readonly seed: number;
  /** The date at which its clocks started, in Unix milliseconds. Together with the seed, it repeats the run. */
  readonly startDate: number;
  readonly #world: World;
  readonly #time: VirtualTime;
  readonly #pendingCalls: PendingCalls;
  readonly #membership: Membership;
  readonly #settleAroundSkipMs: number;
  readonly #clocks = new ApplicationClocks();
  /** The nodes' wall clocks minus the clients'. */
  #nodeWallOffsetMs = wallStartMs;
  readonly #clientByName = new Map<string, KvorumClient>();
  readonly #clientEngines: TestClientEngine[] = [];
  /** The clients' processes, by name. */
  readonly #clientProcessByName = new Map<string, VirtualProcess>();
  /** The blocked routes, as `from>to`. */
  readonly #blockedRoutes = new Set<string>();
  #disposePromise: Promise<void> | undefined;
  #isDisposed = false;
  /** Whether a violation has already been reported to the test. */
  #isViolationReported = false;

  /** @internal Use `testCluster`. */
  constructor({
    seed,
    nodes,
    roundTripMs,
    productionHistory,
    startDateMs,
  }: {
    readonly seed: number;
    readonly nodes: number;
    readonly roundTripMs: number;
    readonly productionHistory: boolean;
    readonly startDateMs: number;
  }) {
    this.#settleAroundSkipMs = settleAroundSkipMs + settleAroundSkipRoundTrips * roundTripMs;
    this.seed = seed;
    this.startDate = startDateMs;
    const plan = faultFreePlan(seed, nodes);
    this.#world = new World({ ...plan, knobs: { ...plan.knobs, productionHistory } }, 'words');
    this.#time = new VirtualTime(this.#world, () => this.#takeViolationError());
    this.#pendingCalls = new PendingCalls();
    this.#membership = new Membership(this.#world, roundTripMs, (condition) => this.#waitFor(condition, {}));
    // The clients' clocks start at 0 by themselves. The nodes then keep the date of the simulator.
    if (startDateMs !== 0) this.#setDate(startDateMs);
  }

  /** @internal Use the option `time`. */
  followRealTime(hasDate: boolean): void {
    if (!hasDate) this.#setDate(realWallMs());
    this.#time.followRealTime();
  }

  /** Sets the wall clocks of the nodes and of the clients, of which there must be none yet. */
  #setDate(dateMs: number): void {
    const nodesOffsetMs = this.#clocks.wallOffsetMs + this.#nodeWallOffsetMs;
    this.#clocks.wallOffsetMs = dateMs - Math.floor(this.now);
    this.#membership.jumpWallClocks(this.#clocks.wallOffsetMs - nodesOffsetMs);
    this.#nodeWallOffsetMs = 0;
  }

  /** The names of all current nodes. */
  get nodes(): readonly string[] {
    return Object.freeze(this.#membership.machines.map(({ name }) => name));
  }

  /** Virtual milliseconds since the cluster was created, including those that `skip` left out. */
  get now(): number {
    return this.#world.scheduler.nowUs / 1000 + this.#clocks.skippedMs;
  }

  /** The number of simulated events so far. */
  get events(): number {
    return this.#world.scheduler.eventCount;
  }

  /**
   * The running node that believes it is the leader; if several do, the one with the highest term. A
   * partitioned leader keeps that belief for an election timeout.
   */
  get leader(): string | undefined {
    this.#assertOpen();
    let [leader, newestTerm]: [string | undefined, number] = [undefined, 0];
    for (const { name, process, node } of this.#world.machines) {
      const raft = node?.raft;
      if (process?.state !== 'running' || raft?.role !== 'leader' || raft.currentTerm <= newestTerm) continue;
      [leader, newestTerm] = [name, raft.currentTerm];
    }
    return leader;
  }

  /** Whether all nodes are running and agree on the leader. */
  get isReady(): boolean {
    const { leader } = this;
    const knows = ({ process, node }: Machine): boolean =>
      process?.state === 'running' && node?.raft?.leaderId === leader;
    return leader !== undefined && this.#membership.machines.every(knows);
  }

  /**
   * Creates a client on its own machine, which connects on its first call. `name` (default c1, c2, …)
   * identifies it in `partition` and `cut`. A cluster has at most 100 clients.
   */
  client(options: TestClientOptions = {}): KvorumClient {
    this.#assertOpen();
    const { scheduler, network } = this.#world;
    const taken = [...this.nodes, ...this.#clientByName.keys()];
    const name = check.chooseClientName(options, taken, this.#clientByName.size);
    const timeoutMs = checkTimeout(options.timeoutMs, defaultCallTimeoutMs);
    const { limits } = options;
    resolveLimits(limits);
    const ordinal = firstClientOrdinal + this.#clientByName.size;
    if (options.token !== undefined) network.tokenByHost.set(name, options.token);
    const { env, process } = createClientProcess(
      scheduler,
      network,
      this.seed,
      name,
      ordinal,
      () => engine.networkHandler,
    );
    const endpoints = this.#membership.machines.map(({ address }) => address);
    const engine = new TestClientEngine(name, this.#clientContext(), env, { endpoints, limits });
    engine.start();
    const client = createTrackedClient(engine, timeoutMs, this.#pendingCalls, options.token !== undefined);
    Object.defineProperty(client, 'clock', { value: this.#clocks.create(engine) });
    setWallClockEpoch(client.access, this.#nodeWallOffsetMs);
    this.#clientByName.set(name, client);
    this.#clientEngines.push(engine);
    this.#clientProcessByName.set(name, process);
    return client;
  }

  /**
   * Blocks traffic in both directions between hosts (nodes or clients) in different groups. Traffic within a
   * group, and with unlisted hosts, is unaffected. Partitions accumulate until `heal`.
   */
  partition(...groups: readonly (readonly string[])[]): void {
    this.#assertOpen();
    check.checkPartitionGroups(groups, this.#hosts());
    this.#recordAction(`partition ${groups.map((group) => group.join(' ')).join(' | ')}`);
    for (const [i, group] of groups.entries()) {
      const others = groups.filter((_, j) => j !== i).flat();
      for (const from of group) this.#blockRoutes(others.map((to) => [from, to] as const));
    }
  }

  /**
   * Blocks traffic from `from` to `to`, in that direction only, until `heal`. As on a real network, affected
   * connections break after a delay of up to three seconds.
   */
  cut(from: string, to: string): void {
    this.#assertOpen();
    check.checkRoute(from, to, this.#hosts());
    this.#recordAction(`cut ${from} > ${to}`);
    this.#blockRoutes([[from, to]]);
  }

  /** Undoes every `partition` and `cut`. Nodes that are down or paused stay that way. */
  heal(): void {
    this.#assertOpen();
    this.#recordAction('heal');
    const routes = [...this.#blockedRoutes].map((route) => route.split('>') as [string, string]);
    this.#blockedRoutes.clear();
    this.#world.network.unblock(routes);
  }

  /**
   * Simulates a power loss: some unsynced data is lost, and peers are not notified that the connections are
   * gone. A node stays down until `restart`. A client dies as with `kill`.
   */
  crash(node: string | undefined): void {
    this.#endProcess(node, 'crash');
  }

  /**
   * Kills the process of a node or client, like `kill -9`: its connections close. A node keeps its files, and stays
   * down until `restart`.
   *
   * A client is given by its name, and stays dead. It revokes nothing, so its leases and locks remain until they
   * expire. Its timers never fire and its calls never settle, except for `close`, so the code that awaits them stops.
   *
   * @example
   * ```ts
   * import { testCluster } from 'kvorum/testing';
   *
   * await using cluster = await testCluster();
   * await cluster.client({ name: 'worker' }).lock('locks/report', { ttlMs: 5_000 });
   * cluster.kill('worker');
   * await cluster.client().lock('locks/report'); // acquired when the lease has expired
   * ```
   */
  kill(node: string | undefined): void {
    this.#endProcess(node, 'kill');
  }

  /** Starts a node that is down, with its existing disk. */
  restart(node: string | undefined): void {
    if (node !== undefined && this.#findClientProcess(node, 'restart') !== undefined)
      throw check.wrongStateError(node, 'a client', 'restart', 'kill it, and create another with client()');
    const machine = this.#requireMachine(node);
    if (machine.isUp) {
      throw check.wrongStateError(machine.name, this.status(node).state, 'restart', 'crash or kill it first');
    }
    this.#recordAction(`restart ${machine.name}`);
    machine.start();
  }

  /**
   * Pauses a node or client, like SIGSTOP: it handles no messages or timers until `resume`. Pausing a client
   * suspends its calls, not the code under test.
   */
  pause(host: string | undefined): void {
    const { name, state, pause } = this.#requirePausable(host, 'pause');
    if (state === 'paused') throw check.wrongStateError(name, state, 'pause', 'resume it first');
    this.#recordAction(`pause ${name}`);
    pause();
  }

  /** Resumes a paused node or client, which then handles its pending messages and timers. */
  resume(host: string | undefined): void {
    const { name, state, resume } = this.#requirePausable(host, 'resume');
    if (state !== 'paused') throw check.wrongStateError(name, state, 'resume', 'only a paused host can be resumed');
    this.#recordAction(`resume ${name}`);
    resume();
  }

  /**
   * Adds a node, and resolves with its name once it has caught up. To keep the number of voters odd, it
   * becomes a voter only when a second node is added. A cluster has at most 7 nodes. Needs a running
   * majority; rejects with TIMEOUT after 10 s of virtual time.
   */
  add(): Promise<string> {
    return this.#runClusterChange('add a node', async () => (await this.#membership.add()).name);
  }

  /**
   * Removes a node permanently, and resolves once the cluster runs without it and it is gone from `nodes`.
   * Rejects with CONFLICT if the cluster could not continue without it, and with INVALID_ARGUMENT for the
   * last node.
   */
  remove(node: string | undefined): Promise<void> {
    return this.#runClusterChange(`remove ${node}`, () => this.#membership.remove(this.#requireMachine(node)));
  }

  /**
   * Replaces a node, which may be down, with a new one in a single step. Resolves with the new name once that
   * node is a voter and the old one is gone from `nodes`. Rejects like `add`.
   */
  replace(node: string | undefined): Promise<string> {
    return this.#runClusterChange(
      `replace ${node}`,
      async () => (await this.#membership.add(this.#requireMachine(node))).name,
    );
  }

  /**
   * Destroys all nodes and their disks, and starts a new cluster from a backup: an array of the chunks from
   * `kv.backup()`. Existing clients keep working, as after `kvorum start --restore`. Resolves once the nodes
   * have the data and vote, and the clients have reconnected. Calls that were pending fail with UNAVAILABLE. Rejects with CORRUPT, and changes nothing, if the backup is incomplete or
   * corrupt.
   */
  restore(backup: readonly Uint8Array[]): Promise<void> {
    return this.#runClusterChange('restore', () => this.#membership.restore(check.checkBackupChunks(backup)));
  }

  /** The nodes' machines, for kvorum's own tests. @internal */
  get machines(): readonly Machine[] {
    return this.#membership.machines;
  }

  /** @internal For kvorum's own tests, which manipulate the clock of a client or node. */
  processOf(host: string): VirtualProcess | undefined {
    return this.#clientProcessByName.get(host) ?? this.#requireMachine(host).process;
  }

  /** @internal For kvorum's own tests. Awaits `work` with virtual time stopped, even if other calls are pending. */
  awaitWithTimeStopped<T>(work: Promise<T>): Promise<T> {
    return this.#time.awaitWithTimeStopped(work);
  }

  /** Returns a snapshot of a node's current state. */
  status(node: string | undefined): NodeView {
    return toNodeView(this.#requireMachine(node));
  }

  /**
   * Advances virtual time by `ms`; 0 runs only the events that are due now. Use it instead of sleeping in the
   * code under test. Rejects with INTERNAL as soon as an invariant is violated.
   */
  advance(ms: number): Promise<void> {
    return this.#pendingCalls.track(async () => {
      this.#assertOpen();
      await this.#time.wait(this.#deadlineUs(check.checkDuration(ms)));
    });
  }

  /**
   * Moves `now`, the nodes' wall clocks and every `kv.clock` ahead by `ms` (at most ten years). The interval is not
   * simulated. Another 100 ms and five times `roundTripMs` are, both before and after it, so that work in progress and
   * work that is due can finish.
   *
   * Timers of `kv.clock` fire, and so do the kit's delays, schedules and time limits, including that of a handler that
   * is still running. Tokens expire. Leases do not age, so sessions, locks and keys with a `ttlMs` remain, as do
   * history and pending calls. Use `advance` to expire those.
   *
   * With `expireTtls`, keys with a `ttlMs` age too, and those that are due are deleted. A deadline is rounded up, so skip
   * 5% more than the TTL. This needs a quorum, and rejects with TIMEOUT without one; the keys may then still age later.
   *
   * @example
   * ```ts
   * import { testCluster } from 'kvorum/testing';
   *
   * await using cluster = await testCluster();
   * cluster.client().clock.setTimer(3 * 86_400_000, () => console.log('three days later'));
   * await cluster.skip(3 * 86_400_000);
   * ```
   */
  skip(ms: number, options: SkipOptions = {}): Promise<void> {
    return this.#pendingCalls.track(async () => {
      this.#assertOpen();
      const jumpMs = Math.ceil(check.checkSkipMs(ms));
      const { expireTtls } = check.checkSkipOptions(options);
      await this.#time.wait(this.#deadlineUs(this.#settleAroundSkipMs));
      this.#recordAction(`skip ${jumpMs} ms`);
      if (expireTtls) await ageTtlLeases(this.#ttlAgingContext(), jumpMs);
      this.#membership.jumpWallClocks(jumpMs);
      this.#clocks.skip(jumpMs);
      // After a restart, the nodes would otherwise take the jump for an outage since their last entry.
      if (hasTtlLeases(this.#findLeader())) await ageTtlLeases(this.#ttlAgingContext(), 0);
      if (expireTtls) await this.#waitFor(() => hasExpiredDueLeases(this.#findLeader()), {});
      await this.#time.wait(this.#deadlineUs(this.#settleAroundSkipMs));
    });
  }

  /**
   * Advances virtual time until `condition` returns a truthy value, and resolves with that value. The
   * condition is evaluated after every event or, if it returns a promise, 10 ms after that promise settles.
   *
   * Rejects with TIMEOUT after `timeoutMs` (default 10,000) of virtual time, though not while such a promise
   * is pending. Also rejects with any error that `condition` throws, with CLOSED if the cluster is closed,
   * and with INTERNAL as soon as an invariant is violated.
   */
  waitFor<T>(condition: () => T | Promise<T>, options: WaitOptions = {}): Promise<Exclude<T, Falsy>> {
    return this.#pendingCalls.track(() => this.#waitFor(condition, options));
  }

  /** Returns the last 4,000 trace lines, oldest first, each with its virtual time. */
  trace(): readonly string[] {
    return this.#world.trace.recentLines;
  }

  /**
   * Returns a hash of all events so far, as 16 hexadecimal digits. The same seed, `startDate` and calls at the
   * same virtual times give the same hash.
   */
  hash(): string {
    return this.#world.scheduler.hash();
  }

  /**
   * Throws INTERNAL if a Raft invariant was violated (they are checked after each event), a node stopped
   * unexpectedly, or replicas differ. Any of these is a bug in kvorum, not in the code under test.
   */
  check(): void {
    compareReplicas(this.#world);
    const error = this.#takeViolationError();
    if (error !== undefined) throw error;
  }

  /**
   * Shuts the cluster down; pending calls fail with CLOSED. `await using` calls it.
   * Rejects with INTERNAL if a violation has not been reported
   * yet. Repeated calls return the same promise.
   */
  close(): Promise<void> {
    this.#disposePromise ??= this.#dispose();
    return this.#disposePromise;
  }

  /** Calls `close` at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #runClusterChange<T>(what: string, make: () => Promise<T>): Promise<T> {
    return this.#pendingCalls.track(async () => {
      this.#assertOpen();
      this.#recordAction(what);
      const result = await make();
      // The change is done, so it is no error if the test's own faults keep the cluster from settling.
      if (!this.#hasSettled()) await this.#time.wait(this.#deadlineUs(settleTimeoutMs), () => this.#hasSettled());
      return result;
    });
  }

  #hasSettled(): boolean {
    const { leader } = this;
    const { machines } = this.#membership;
    const clients = this.#clientEngines.filter(({ name }) => this.#clientProcessByName.get(name)?.state === 'running');
    return hasSettled(
      this.#world.network,
      machines,
      machines.find(({ name }) => name === leader),
      clients,
    );
  }

  async #dispose(): Promise<void> {
    this.#isDisposed = true;
    this.#recordAction('dispose');
    compareReplicas(this.#world);
    this.#pendingCalls.markHandled();
    // A paused client would never finish closing.
    for (const process of this.#clientProcessByName.values()) process.resume('timersFirst');
    const closing = [...this.#clientByName.values()].map((client) => client.close());
    this.#time.rejectAllWaits(disposedError());
    await Promise.all(closing);
    for (const machine of this.#world.machines) this.#takeDown(machine, 'kill');
    if (this.#isViolationReported) return;
    const error = this.#takeViolationError();
    if (error !== undefined) throw error;
  }

  #findLeader(): Machine | undefined {
    const { leader } = this;
    return this.#world.machines.find(({ name }) => name === leader);
  }

  #ttlAgingContext(): TtlAgingContext {
    return {
      world: this.#world,
      waitUntil: (condition) => this.#waitFor(condition, {}),
      findLeader: () => this.#findLeader(),
      // A new key would expire early on a lease that has aged.
      onProposed: () => this.#clientByName.forEach((client) => client[discardTtlLeases]()),
    };
  }

  async #waitFor<T>(condition: () => T | Promise<T>, { timeoutMs }: WaitOptions): Promise<Exclude<T, Falsy>> {
    this.#assertOpen();
    check.checkCondition(condition);
    const limitMs = checkTimeout(timeoutMs, defaultCallTimeoutMs);
    const untilUs = this.#deadlineUs(limitMs);
    for (;;) {
      let result = condition();
      const isAsynchronous = result instanceof Promise;
      const value = await this.#time.awaitExternal(result);
      if (isTruthy(value)) return value;
      if (this.#world.scheduler.nowUs >= untilUs) throw this.#waitTimeoutError(limitMs);
      if (isAsynchronous) {
        await this.#time.wait(Math.min(this.#deadlineUs(pollMs), untilUs));
        continue;
      }
      await this.#time.wait(untilUs, () => {
        result = condition();
        return Boolean(result);
      });
      const seen = await this.#time.awaitExternal(result);
      if (isTruthy(seen)) return seen;
    }
  }

  /** The virtual time `ms` from now, rounded to whole microseconds so that the clock reaches it exactly. */
  #deadlineUs(ms: number): number {
    return this.#world.scheduler.nowUs + Math.round(ms * 1000);
  }

  #waitTimeoutError(limitMs: number): KvorumError {
    const states = this.nodes.map((node) => {
      const { state, role } = this.status(node);
      return `${node} ${state === 'running' ? (role ?? 'forming') : state}`;
    });
    return new KvorumError(
      'TIMEOUT',
      `the condition did not hold within ${limitMs} ms of virtual time; ${states.join(', ')}; to repeat this run, use ${formatRepeatOptions(this.seed, this.startDate)}`,
    );
  }

  #assertOpen(): void {
    if (this.#isDisposed) throw disposedError();
  }

  #clientContext(): ClientContext {
    return {
      time: this.#time,
      pendingCalls: this.#pendingCalls,
      trace: (name, what) => this.#world.trace.addAction(name, what),
      isDisposed: () => this.#isDisposed,
    };
  }

  #takeViolationError(): KvorumError | undefined {
    const violations: readonly Violation[] = this.#world.violations.list;
    if (violations.length === 0) return undefined;
    this.#isViolationReported = true;
    return violationError(violations, formatRepeatOptions(this.seed, this.startDate), this.#world.trace.recentLines);
  }

  /** Records a test action in the trace and in the run hash. */
  #recordAction(what: string): void {
    this.#world.trace.addAction('test', what);
    this.#world.scheduler.addToRunHash(what);
  }

  #hosts(): string[] {
    return [...this.nodes, ...this.#clientByName.keys()];
  }

  #requireMachine(node: string | undefined): Machine {
    this.#assertOpen();
    return check.checkNode(node, this.#membership.machines);
  }

  #requireRunningMachine(node: string | undefined, action: string): Machine {
    const machine = this.#requireMachine(node);
    const { name } = machine;
    if (!machine.isUp) throw check.wrongStateError(name, 'down', action, `start it with restart('${name}')`);
    return machine;
  }

  #requirePausable(host: string | undefined, action: string): Pausable {
    const process = this.#findClientProcess(host, action);
    if (host !== undefined && process !== undefined) {
      const { state } = process;
      return { name: host, state, pause: () => process.pause(), resume: () => process.resume('timersFirst') };
    }
    const machine = action === 'pause' ? this.#requireRunningMachine(host, action) : this.#requireMachine(host);
    const { state } = this.status(host);
    const { name } = machine;
    return { name, state, pause: () => machine.pause(), resume: () => machine.resume('messagesFirst') };
  }

  /** Returns `undefined` if `host` is not a client, and throws if it is a dead one. */
  #findClientProcess(host: string | undefined, action: string): VirtualProcess | undefined {
    this.#assertOpen();
    const process = host === undefined ? undefined : this.#clientProcessByName.get(host);
    if (process?.state !== 'dead') return process;
    throw check.wrongStateError(process.name, 'a dead client', action, 'create another with client()');
  }

  #endProcess(host: string | undefined, action: 'crash' | 'kill'): void {
    const kind = action === 'crash' ? 'power' : 'kill';
    const process = this.#findClientProcess(host, action);
    if (process === undefined) {
      const machine = this.#requireRunningMachine(host, action);
      this.#recordAction(`${action} ${machine.name}`);
      this.#takeDown(machine, kind);
      return;
    }
    const { name } = process;
    this.#recordAction(`${action} ${name}`);
    process.kill();
    this.#world.network.detach(process, name, kind);
    this.#clientEngines.find((engine) => engine.name === name)?.onProcessDied();
    // The cleanup of the test, and that of the cluster, must not wait for a dead process.
    Object.defineProperty(this.#clientByName.get(name), 'close', { value: () => Promise.resolve() });
  }

  #takeDown(machine: Machine, kind: 'power' | 'kill'): void {
    machine.crash({
      kind: 'crash',
      atMs: this.now,
      node: machine.ordinal - 1,
      afterEffects: 0,
      downMs: Infinity,
      machine: kind,
      unsynced: 'subset',
      entries: 'subset',
    });
  }

  #blockRoutes(routes: readonly (readonly [from: string, to: string])[]): void {
    const open = routes.filter(([from, to]) => !this.#blockedRoutes.has(`${from}>${to}`));
    for (const [from, to] of open) this.#blockedRoutes.add(`${from}>${to}`);
    this.#world.network.block(open);
  }

  static {
    defineInspectFields(this.prototype, 'TestCluster', ({ seed, startDate, nodes, leader, now, events }) => ({
      seed,
      startDate,
      nodes,
      leader,
      now,
      events,
    }));
  }
}
