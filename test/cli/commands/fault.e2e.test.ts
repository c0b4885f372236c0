// `kvorum fault` scripts a running `kvorum dev`, and no other cluster.

import { statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { freePorts } from '../../ports.js';
import {
  cleanUpAll,
  connectTo,
  onCleanup,
  runCommand,
  startCommand,
  startSingleNode,
  temporaryDirectory,
  untilPrints,
} from '../../e2e/processes.js';

afterEach(cleanUpAll);

/** Starts `kvorum dev` with its default data directory. `fault` returns the nodes that a command has affected. */
async function startDev(nodes: number, ...flags: string[]) {
  const cwd = temporaryDirectory();
  const ports = await freePorts(nodes);
  const dev = startCommand(['dev', '--nodes', String(nodes), '--port', String(ports[0]), ...flags], { cwd });
  // Its nodes must have stopped before their directory is removed.
  onCleanup(() => dev.child.kill() && dev.result);
  await untilPrints(dev, /Ctrl-C stops the cluster/);
  const fault = async (words: string[], directory = cwd): Promise<string[]> => {
    const { code, stdout, stderr } = await runCommand(['fault', ...words, '--json'], { cwd: directory });
    expect(code, stdout + stderr).toBe(0);
    return (JSON.parse(stdout) as { nodes: string[] }).nodes;
  };
  return { cwd, dev, fault, endpoints: ports.map((port) => `127.0.0.1:${port}`) };
}

test('partitions, kills, heals and restarts the leader', async () => {
  const { fault, endpoints } = await startDev(3);
  const partitioned = await fault(['partition', 'leader']);
  // From another directory, through the nodes.
  const killed = await fault(['kill', 'leader', '--endpoints', endpoints.join()], temporaryDirectory());
  expect(new Set([...partitioned, ...killed]).size).toBe(2);
  await expect(fetch(`http://${endpoints[Number(killed[0]?.slice(1)) - 1]}/livez`), 'a killed node').rejects.toThrow();
  expect(await fault(['heal', 'leader'])).toEqual(partitioned);
  await (await connectTo(endpoints)).put('needs', 'the healed node');
  expect(await fault(['restart', 'leader'])).toEqual(killed);
});

test('works with TLS and while no node runs, and reports a wrong name or a stopped cluster', async () => {
  const { cwd, dev, fault } = await startDev(1, '--tls');
  const directory = join(cwd, '.kvorum', 'dev');
  expect(statSync(join(directory, 'dev-controls.json')).mode & 0o777).toBe(0o600);
  const refusal = (...words: string[]) => runCommand(['fault', ...words, '--data-dir', directory]);
  expect(await fault(['kill', 'n1'])).toEqual(['n1']);
  expect(await refusal('partition', 'n1')).toMatchObject({ code: 1, stderr: expect.stringContaining('restart it') });
  expect(await fault(['restart'])).toEqual(['n1']);
  expect(await refusal('kill', 'n9')).toMatchObject({ code: 2, stderr: expect.stringContaining('n1 or leader') });
  await fault(['kill', 'leader']);
  dev.child.kill('SIGKILL');
  await dev.result;
  expect(await refusal('heal')).toMatchObject({ code: 5, stderr: expect.stringContaining('no kvorum dev is running') });
});

test('refuses a node run by kvorum start', async () => {
  const { cluster, client } = await startSingleNode();
  const words = ['fault', 'kill', 'n1', '--endpoints', cluster.endpoints.join()];
  const { code, stderr } = await runCommand(words, { cwd: temporaryDirectory() });
  expect(stderr).toContain('a node run by kvorum start has no fault controls');
  expect(code).toBe(2);
  await client.put('still', 'running');
});
