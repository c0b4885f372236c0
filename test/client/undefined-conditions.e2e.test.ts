// The warning of a condition that is `undefined`. It is given once in a process, so this file needs its own.

import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { platform } from '../../src/client/links/platform.js';
import { parseClusterConfig, startServer } from '../../src/embedded/index.js';
import { cleanUpAll, connectTo, onCleanup, runCommand, temporaryDirectory } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

const warn = vi.spyOn(platform, 'warn').mockImplementation(() => undefined);
const warnings = () => warn.mock.calls.flat();

afterEach(cleanUpAll);

test('the HTTP API and the command line do not cause the warning', async () => {
  const address = `127.0.0.1:${(await freePorts(1)).join()}`;
  const cluster = parseClusterConfig({ members: [{ id: 'n1', address }] }, 'the test');
  const dataDirectory = join(temporaryDirectory(), 'n1');
  const server = await startServer({ nodeId: 'n1', cluster, dataDirectory, logLevel: 'silent' });
  onCleanup(() => server.stop());
  await (await connectTo([address])).put('a', '');
  const headers = { 'content-type': 'application/json' };
  for (const [path, body] of Object.entries({
    'kv/a?ttlMs=60000': 1,
    'ttl?key=a&ttlMs=60000': undefined,
    access: { users: [], roles: [] },
  })) {
    const response = await fetch(`http://${address}/v1/${path}`, {
      method: 'PUT',
      headers,
      body: JSON.stringify(body),
    });
    expect(response.ok, await response.text()).toBe(true);
  }
  expect(warnings()).toEqual([]);
  for (const line of ['put a b', 'ttl a --set 1m', 'delete a', 'access role put r', 'access enable']) {
    const { stderr } = await runCommand([...line.split(' '), '--endpoints', address]);
    expect(stderr, line).not.toContain('KvorumWarning');
  }
});

test('a condition that is explicitly undefined warns once for each call, and is not checked', () =>
  withCluster(async (kv) => {
    await kv.put('a', '', { ifRevision: undefined, ifAbsent: true });
    await kv.put('a', '', { timeoutMs: undefined });
    await kv.txn({ compare: [{ key: 'b', exists: false, modRevision: undefined }] });
    expect(warnings()).toEqual([]);
    const options = { ifRevision: undefined };
    for (const value of ['first', 'second']) {
      await kv.collection('users/', z.string()).put('1', value, options);
      await kv.setTtl('a', 60_000, options);
      await kv.delete('a', options);
      await kv.txn({ compare: [{ key: 'users/1', exists: true, version: undefined }] });
      await kv.access.putUser({ name: 'ada' }, { ifVersion: undefined });
    }
    expect(warnings().map((message) => /^.*? is undefined(?=.*\?\? 0)/.exec(message)?.[0])).toEqual([
      'put: ifRevision is undefined',
      'setTtl: ifRevision is undefined',
      'delete: ifRevision is undefined',
      'a compare: version is undefined',
      'access.putUser: ifVersion is undefined',
    ]);
  }));
