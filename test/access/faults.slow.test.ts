// Enables access control, and grants and revokes rights and tokens, while nodes crash, pause and are partitioned.
// Every result must be explained by the rights that its user may have had while the request ran.
// KVORUM_ACCESS_SEEDS sets the number of seeds.

import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import type { KvorumClient } from '../../src/client/index.js';
import { anonymousPrincipal, type Principal } from '../../src/server/api/caller.js';
import { defaultNodeConfig } from '../../src/server/config/node-config.js';
import { backendOf } from '../gateway/backends.js';
import { isolate } from '../gateway/http/caller.js';
import { accessWorld, codeOf, nodeOf, readWrite, type Cluster, type World } from './world.js';

const key = 'a/key';
const longWait = { timeoutMs: 50_000 };
/** A partitioned node may serve stale reads by its last confirmed table for this long. */
const staleGraceMs = 2 * defaultNodeConfig.raft.electionTimeoutMsMax;

interface Period {
  readonly fromMs: number;
  toMs: number;
}

/** A change takes effect at some moment during its call, so the two kinds of period overlap. */
class Timeline {
  readonly maybeAllowed: Period[] = [{ fromMs: 0, toMs: Infinity }];
  readonly maybeDenied: Period[] = [];

  async change(cluster: Cluster, to: 'allowed' | 'denied', call: () => Promise<unknown>): Promise<void> {
    const [next, previous] =
      to === 'allowed' ? [this.maybeAllowed, this.maybeDenied] : [this.maybeDenied, this.maybeAllowed];
    next.push({ fromMs: cluster.now, toMs: Infinity });
    await call();
    (previous.at(-1) ?? expect.fail()).toMs = cluster.now;
  }
}

interface Request extends Period {
  readonly kind: 'put' | 'get' | 'staleGet';
  readonly code: string;
  readonly timeline: Timeline;
}

class Run {
  readonly requests: Request[] = [];
  readonly violations: string[] = [];
  /** From this time on, every node has applied `enable`. Before, a node that has missed it is still open. */
  closedMs = Infinity;
  isOver = false;
  readonly world: World;
  readonly random: Prng;

  constructor(world: World, seed: number) {
    this.world = world;
    this.random = new Prng(seed);
  }

  pause(msMax: number): Promise<void> {
    return this.world.cluster.advance(this.random.integer(1, msMax));
  }

  async work(kv: KvorumClient, timeline: Timeline, kind: Request['kind']): Promise<void> {
    const { cluster } = this.world;
    const options = { timeoutMs: 2_000 };
    const stale = { ...options, consistency: 'serializable', readFrom: 'nearest' } as const;
    while (!this.isOver) {
      const fromMs = cluster.now;
      const call = kind === 'put' ? kv.put(key, 'v', options) : kv.get(key, kind === 'get' ? options : stale);
      const code = await codeOf(call);
      this.requests.push({ kind, code, timeline, fromMs, toMs: cluster.now });
      await this.pause(code === 'OK' ? 60 : 200);
    }
  }

  /** Unlike a client, this reader stays with its node, whether or not that node has a quorum. */
  async readOn(node: string, principal: Principal, timeline: Timeline): Promise<void> {
    const { cluster } = this.world;
    const get = { kind: 'get', key, consistency: { kind: 'serializable' } } as const;
    for (; !this.isOver; await this.pause(200)) {
      if (cluster.status(node).state !== 'running') continue;
      const fromMs = cluster.now;
      const code = await codeOf(backendOf(cluster, node).query(get, { principal, timeoutMs: 500 }));
      this.requests.push({ kind: 'staleGet', code, timeline, fromMs, toMs: cluster.now });
    }
  }

  async injectFaults(): Promise<void> {
    const { cluster } = this.world;
    while (!this.isOver) {
      const other = cluster.nodes[this.random.integer(0, cluster.nodes.length - 1)] ?? '';
      const node = this.random.chance(0.6) ? (cluster.leader ?? other) : other;
      const fault = (['crash', 'kill', 'pause', 'isolate'] as const)[this.random.integer(0, 3)] ?? 'crash';
      if (fault === 'isolate') isolate(cluster, node);
      else cluster[fault](node);
      await this.pause(3 * staleGraceMs);
      if (fault === 'isolate') cluster.heal();
      else if (fault === 'pause') cluster.resume(node);
      else cluster.restart(node);
      await this.pause(1_000);
    }
  }

