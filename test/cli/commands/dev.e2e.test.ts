// `kvorum dev` becomes ready, is usable, and never leaves a process running.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { connect, type ClusterStatus } from '../../../src/client/index.js';
import { aWhile } from '../../waiting.js';
import {
  cleanUpAll,
  onCleanup,
  processRuns,
  runCommand,
  runUntil,
  startCommand,
  temporaryDirectory,
  untilGone,
  untilPrints,
} from '../../e2e/processes.js';
import { type Dev, firstPort, startDev, untilReady } from './dev-command.js';

afterEach(cleanUpAll);

async function nodePids(dev: Dev): Promise<number[]> {
  const pidsIn = (stdout: string): number[] =>
    (JSON.parse(stdout) as ClusterStatus).nodes.flatMap(({ pid }) => (pid === undefined ? [] : [pid]));
  const parts = ['status', '--json', '--endpoints', dev.endpoints];
  const { stdout } = await runUntil(parts, {}, (result) => pidsIn(result.stdout).length === 3);
  const pids = pidsIn(stdout);
  for (const pid of pids) onCleanup(() => processRuns(pid) && process.kill(pid, 'SIGKILL'));
  return pids;
}

describe('kvorum dev', () => {
  test('reports readiness and usage, stops on Ctrl-C, and keeps its data across restarts', async () => {
    const directory = join(temporaryDirectory(), 'data');
    const dev = startDev(directory, await firstPort());
    await untilReady(dev);
    expect(dev.command.stdout()).toMatch(/ready after [\d.]+ m?s: 3 nodes, leader n[123]/);
    expect(dev.command.stdout()).toContain(dev.endpoints);
    expect(readFileSync(join(directory, '.gitignore'), 'utf8')).toMatch(/^\*$/m);

    // The commands that it prints work verbatim.
    const [exported, ...commands] = dev.command
      .stdout()
      .split('\n')
      .filter((line) => line.startsWith('  '));
    expect(exported).toBe(`  export KVORUM_ENDPOINTS=${dev.endpoints}`);
    expect(commands).toHaveLength(3);
    const environment = { KVORUM_ENDPOINTS: dev.endpoints };
    const outputs: string[] = [];
    for (const line of commands) {
      const args = line.trim().split(' ');
      outputs.push((await runUntil(args.slice(2), { environment })).stdout);
    }
    expect(outputs[0]).toMatch(/^revision \d+\n$/);
    expect(outputs[1]).toBe('hello');
    expect(outputs[2]).toMatch(/n1.*\n.*n2.*\n.*n3/);

    const pids = await nodePids(dev);
    expect(pids).toHaveLength(3);
    dev.command.child.kill('SIGINT');
    expect((await dev.command.result).code).toBe(0);
    await untilGone(pids);

    // The same data opens with a round trip between the nodes, at the same addresses.
    const again = startCommand(['dev', '--data-dir', directory, '--round-trip', '60ms'], {
      environment: { KVORUM_PRIORITY: '3' },
    });
    const second = { command: again, endpoints: dev.endpoints };
    await untilReady(second);
    const { stdout } = await runCommand(['get', 'greeting', '--endpoints', dev.endpoints]);
    expect(stdout).toBe('hello');
    const client = await connect({ endpoints: dev.endpoints.split(',') });
    onCleanup(() => client.close());
    await client.put('warm', 'up');
    const startMs = performance.now();
    await client.put('far', 'away');
    expect(performance.now() - startMs).toBeGreaterThanOrEqual(60);
    expect((await client.members.list()).map(({ address }) => address).join()).toBe(dev.endpoints);
    const { priority, roundTrips = [] } = (await client.status()).nodes.find(({ role }) => role === 'leader') ?? {};
    expect(priority).toBe(3);
    expect(Math.max(...roundTrips.map(({ durationMs }) => durationMs))).toBeGreaterThanOrEqual(60);
    const secondPids = await nodePids(second);
    again.child.kill('SIGTERM');
    expect((await again.result).code).toBe(0);
    await untilGone(secondPids);
  });

  test.each([
    [['dev', '--round-trip', '301ms'], 'from 0ms to 300ms'],
    [['dev', '--round-trip', '80'], 'needs a unit'],
    [['dev', '--round-trip', '80ms', '--nodes', '1'], 'more than one node'],
    [['chaos', '--round-trip', '80ms', '--endpoints', '127.0.0.1:1'], 'cannot be used with --endpoints'],
  ])('rejects %j', async (args, message) => {
    const { code, stderr } = await runCommand(args, { environment: { KVORUM_DATA_DIR: temporaryDirectory() } });
    expect({ code, stderr }).toEqual({ code: 2, stderr: expect.stringContaining(message) });
  });

  test('leaves no process behind when it is killed with SIGKILL', async () => {
    const dev = startDev(join(temporaryDirectory(), 'data'), await firstPort());
    await untilReady(dev);
    const pids = await nodePids(dev);
    expect(pids).toHaveLength(3);
    dev.command.child.kill('SIGKILL');
    await dev.command.result;
    await untilGone(pids);
  });

  test.each([0, 100, 400, 800])('leaves no process behind on Ctrl-C after %d ms', async (delayMs) => {
    const port = await firstPort();
    const dev = startDev(join(temporaryDirectory(), 'data'), port);
    await untilPrints(dev.command, /./);
    await aWhile(delayMs);
    dev.command.child.kill('SIGINT');
    const { code, stderr } = await dev.command.result;
    expect(code, stderr).toBe(0);
    // All processes have released their ports and directories, so a second start succeeds.
    const again = startDev(join(temporaryDirectory(), 'data'), port);
    await untilReady(again);
    again.command.child.kill('SIGINT');
    await again.command.result;
  });

  test('rejects a different size or port for an existing directory, and exits when a port is in use', async () => {
    const directory = join(temporaryDirectory(), 'data');
    const port = await firstPort();
    const dev = startDev(directory, port);
    await untilReady(dev);
    const resized = await runCommand(['dev', '--data-dir', directory, '--nodes', '5']);
    expect(resized.code, resized.stderr).toBe(2);
    expect(resized.stderr).toContain('--data-dir');
    const moved = await runCommand(['dev', '--data-dir', directory, '--port', String(port === 9_000 ? 9_100 : 9_000)]);
    expect(moved.code, moved.stderr).toBe(2);
    const clash = await runCommand(['dev', '--data-dir', join(temporaryDirectory(), 'data'), '--port', String(port)]);
    expect(clash.code, clash.stderr).toBe(2);
    // One sentence names the port and the remedy. No node was started.
    expect(clash.stderr).toMatch(
      new RegExp(`^error: port ${port} of 127\\.0\\.0\\.1 is in use.*--port \\d+ --data-dir \\S+\\n$`),
    );
    const { code } = await runCommand(['put', 'a', 'b', '--endpoints', dev.endpoints]);
    expect(code).toBe(0);
    dev.command.child.kill('SIGINT');
    await dev.command.result;
  });
});
