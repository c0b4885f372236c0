// The leader cannot check a JWT, so a follower must stop relaying its requests when it ends.

import { expect, test } from 'vitest';
import { PrincipalCaller } from '../../src/gateway/local-callers.js';
import type { ResponseFrame } from '../../src/server/api/caller.js';
import { followerOf } from '../gateway/backends.js';
import { accessWorld, nodeOf } from './world.js';

test('a follower relays the requests of a JWT only while it is valid', async () => {
  const { cluster } = await accessWorld();
  const follower = nodeOf(cluster, followerOf(cluster));
  const listMembers = (expiresMs: number): Promise<ResponseFrame> => {
    const jwt = { expiresMs, isKeyTrusted: () => true };
    const caller = new PrincipalCaller({ name: 'kvorum://*/user/admin', tokenId: '0'.repeat(16), jwt });
    let response: ResponseFrame | undefined;
    caller.responseHandlers.set(1, (frame) => (response = frame));
    follower.handleRequest(caller, { kind: 'members', requestId: 1, timeoutMs: 5_000 });
    return cluster.waitFor(() => response);
  };
  expect(await listMembers(Number.MAX_SAFE_INTEGER)).not.toMatchObject({ kind: 'error' });
  expect(await listMembers(1)).toMatchObject({ kind: 'error', code: 'DENIED' });
});
