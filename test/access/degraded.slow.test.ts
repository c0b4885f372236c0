// Runs the tables of operations and rights over every protocol, through a follower, in every degraded state.

import { describe, expect, test } from 'vitest';
import { methodNames } from '../../src/gateway/etcd/proto/methods.js';
import { followerOf } from '../gateway/backends.js';
import { EtcdNode } from '../gateway/etcd/harness.js';
import { etcdRightsTable } from './etcd-rights-table.js';
import { protocols, type Operation, type Protocol, type Result, type Target } from './protocols.js';
import { roleOf, tableUsers, type Need } from './rights-table.js';
import { accessWorld, codeOf, nodeOf, restartBeforeEnable, type World } from './world.js';

interface Call extends Operation {
  readonly isAllowed: boolean;
}

const users: Readonly<Record<string, readonly Need[]>> = {
  ...tableUsers,
  admin: ['read', 'write', 'backup', 'operate', 'root'],
};

async function prepare(isEnabled = true): Promise<World> {
  const world = await accessWorld({ isEnabled });
  for (const [name, has] of Object.entries(tableUsers)) await (await world.user(name, roleOf(has))).kv.close();
  await world.admin.put('t/key', '1');
  return world;
}

async function tokensOf({ admin }: Pick<World, 'admin'>): Promise<Map<string, string>> {
  const tokens = new Map<string, string>();
  for (const name of Object.keys(users)) tokens.set(name, (await admin.access.createToken(name)).token);
  return tokens;
}

async function targetOf({ cluster }: World, tokens: Map<string, string>, node = followerOf(cluster)): Promise<Target> {
  const leader = new EtcdNode(cluster, cluster.leader);
  const status = await leader.call('Maintenance.Status', {}, { token: tokens.get('admin') });
  return { cluster, node, leaderId: status.leader };
}

/** The calls of every user, and of a caller without credentials. */
function callsOf(protocol: Protocol, target: Target, tokens: Map<string, string>): Call[] {
  return ['guest', ...tokens.keys()].flatMap((user) =>
    protocol(target, tokens.get(user)).flatMap((operation) => {
      const has = users[user];
      const isAllowed = has !== undefined && operation.needs.every((need) => has.includes(need));
      const name = `${operation.name} by ${user}`;
      return isAllowed && operation.isDestructive ? [] : [{ ...operation, name, isAllowed }];
    }),
  );
}

/** Each call is denied exactly if its user lacks a right. Returns the results that occurred. */
async function expectExact(
  calls: readonly Call[],
  allowedResults: readonly Result[] = ['served'],
): Promise<Set<Result>> {
  const [violations, results] = [[] as string[], new Set<Result>()];
  for (const { name, isAllowed, run } of calls) {
    const result = await run();
    results.add(result);
    if (isAllowed ? !allowedResults.includes(result) : result !== 'denied') violations.push(`${name}: ${result}`);
  }
  expect(violations).toEqual([]);
  return results;
}

/** No call is served without its rights, and no call on keys is served at all. */
async function expectClosed(calls: readonly Call[]): Promise<void> {
  const closed = calls.filter(({ isAllowed, needs }) => !isAllowed || needs.length > 0);
  const results = await Promise.all(closed.map(({ run }) => run()));
  const wrong = closed.filter(
    ({ isAllowed }, at) => results[at] !== 'unavailable' && (isAllowed || results[at] !== 'denied'),
  );
  expect(wrong.map(({ name }) => name)).toEqual([]);
}

// rights.slow.test.ts runs the native protocol in these states.
describe.each([
  ['HTTP', protocols.http],
  ['etcd', protocols.etcd],
] as const)('the table of the %s protocol holds', (_name, protocol) => {
  test('on a healthy cluster, and then without a quorum', async () => {
    const world = await prepare();
    const { cluster } = world;
    const tokens = await tokensOf(world);
    const target = await targetOf(world, tokens);
    const calls = callsOf(protocol, target, tokens);
    await expectExact(calls);
    for (const node of cluster.nodes) if (node !== target.node) cluster.kill(node);
    await cluster.advance(5_000);
    await expectClosed(calls);
  });

  test('without free space', async () => {
    const world = await prepare();
    const tokens = await tokensOf(world);
    const target = await targetOf(world, tokens);
    for (const { disk } of world.cluster.machines) disk.capacityBytes = disk.usedBytes() + 200_000;
    await world.cluster.advance(1_000);
    expect(await codeOf(world.admin.put('t/key', '2'))).toBe('NO_SPACE');
    expect(await expectExact(callsOf(protocol, target, tokens), ['served', 'noSpace'])).toContain('noSpace');
  });

  test('after a restore', async () => {
    const world = await prepare();
    const { cluster, admin } = world;
    await admin.access.setPassword('admin', 'secret');
    const chunks: Uint8Array[] = [];
    for await (const chunk of await admin.backup({ currentOnly: true })) chunks.push(chunk);
    await cluster.restore(chunks);
    const { token } = await cluster.client().access.login('admin', 'secret');
    const tokens = await tokensOf({ admin: cluster.client({ token }) });
    await expectExact(callsOf(protocol, await targetOf(world, tokens), tokens));
  });
});

test.each(Object.entries(protocols))(
  'the table of the %s protocol holds on a node that is catching up',
  async (_name, protocol) => {
    const world = await prepare(false);
    const tokens = await tokensOf(world);
    const node = await restartBeforeEnable(world);
    await expectClosed(callsOf(protocol, await targetOf(world, tokens, node), tokens));
    expect(nodeOf(world.cluster, node).stateMachine?.access.state.isEnabled).toBe(false);
  },
);

test('the table of the etcd protocol has every method that needs a user', () => {
  const guarded = methodNames.filter((name) => !/^(Health\.|Auth\.(Authenticate|AuthStatus)$)/.test(name));
  expect(new Set(etcdRightsTable(0n).map(({ method }) => method))).toEqual(new Set(guarded));
});
