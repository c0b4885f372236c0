// `kvorum access enable` fails, and names the members that have not received the change.

import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { parseClusterConfig, startServer } from '../../../src/embedded/index.js';
import { freePorts } from '../../ports.js';
import { cleanUpAll, connectTo, onCleanup, runCommand, temporaryDirectory } from '../../e2e/processes.js';

afterEach(cleanUpAll);

test('enable fails and names a member that is down', async () => {
  const directory = temporaryDirectory();
  const endpoints = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const members = endpoints.map((address, at) => ({ id: `n${at + 1}`, address }));
  const cluster = parseClusterConfig({ members }, 'the test');
  const servers = await Promise.all(
    members.map(({ id }) =>
      startServer({ nodeId: id, cluster, dataDirectory: join(directory, id), logLevel: 'silent' }),
    ),
  );
  for (const server of servers) onCleanup(() => server.stop());
  const { access } = await connectTo(endpoints);
  await access.putUser({ name: 'admin', roles: ['root'] });
  const { token } = await access.createToken('admin');
  await servers[2]?.stop();

  const environment = { KVORUM_ENDPOINTS: endpoints.join(), KVORUM_TOKEN: token };
  await access.putUser({ name: 'after-failover' });
  const { code, stdout, stderr } = await runCommand(['access', 'enable', '--json', '--timeout', '30s'], {
    environment,
  });
  expect(code).toBe(5);
  expect((JSON.parse(stdout) as { pendingMembers: string[] }).pendingMembers).toContain('n3');
  expect(stderr).toMatch(/not confirmed by .*n3/);
});
