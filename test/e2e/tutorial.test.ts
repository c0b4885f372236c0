// Follows the tutorial: saves its two services, runs its commands in order, and compares their output with the
// comments. Also runs the example of an embedded node.

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { blocksOf, readPage, root, withEndpoints } from './doc-examples.js';
import {
  cleanUpAll,
  currentLeader,
  runCommand,
  startCluster,
  startProgram,
  temporaryDirectory,
  untilPrints,
  type RunningCommand,
} from './processes.js';
import { runExamples } from './run-examples.js';

afterAll(cleanUpAll);

test('the tutorial works as written, also after the leader is killed', async () => {
  const { cluster, client } = await startCluster();
  const environment: Record<string, string> = {};
  const [port] = await freePorts(1);
  const page = withEndpoints(
    readPage('getting-started/tutorial.md').replaceAll('8080', String(port)),
    cluster.endpoints,
  );
  const cwd = temporaryDirectory();
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(root, join(cwd, 'node_modules/kvorum'));
  const [orders = '', shipping = ''] = blocksOf(page, 'js');
  writeFileSync(join(cwd, 'orders.mjs'), orders);
  writeFileSync(join(cwd, 'shipping.mjs'), shipping);

  const services: RunningCommand[] = [];
  const run = async (line: string): Promise<void> => {
    const [command = '', expected] = line.split(/ +# /);
    const [program, ...args] = command.split(' ');
    if (program === 'export') {
      const [name = '', value = ''] = args[0]?.split('=') ?? [];
      environment[name] = value;
    } else if (program === 'node') {
      const service = startProgram(process.execPath, args.slice(0, -1), { cwd, environment });
      services.push(service);
      await untilPrints(service, new RegExp(expected ?? ''));
    } else if (program === 'curl') {
      const [, method = '', url = ''] = args;
      expect(await (await fetch(url, { method })).text(), line).toBe(`${expected}\n`);
    } else {
      // Shipping is asynchronous, and a person types more slowly than this test.
      if (args[1] === 'count') await until(() => services[1]?.stdout().includes('order 3'), 'the third shipment');
      const { code, stdout, stderr } = await runCommand(args.slice(1), { environment });
      expect(code, stderr).toBe(0);
      if (expected !== undefined) expect(stdout.trim(), line).toBe(expected);
    }
  };

  // The first block installs the package and starts the cluster.
  const blocks = blocksOf(page, 'sh').slice(1);
  for (const block of blocks) {
    if (block === blocks.at(-1)) await cluster.kill(await currentLeader(client));
    for (const line of block.trim().split('\n')) await run(line);
  }
  expect(services.map((service) => service.stdout() + service.stderr())).toEqual([
    'orders is ready\n',
    'shipped order 1\nshipped order 2\nshipped order 3\n',
  ]);
});

test('the example of docs/operations/deploy.md runs its own node', async () => {
  const [port] = await freePorts(1);
  expect(await runExamples('operations/deploy.md', [`127.0.0.1:${port}`])).toEqual(['hello leader']);
});
