// A test cluster with access control on, and helpers for its tests.

import { expect, onTestFinished } from 'vitest';
import { KvorumError, type AccessRoleDefinition, type KvorumClient } from '../../src/client/index.js';
import type { ServerNode } from '../../src/server/node.js';
import { testCluster } from '../../src/testing/index.js';
import { followerOf } from '../gateway/backends.js';
import { isolate } from '../gateway/http/caller.js';

export type Cluster = Awaited<ReturnType<typeof testCluster>>;

export interface World {
  readonly cluster: Cluster;
  /** A client of the root user `admin`. */
  readonly admin: KvorumClient;
  /** Creates a user with a role of the same name, and a client with its token. */
  user(
    name: string,
    role?: Omit<AccessRoleDefinition, 'name'>,
  ): Promise<{ kv: KvorumClient; id: string; token: string }>;
}

/** With `isEnabled` false, everything is prepared but access control is still off. */
export async function accessWorld({ nodes = 3, seed = 1, isEnabled = true } = {}): Promise<World> {
  const cluster = await testCluster({ nodes, seed });
  onTestFinished(() => cluster.close());
  const setup = cluster.client({ name: 'setup' });
  await setup.access.putUser({ name: 'admin', roles: ['root'] });
  const admin = cluster.client({ name: 'admin', token: (await setup.access.createToken('admin')).token });
  await setup.close();
  if (isEnabled) await admin.access.enable();
  const user: World['user'] = async (name, role = {}) => {
    await admin.access.putRole({ name, ...role });
    await admin.access.putUser({ name, roles: [name] });
    const { token, id } = await admin.access.createToken(name);
    return { kv: cluster.client({ name, token }), id, token };
  };
  return { cluster, admin, user };
}

export function nodeOf(cluster: Cluster, name: string): ServerNode {
  return cluster.machines.find((machine) => machine.name === name)?.node ?? expect.fail(`${name} is down`);
}

/** Enables access control, and restarts a follower before it has flushed that. It stays isolated until `heal`. */
export async function restartBeforeEnable({ cluster, admin }: World): Promise<string> {
  const name = followerOf(cluster);
  const table = () => nodeOf(cluster, name).stateMachine?.access;
  await cluster.advance(15_000);
  await admin.access.enable();
  await cluster.waitFor(() => table()?.state.isEnabled);
  cluster.kill(name);
  isolate(cluster, name);
  cluster.restart(name);
  await cluster.advance(500);
  expect([table()?.state.isEnabled, table()?.users.has('admin')]).toEqual([false, true]);
  return name;
}

/** `OK`, or the code of the error. */
export function codeOf(call: PromiseLike<unknown>): Promise<string> {
  return Promise.resolve(call).then(
    () => 'OK',
    (error: unknown) => {
      if (KvorumError.is(error)) return error.code;
      throw error;
    },
  );
}

export const readWrite = (prefix: string): Omit<AccessRoleDefinition, 'name'> => ({
  grants: [{ prefix, read: true, write: true }],
});
