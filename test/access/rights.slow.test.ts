// Runs the table of operations and rights over the native protocol, with exact error codes. A call must be denied
// exactly if its user lacks one of the rights in its row. degraded.test.ts has the other protocols and states.

import { expect, test } from 'vitest';
import type { KvorumClient } from '../../src/client/index.js';
import { requiredRights } from '../../src/server/access/rights.js';
import { followerOf } from '../gateway/backends.js';
import { rightsTable, roleOf, tableUsers, type Need } from './rights-table.js';
import { accessWorld, codeOf, type World } from './world.js';

interface Caller {
  readonly name: string;
  readonly kv: KvorumClient;
  /** `undefined`: the caller is no user. */
  readonly has: readonly Need[] | undefined;
}

async function callersOf({ cluster, admin, user }: World): Promise<Caller[]> {
  const callers: Caller[] = [{ name: 'guest', kv: cluster.client({ name: 'guest' }), has: undefined }];
  for (const [name, has] of Object.entries(tableUsers))
    callers.push({ name, has, kv: (await user(name, roleOf(has))).kv });
  await admin.put('t/key', '1');
  return [...callers, { name: 'admin', kv: admin, has: ['read', 'write', 'backup', 'operate', 'root'] }];
}

/** The errors that a permitted call of the table may get from the data. */
const permitted = ['OK', 'CONFLICT', 'GUARD_FAILED', 'COMPACTED'];

/** Returns the calls whose result contradicts the table. `alsoPermitted` lists the errors of the degraded state. */
async function violationsOf(callers: readonly Caller[], alsoPermitted: readonly string[] = []): Promise<string[]> {
  const violations: string[] = [];
  for (const { name, kv, has } of callers) {
    for (const row of rightsTable) {
      const isAllowed = has !== undefined && row.needs.every((need) => has.includes(need));
      const code = await codeOf(row.call(kv));
      // A lock first takes a lease, which every user may request.
      const denied = row.name === 'lock' && has !== undefined ? ['DENIED', ...alsoPermitted] : ['DENIED'];
      const expected = isAllowed ? [...permitted, ...alsoPermitted] : denied;
      if (!expected.includes(code)) violations.push(`${row.name} by ${name}: ${code}`);
    }
  }
  return violations;
}

test('every operation needs exactly the rights in the table', async () => {
  expect(await violationsOf(await callersOf(await accessWorld({ nodes: 1 })))).toEqual([]);
});

test('the table holds for requests that a follower serves or relays', async () => {
  const world = await accessWorld();
  const { cluster } = world;
  const callers = (await callersOf(world)).slice(0, 3);
  const others = cluster.nodes.filter((node) => node !== followerOf(cluster));
  for (const { name } of callers) for (const node of others) cluster.cut(name, node);
  await cluster.advance(5_000);
  expect(await violationsOf(callers)).toEqual([]);
});

test('the table holds without free space, and rights can still be revoked', async () => {
  const world = await accessWorld({ nodes: 1 });
  const callers = await callersOf(world);
  const { disk } = world.cluster.machines[0] ?? expect.fail();
  disk.capacityBytes = disk.usedBytes() + 200_000;
  await world.cluster.advance(1_000);
  expect(await codeOf(world.admin.put('t/key', '2'))).toBe('NO_SPACE');
  expect(await violationsOf(callers.slice(0, 3), ['NO_SPACE'])).toEqual([]);
  await world.admin.access.removeRole('noWrite');
  expect(await codeOf((callers[2] ?? expect.fail()).kv.get('t/key'))).toBe('DENIED');
});

test('the table holds after a restore, which keeps passwords but no tokens', async () => {
  const world = await accessWorld({ nodes: 1 });
  const { cluster, admin } = world;
  const callers = await callersOf(world);
  await admin.access.setPassword('admin', 'secret');
  const table = await admin.access.table();
  const chunks: Uint8Array[] = [];
  for await (const chunk of await admin.backup({ currentOnly: true })) chunks.push(chunk);
  await cluster.restore(chunks);

  expect(await codeOf(admin.get('t/key'))).toBe('DENIED');
  const root = cluster.client({ token: (await cluster.client().access.login('admin', 'secret')).token });
  expect(await root.access.table()).toEqual(table);
  const again: Caller[] = [{ name: 'guest', kv: cluster.client(), has: undefined }];
  for (const caller of callers.slice(1, 3)) {
    again.push({
      ...caller,
      kv: cluster.client({ token: (await root.access.createToken(caller.name)).token }),
    });
  }
  expect(await violationsOf(again)).toEqual([]);
});

test('without a quorum a node serves nothing of the table, but still reports its status', async () => {
  const world = await accessWorld();
  const { cluster, admin } = world;
  const callers = await callersOf(world);
  const survivor = followerOf(cluster);
  for (const node of cluster.nodes) if (node !== survivor) cluster.kill(node);
  await cluster.advance(5_000);
  const rows = rightsTable.filter(({ name }) => name !== 'watch');
  const codes = await Promise.all(callers.slice(0, 3).flatMap(({ kv }) => rows.map(({ call }) => codeOf(call(kv)))));
  expect(codes.filter((code) => !['UNAVAILABLE', 'TIMEOUT', 'DENIED'].includes(code))).toEqual([]);
  const revisionsSeenBy = async (kv: KvorumClient): Promise<unknown[]> =>
    kv.status().then(
      ({ nodes }) => nodes.flatMap(({ revision }) => revision ?? []),
      () => [],
    );
  expect(await revisionsSeenBy(admin)).toHaveLength(1);
  expect(await revisionsSeenBy(cluster.client())).toEqual([]);
});

test('a stream topic without a rule needs root, and a scrub needs operate', () => {
  const privilegeOf = (topic: string): string =>
    requiredRights({ kind: 'openStream', topic, argument: new Uint8Array() }).privilege;
  expect([privilegeOf('future'), privilegeOf('scrub')]).toEqual(['root', 'operate']);
});
