// A node under a low file descriptor limit. If the limit is too low, it fails at once. Otherwise it logs how
// many clients it accepts, and a connection storm does not starve its log, its store or existing clients.

import { writeFileSync } from 'node:fs';
import { connect as connectSocket } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import WebSocket from 'ws';
import { startupFileLimitMin } from '../../../src/server/resources/open-files.js';
import { encodeClientFrames } from '../../../src/wire/clients/request-codec.js';
import { localVersions } from '../../../src/wire/versions.js';
import { freePorts } from '../../ports.js';
import { aWhile, until } from '../../waiting.js';
import {
  commandPath,
  connectTo,
  cleanUpAll,
  onCleanup,
  startProgram,
  temporaryDirectory,
  untilPrints,
  type RunningCommand,
} from '../../e2e/processes.js';

afterEach(cleanUpAll);

/** Starts a single-node cluster in a process limited to `limit` file descriptors. */
async function startWithFileLimit(limit: number): Promise<{ readonly port: number; readonly node: RunningCommand }> {
  const directory = temporaryDirectory();
  const [port = 0] = await freePorts(1);
  const cluster = join(directory, 'cluster.json');
  // Small segments make the node open files constantly.
  const wal = { segmentBytes: 65_536 };
  writeFileSync(cluster, JSON.stringify({ members: [{ id: 'n1', address: `127.0.0.1:${port}` }], wal }));
  const flags = ['--cluster', cluster, '--node', 'n1', '--data-dir', join(directory, 'n1')];
  const script = `ulimit -n ${limit}; exec "$@"`;
  const parts = ['-c', script, 'sh', process.execPath, commandPath, 'start', ...flags];
  return { port, node: startProgram('sh', parts) };
}

/**
 * Connects as a client and stays connected. Resolves with `greeted`, or with the reason for the rejection.
 */
async function handshake(port: number): Promise<string> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/client`);
  onCleanup(() => socket.terminate());
  let response: string | undefined;
  socket.on('open', () => socket.send(encodeClientFrames([{ kind: 'hello', ...localVersions, clusterId: undefined }])));
  socket.on('message', () => (response ??= 'greeted'));
  socket.on('error', () => undefined);
  socket.on('close', (_code, reason) => (response ??= reason.toString()));
  return until(() => response, 'an answer to a hello');
}

// Below 40, some versions of Node cannot even load the program.
test.each([40, 60, startupFileLimitMin - 1])('a limit of %i is rejected with a clear error', async (limit) => {
  const { node } = await startWithFileLimit(limit);
  const { code, stderr } = await node.result;
  expect(stderr).toMatch(/ulimit -n/);
  expect(stderr.trim().split('\n')).toHaveLength(1);
  expect(code).toBe(2);
});

test('a connection storm beyond a low limit is rejected without affecting other clients', async () => {
  const { node, port } = await startWithFileLimit(startupFileLimitMin);
  await untilPrints(node, /listens on/);
  const planned = /at most (\d+) clients at once .*; the file descriptor limit is 128\b/;
  await untilPrints(node, planned);
  const output = planned.exec(node.stderr());
  const clientsMax = Number(output?.[1]);
  expect(clientsMax).toBeGreaterThan(8);
  const client = await connectTo([`127.0.0.1:${port}`]);
  await client.put('before', '1');

  // First, more silent connections at once than there are descriptors.
  for (let count = 0; count < 2 * startupFileLimitMin; count++) {
    const silent = connectSocket(port, '127.0.0.1').on('error', () => undefined);
    onCleanup(() => silent.destroy());
  }
  // Then, one at a time, clients that complete the handshake and stay connected.
  let handshakes = 0;
  let response = await handshake(port);
  for (; response === 'greeted' && handshakes < startupFileLimitMin; response = await handshake(port)) handshakes++;
  expect(response).toMatch(new RegExp(`^OVERLOADED: .*limit of ${clientsMax} clients`));
  expect(handshakes).toBe(clientsMax - 1);
  // Write enough to fill several log segments.
  for (let round = 0; round < 20; round++) await client.put('large', new Uint8Array(30_000));
  expect(node.child.exitCode).toBeNull();
  expect(node.stderr()).not.toMatch(/nodeFailed|damaged/);
});

test('an embedded node survives while its host holds every descriptor, and throws nothing into it', async () => {
  const [port = 0] = await freePorts(1);
  const host = fileURLToPath(new URL('greedy-host.js', import.meta.url));
  const parts = ['-c', 'ulimit -n 256; exec "$@"', 'sh', process.execPath, host, `${port}`, temporaryDirectory()];
  const program = startProgram('sh', parts, { keepsInput: true });
  await untilPrints(program, /holding/);
  // The node's periodic work runs during the shortage.
  await aWhile(1_000);
  program.child.stdin?.end();
  const { code, stdout, stderr } = await program.result;
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(JSON.parse(stdout.replace('holding', ''))).toEqual({
    keys: 20,
    etcdStatus: 200,
    stopped: 'cleanly',
  });
});
