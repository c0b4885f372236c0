// Follows docs/operations/tls.md in an empty directory: its cluster file, then its commands in order.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { compileErrorsOf } from './compile-examples.js';
import { blocksOf, root, withEndpoints } from './doc-examples.js';
import { cleanUpAll, runCommand, startCommand, temporaryDirectory, untilPrints } from './processes.js';

const page = readFileSync(join(root, 'docs/operations/tls.md'), 'utf8');

afterAll(cleanUpAll);

test('the commands of docs/operations/tls.md make a cluster with certificates', async () => {
  const directory = temporaryDirectory();
  const ports = await freePorts(3);
  const endpoints = ports.map((port) => `127.0.0.1:${port}`);
  writeFileSync(join(directory, 'cluster.json'), withEndpoints(blocksOf(page, 'json')[0] ?? '', endpoints));
  const environment: Record<string, string> = {};
  const reported: string[] = [];
  for (const line of withEndpoints(blocksOf(page, 'sh')[0] ?? '', endpoints)
    .trim()
    .split('\n')) {
    const [program, ...parts] = line.split(' ');
    if (program === 'export') {
      for (const pair of parts) {
        const [name = '', value = ''] = pair.split('=');
        environment[name] = name === 'KVORUM_ENDPOINTS' ? value : join(directory, value);
      }
    } else if (parts.at(-1) === '&') {
      const node = startCommand(parts.slice(0, -1), { environment, cwd: directory });
      await untilPrints(node, /listens on/);
    } else {
      const { code, stdout, stderr } = await runCommand(parts, { environment, cwd: directory });
      expect([line, code, stderr]).toEqual([line, 0, expect.anything()]);
      reported.push(stdout.trim());
    }
  }
  expect(reported.at(-1)).toBe('hello');
  const principal = 'kvorum://shop/user/orders';
  expect((await runCommand(['status'], { environment })).stdout).toContain(`\nauthenticated as ${principal}\n`);
  const { stdout } = await runCommand(['status', '--json'], { environment });
  expect(JSON.parse(stdout)).toMatchObject({ principal });
});

test('its example for a service compiles', () => {
  expect(compileErrorsOf(blocksOf(page, 'ts'))).toEqual([]);
});
