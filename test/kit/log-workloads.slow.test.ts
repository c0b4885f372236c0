// Logs, followers, `on`, retention, migrations and services under seeded faults and deployments. Handlers run repeatedly here, and
// every effect must still count once and in order. KVORUM_KIT_SEEDS sets the number of seeds.

import { describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { KvorumError, type Kvorum } from '../../src/client/index.js';
import {
  log,
  migrate,
  service,
  type EventHandlers,
  type Follower,
  type HandlerContext,
  type Migration,
  type Running,
  type Subscription,
} from '../../src/kit/index.js';
import { listEvents, listFollowers, type StoredEvent } from '../../src/kit/log/inspect.js';
import { migrationStatus } from '../../src/kit/migrate/layout.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';
import { injectFaults, kitSeeds } from './faults.js';
import { added, collect, errorsOf, schemas, shortLivedBus, textOf, valuesBelow } from './log-fixture.js';

watchUnhandled();

const seeds = kitSeeds(1);
const ttlMs = 1_500;
const faultMsMax = 4_000;
const settled = { timeoutMs: 120_000 };
const streams = ['a', 'b', 'c'];

const victim = (cluster: TestCluster, name: string): Kvorum => cluster.client({ name, timeoutMs: 1_000 });
const numberOf = ({ body }: StoredEvent): number => (JSON.parse(Buffer.from(body).toString()) as { n: number }).n;

/** Writes events with distinct numbers in all ways, and records the outcome of each call. */
class Writers {
  isRunning = true;
  /** The position of each number that was acknowledged since the last restore, where the call returns one. */
  readonly acknowledged = new Map<number, string | undefined>();
  readonly refused: number[] = [];
  #next = 0;
  #restores = 0;

  restored(): void {
    this.#restores++;
    this.acknowledged.clear();
  }

  async run(kv: Kvorum, random: Prng): Promise<void> {
    const events = log(kv, 'log/', schemas);
    const versions = new Map<string, number>();
    while (this.isRunning) {
      const [n, stream, restores] = [this.#next++, random.pick(streams), this.#restores];
      const expected = versions.get(stream) ?? 0;
      const append = async (): Promise<string> => {
        const { version, position } = await events.append(stream, [added(n)], { expected });
        versions.set(stream, version);
        return position;
      };
      const publish = async (): Promise<string> => (await events.publish(added(n))).position;
      const outbox = (): Promise<undefined> =>
        kv.transact(async (tx) => {
          tx.put(`outbox/${n}`, String(n));
          await events.in(tx).append(stream, [added(n)], { expected });
          return undefined;
        });
      try {
        const position = await random.pick([append, append, publish, outbox])();
        if (restores === this.#restores) this.acknowledged.set(n, position);
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        if (error.outcome === 'none') this.refused.push(n);
        if (error.code === 'CONFLICT') versions.set(stream, Number(error.details['version'] ?? 0));
      }
      await kv.clock.sleep(random.integer(0, 500));
    }
  }
}

/** Runs a follower and `on` handlers that are slow, read before they write, and sometimes fail. */
function startConsumers(kv: Kvorum, random: Prng, onRun: () => void): void {
  const [events, bus] = [log(kv, 'log/', schemas), shortLivedBus(kv)];
  const work = async (): Promise<void> => {
    onRun();
    await kv.clock.sleep(random.chance(0.02) ? 700 : random.integer(0, 80));
    if (random.chance(0.05)) throw new Error('injected');
  };
  const follower = events.follow(
    'projection',
    {
      async Added({ data }, { tx }) {
        bus.in(tx).publish(added(data.n));
        if (data.n % 3 === 0) tx.put('sum', String(Number((await tx.get('sum'))?.text() ?? 0) + data.n));
        else tx.increment('sum', data.n);
        await work();
      },
    },
    { ttlMs, timeoutMs: 500 },
  );
  const handlers = events.on(
    'handlers',
    {
      async Added({ data, stream = 'none' }, { tx }) {
        tx.putStamped(`handled/${stream}/`, String(data.n));
        await work();
      },
    },
    { ttlMs, parallel: 3, attempts: 1_000, backoffMs: 20, timeoutMs: 500 },
  );
  for (const running of [follower, handlers]) errorsOf(running);
}

/** Copies the numbers on the bus to `<name>/`. Retention must delete none that it has not copied. */
function copyBus(kv: Kvorum, name: string): Follower {
  const handlers: EventHandlers<typeof schemas> = {
    Added: ({ data }, { tx }) => tx.putStamped(`${name}/`, String(data.n)),
  };
  const follower = shortLivedBus(kv).follow(name, handlers, { ttlMs, batch: 2 });
  errorsOf(follower);
  return follower;
}

/** Starts a release of a service. Only the newer one handles `Noted`. `calls` stands for another system. */
function startRelease(kv: Kvorum, isNewer: boolean, random: Prng, calls: string[]): [Follower, Subscription] {
  const handlersOf = (name: string): EventHandlers<typeof schemas> => {
    const handle = async ({ id }: { id: string }, context: HandlerContext): Promise<void> => {
      calls.push(context.id);
      context.tx.putStamped(`${name}/`, id);
      await kv.clock.sleep(random.integer(0, 300));
    };
    return isNewer ? { Added: handle, Noted: handle } : { Added: handle };
  };
  const events = log(kv, 'log/', schemas);
  const follower = events.follow('f', handlersOf('followed'), { ttlMs });
  const subscription = events.on('h', handlersOf('handled'), { ttlMs, parallel: 3, attempts: 1_000 });
  for (const running of [follower, subscription]) errorsOf(running);
  return [follower, subscription];
}

describe.for(seeds)('seed %i', (seed) => {
  test('every event is stored once, handled once and in order, and trimmed only afterwards', async () => {
    await using cluster = await testCluster({ seed });
    const kv = cluster.client({ name: 'checker', ...settled });
    const copier = victim(cluster, 'copier');
    await copyBus(copier, 'early').started;
    const late = cluster.advance(new Prng(seed).integer(4_000, 16_000)).then(() => copyBus(copier, 'late'));
    const writers = new Writers();
    const writing = ['w1', 'w2'].map((name, at) => writers.run(victim(cluster, name), new Prng(seed * 4 + at)));
    let runs = 0;
    for (const [at, name] of ['f1', 'f2'].entries()) {
      startConsumers(victim(cluster, name), new Prng(seed * 4 + 2 + at), () => runs++);
    }
    await injectFaults(cluster, {
      victims: ['w1', 'w2', 'f1', 'f2', 'copier'],
      faultMsMax,
      onRestore: () => writers.restored(),
    });
    await cluster.advance(3_000);
    writers.isRunning = false;
    await Promise.all([...writing, late]);
    const isDone = async (): Promise<boolean> => {
      await cluster.advance(500);
      const lags = (await listFollowers(kv, 'log/')).map(({ lag }) => lag);
      return (
        lags.join() === '0,0' &&
        (await kv.count({ prefix: 'bus/e/' })) === 0 &&
        (await kv.count({ prefix: 'handled/' })) >= (await kv.count({ prefix: 'log/e/' }))
      );
    };
    await cluster.waitFor(isDone, settled);

    const stored = await collect(listEvents(kv, 'log/'));
    const numbers = stored.map(numberOf);
    const positions = new Map(stored.map((event) => [numberOf(event), event.position]));
    expect(positions.size).toBe(stored.length);
    for (const [n, position] of writers.acknowledged) expect(positions.get(n)).toEqual(position ?? expect.any(String));
    expect(writers.refused.filter((n) => positions.has(n))).toEqual([]);
    expect((await valuesBelow(kv, 'outbox/')).filter((n) => !positions.has(Number(n)))).toEqual([]);

    expect((await valuesBelow(kv, 'early/')).map(Number)).toEqual(numbers);
    // The late follower begins with what was not trimmed yet, and must miss nothing from there on.
    const copiedLate = (await valuesBelow(kv, 'late/')).map(Number);
    expect(copiedLate).toEqual(numbers.slice(numbers.length - copiedLate.length));
    expect((await (await late).status()).state).not.toBe('closed');
    expect(await textOf(kv, 'sum')).toBe(String(numbers.reduce((sum, n) => sum + n, 0)));
    for (const stream of streams) {
      const own = stored.filter((event) => event.stream === stream);
      expect(own.map(({ version }) => version)).toEqual(own.map((_, at) => at + 1));
      expect((await valuesBelow(kv, `handled/${stream}/`)).map(Number)).toEqual(own.map(numberOf));
    }
    expect((await valuesBelow(kv, 'handled/')).map(Number).sort()).toEqual(numbers.toSorted());
    expect([stored.length > 10, writers.acknowledged.size > 0, runs > 2 * stored.length]).toEqual([true, true, true]);
    cluster.check();
  });

  test.for([
    ['repeat no outside call', false],
    ['lose and repeat no write under faults', true],
  ] as const)('deployments and rollbacks %s', async ([, hasFaults]) => {
    await using cluster = await testCluster({ seed, nodes: hasFaults ? 3 : 1 });
    const [kv, random, calls] = [cluster.client({ name: 'checker', ...settled }), new Prng(seed), [] as string[]];
    const events = log(kv, 'log/', schemas);
    // The new type is recorded before its first event, as in a deployment that updates consumers first.
    const canary = startRelease(kv, true, random, calls);
    await Promise.all(canary.map((running) => running.started.then(() => running.close())));
    let isOver = false;
    const deploying = ['p1', 'p2'].map(async (name) => {
      const client = victim(cluster, name);
      (cluster.processOf(name) ?? expect.unreachable()).wallOffsetMs += random.integer(-3_600_000, 3_600_000);
      for (let old: Running[] = []; ; await cluster.advance(random.integer(300, 2_500))) {
        const isLast = isOver;
        const next = startRelease(client, isLast || random.chance(0.5), random, calls);
        const graceMs = hasFaults ? random.pick([0, 100, 5_000]) : 5_000;
        await Promise.all(old.map((running) => running.close({ graceMs })));
        if (isLast) return;
        old = next;
      }
    });
    const writing = (async () => {
      for (let n = 0; !isOver; n++, await cluster.advance(random.integer(0, 500))) {
        const event = random.chance(0.2) ? ({ type: 'Noted', data: '' } as const) : added(n);
        await events.publish(event).catch((error: unknown) => expect(KvorumError.is(error)).toBe(true));
      }
    })();
    await (hasFaults ? injectFaults(cluster, { victims: ['p1', 'p2'], faultMsMax }) : cluster.advance(12_000));
    isOver = true;
    await Promise.all([...deploying, writing]);

    const ids = (await collect(listEvents(kv, 'log/'))).map(({ id }) => id);
    const isDone = async (prefix: string): Promise<boolean> => (await kv.count({ prefix })) >= ids.length;
    await cluster.waitFor(async () => (await isDone('followed/')) && isDone('handled/'), settled);
    expect(ids.length).toBeGreaterThan(10);
    expect(await valuesBelow(kv, 'followed/')).toEqual(ids);
    expect((await valuesBelow(kv, 'handled/')).sort()).toEqual(ids.toSorted());
    if (!hasFaults) expect([calls.length, new Set(calls).size]).toEqual([2 * ids.length, 2 * ids.length]);
    cluster.check();
  });

  test('every migration is applied once and in order', async () => {
    await using cluster = await testCluster({ seed });
    const kv = cluster.client({ name: 'checker', ...settled });
    await kv.batch(Array.from({ length: 140 }, (_, at) => ({ put: `users/${at}`, value: '' })));
    const ids = [...'abcdefghij'];
    const random = new Prng(seed);
    let isHealed = false;
    const migrating = ['m1', 'm2'].map(async (name) => {
      const client = victim(cluster, name);
      const list = ids.map((id): Migration => ({
        id,
        async up({ tx, each }) {
          tx.putStamped('ran/', id);
          await each({ prefix: 'users/' }, (user, page) => {
            page.tx.put(user.key, user.text() + id);
            return user.keyText.endsWith('0') ? client.clock.sleep(80) : undefined;
          });
          await client.clock.sleep(300);
        },
      }));
      // A restore can undo migrations after a call has returned, so each process starts again and again.
      for (let isDone = false; !isDone; await client.clock.sleep(500)) {
        const wasHealed = isHealed;
        // Until the end, a process may be an older release with a shorter list, and a deployment may stop it.
        const release = wasHealed ? list : list.slice(0, random.integer(1, list.length));
        const stop = new AbortController();
        if (!wasHealed) client.clock.setTimer(random.integer(500, 6_000), () => stop.abort());
        isDone = await migrate(client, 'm/', release, { ttlMs, signal: stop.signal }).then(
          () => wasHealed,
          (error: unknown) =>
            KvorumError.is(error) && error.code !== 'CONFLICT' ? false : expect.unreachable(String(error)),
        );
      }
    });
    await injectFaults(cluster, { victims: ['m1', 'm2'], faultMsMax });
    isHealed = true;
    await Promise.all(migrating);
    expect(await valuesBelow(kv, 'ran/')).toEqual(ids);
    expect(new Set(await valuesBelow(kv, 'users/'))).toEqual(new Set([ids.join('')]));
    expect((await migrationStatus(kv, 'm/')).applied.map(({ id }) => id)).toEqual(ids);
    cluster.check();
  });

  test('discovery ends up with exactly the healthy, open instances', async () => {
    await using cluster = await testCluster({ seed });
    const random = new Prng(seed);
    const names = ['healthy', 'flapping', 'sick', 'closed'];
    let isHealed = false;
    const healthy = (name: string) => () =>
      name === 'healthy' || name === 'closed' || (isHealed ? name === 'flapping' : random.chance(0.5));
    const registrations = [];
    for (const name of names) {
      const api = service(victim(cluster, name), 'api/');
      registrations.push(await api.register({ address: name }, { healthy: healthy(name), ttlMs }));
    }
    const view = await service(victim(cluster, 'reader'), 'api/').discover();
    const closing = cluster.advance(random.integer(0, 15_000));
    const closed = registrations.at(-1);
    await Promise.all([
      injectFaults(cluster, { victims: [...names, 'reader'], faultMsMax }),
      closing.then(() => closed?.close()),
    ]);
    isHealed = true;
    await cluster.advance(12_000);
    expect(view.instances.map(({ address }) => address).sort()).toEqual(['flapping', 'healthy']);
    expect(await cluster.client().count({ prefix: 'api/' })).toBe(2);
    cluster.check();
  });
});
