// When `kvorum backup restore --once` restores. The other nodes are servers that serve only metrics.

import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { errorCodeHeader } from '../../src/base/http.js';
import { shouldRestore } from '../../src/cli/commands/restore-once.js';
import { parseClusterConfig } from '../../src/server/config/cluster-file.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../e2e/processes.js';
import { freePorts } from '../ports.js';

const empty = 'kvorum_format_level 0\nkvorum_db_bytes 100\nkvorum_cluster_voters 0\n';
const member = 'kvorum_format_level 9\nkvorum_db_bytes 100\nkvorum_cluster_voters 3\n';
const down = undefined;

type Reply = string | typeof down | { readonly status: number; readonly headers?: Record<string, string> };

afterAll(cleanUpAll);

/** n2 is empty. n3 gives the `responses` in turn. */
async function decide(responses: Reply[], { node = 'n1', isRecorded = false } = {}): Promise<boolean> {
  const ports = await freePorts(3);
  for (const [port, respond] of [
    [ports[1], () => empty],
    [ports[2], () => responses.shift()],
  ] as const) {
    const server = createServer((request, response) => {
      const body = respond();
      if (body === undefined) request.socket.destroy();
      else if (typeof body === 'string') response.end(body);
      else response.writeHead(body.status, body.headers).end();
    });
    await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
    onCleanup(() => server.close());
  }
  const members = ports.map((port, at) => ({ id: `n${at + 1}`, address: `127.0.0.1:${port}` }));
  const directory = temporaryDirectory();
  const record = join(directory, 'restored');
  if (isRecorded) writeFileSync(record, '');
  const flags = { node, dataDir: join(directory, 'data') };
  return shouldRestore(record, parseClusterConfig({ members }, 'test'), flags, new AbortController().signal);
}

test('only the first node restores, once all others are empty', async () => {
  expect(await decide([empty])).toBe(true);
  expect(await decide([empty], { node: 'n2' })).toBe(false);
});

test('a node that is down is awaited, and prevents the restore if it has data', async () => {
  await expect(decide([down, member])).rejects.toThrow('a restore would create a second cluster beside n3');
});

test.each([401, 403])('a node whose access table denies the metrics with %i is a member', async (status) => {
  await expect(decide([{ status }, empty])).rejects.toThrow('a restore would create a second cluster beside n3');
});

test('a node that rejects the certificate itself may be empty, and is awaited', async () => {
  expect(await decide([{ status: 403, headers: { [errorCodeHeader]: 'IDENTITY' } }, empty])).toBe(true);
});

test('a recorded restore is not repeated although all nodes are empty', async () => {
  await expect(decide([empty], { isRecorded: true })).rejects.toThrow('the backup was restored before');
});