  /** No client has a right during the pause, so not even a write with an unknown outcome may be applied. */
  async expectNoWrite(): Promise<void> {
    const version = async () => (await this.world.admin.get(key, longWait))?.version;
    const before = await version();
    await this.pause(2 * staleGraceMs);
    if ((await version()) !== before) this.violations.push(`a write without a right by ${this.world.cluster.now}`);
  }

  isExplained({ kind, code, timeline, fromMs, toMs }: Request): boolean {
    const overlaps = (periods: readonly Period[], graceMs = 0): boolean =>
      periods.some((period) => period.fromMs <= toMs && fromMs <= period.toMs + graceMs);
    if (code === 'DENIED') return overlaps(timeline.maybeDenied);
    if (code !== 'OK') return true;
    if (kind !== 'staleGet') return overlaps(timeline.maybeAllowed);
    return fromMs < this.closedMs || overlaps(timeline.maybeAllowed, staleGraceMs);
  }
}

/** The client without credentials loses its access with `enable`, and ada with each revocation. */
async function changeAccess(run: Run, ada: Timeline, guest: Timeline, tokenId: string): Promise<void> {
  const { cluster, admin } = run.world;
  const { access } = admin;
  await run.pause(2_000);
  await guest.change(cluster, 'denied', () => access.enable(longWait));
  const isClosed = () => cluster.machines.every(({ node }) => node?.stateMachine?.access.state.isEnabled);
  const closing = cluster.waitFor(isClosed, longWait).then(() => (run.closedMs = cluster.now));
  const revocations = [
    () => access.putRole({ name: 'ada' }, longWait),
    () => access.putUser({ name: 'ada' }, longWait),
    () => access.removeRole('ada', longWait),
  ];
  const roles = [{ name: 'ada', ...readWrite('a/') }];
  const users = [
    { name: 'ada', roles: ['ada'] },
    { name: 'admin', roles: ['root'] },
  ];
  for (const revoke of revocations) {
    await run.pause(1_500);
    await ada.change(cluster, 'denied', revoke);
    await run.expectNoWrite();
    await ada.change(cluster, 'allowed', () => access.replace({ roles, users }, longWait));
  }
  await run.pause(1_500);
  await ada.change(cluster, 'denied', () => access.revokeToken(tokenId, longWait));
  await run.expectNoWrite();
  await closing;
}

const seeds = Number(process.env['KVORUM_ACCESS_SEEDS'] ?? 1);

test.each(Array.from({ length: seeds }, (_, at) => at + 1))(
  'under faults no request is served without its right, and all nodes agree (seed %i)',
  async (seed) => {
    const world = await accessWorld({ seed, isEnabled: false });
    const { cluster, admin } = world;
    const { kv, id } = await world.user('ada', readWrite('a/'));
    const [run, ada, guest] = [new Run(world, seed), new Timeline(), new Timeline()];
    const principal = { name: (await kv.access.whoami()).principal, tokenId: id };
    const guestClient = cluster.client({ name: 'guest' });
    const background = Promise.all([
      run.injectFaults(),
      ...(['put', 'get', 'staleGet'] as const).flatMap((kind) => [
        run.work(kv, ada, kind),
        run.work(guestClient, guest, kind),
      ]),
      ...cluster.nodes.flatMap((node) => [
        run.readOn(node, principal, ada),
        run.readOn(node, anonymousPrincipal, guest),
      ]),
    ]);
    await changeAccess(run, ada, guest, id).finally(() => (run.isOver = true));
    await background;

    expect([...run.violations, ...run.requests.filter((request) => !run.isExplained(request))]).toEqual([]);
    const results = new Set(run.requests.map(({ kind, code }) => `${kind} ${code}`));
    for (const kind of ['put', 'get', 'staleGet'])
      expect([...results]).toEqual(expect.arrayContaining([`${kind} OK`, `${kind} DENIED`]));
    const { revision } = await admin.put('end', '', longWait);
    const states = () => cluster.nodes.map((name) => nodeOf(cluster, name).stateMachine);
    await cluster.waitFor(() => states().every((state) => state?.revision === revision), longWait);
    const [first, ...others] = states().map((state) => [
      state?.access.state,
      state?.access.users,
      state?.access.roles,
      state?.access.tokens,
    ]);
    expect(others).toEqual([first, first]);
    cluster.check();
  },
);
