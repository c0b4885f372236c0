// Both ways of guides/erasing.md. The markers are random, so that compression cannot hide them from the search.

import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { z } from 'zod';
import { log } from '../../src/kit/index.js';
import { freePorts } from '../ports.js';
import { parseClusterConfig, startServer } from '../../src/embedded/index.js';
import { cleanUpAll, connectTo, onCleanup, runCommand, temporaryDirectory } from './processes.js';
import { runExamples } from './run-examples.js';

afterAll(cleanUpAll);

const markers = Object.fromEntries(['kept', 'value', 'name', 'event', 'late'].map((name) => [name, randomBytes(48)]));
const marker = (name: string): Buffer => markers[name] ?? expect.unreachable();

/** Either half of a marker counts, because the boundary of a block can split it. */
function markersIn(directory: string): string[] {
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' }).map((name) => join(directory, name));
  const bytes = Buffer.concat(paths.filter((path) => statSync(path).isFile()).map((path) => readFileSync(path)));
  expect(bytes.includes('Harbour Lane')).toBe(false);
  return Object.keys(markers).filter((name) =>
    [4, 26].some((at) => bytes.includes(marker(name).subarray(at, at + 18))),
  );
}

test('an encrypted field never reaches the disk, and a rebuild removes what was deleted', async () => {
  const [before, backups, after] = [temporaryDirectory(), temporaryDirectory(), temporaryDirectory()];
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const config = { members: [{ id: 'n1', address }], wal: { segmentBytes: 1_048_576 } };
  const start = async (dataDirectory: string) => {
    const cluster = parseClusterConfig(config, 'the test');
    const server = await startServer({ nodeId: 'n1', cluster, dataDirectory, logLevel: 'error' });
    onCleanup(() => server.stop());
    return { server, kv: await connectTo([address]) };
  };
  const run = async (...args: string[]): Promise<void> => {
    const { code, stderr } = await runCommand(args, { cwd: backups, environment: { KVORUM_ENDPOINTS: address } });
    expect(code, stderr).toBe(0);
  };
  const { server, kv } = await start(before);
  expect(await runExamples('guides/erasing.md', [address])).toEqual(['1 1 0', '7 Harbour Lane', 'undefined']);

  const signups = log(kv, 'signups/', { Joined: { schema: z.instanceof(Uint8Array), codec: 'raw' } });
  await signups.append('42', [{ type: 'Joined', data: new Uint8Array(marker('event')) }], { expected: 0 });
  await kv.put(marker('name'), marker('value'));
  await signups.erase('42');
  await kv.delete(marker('name'), { previous: true });
  await run('compact', String((await kv.put('other', marker('kept'))).revision));
  // A node removes compacted versions in the background. This one stands for those that it has not reached.
  await kv.put('late', marker('late'));
  await kv.delete('late');
  await run('backup', 'save', 'clean.backup', '--current-only');
  await kv.close();
  await server.stop();
  expect(markersIn(before)).toEqual(Object.keys(markers));

  writeFileSync(join(backups, 'cluster.json'), JSON.stringify(config));
  await run('backup', 'restore', 'clean.backup', '--cluster', 'cluster.json', '--node', 'n1', '--data-dir', after);
  const restored = await start(after);
  expect(await restored.kv.count({ prefix: 'signups/s/' })).toBe(1);
  await restored.kv.close();
  await restored.server.stop();
  expect(markersIn(after)).toEqual(['kept']);
});
