// Runs the services of deploy/compose as local processes. Paths move into a directory for each service, and
// addresses become loopback ports.

import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { untilVoters } from './changing-cluster.js';
import { readPage, root } from './doc-examples.js';
import {
  cleanUpAll,
  connectTo,
  runCommand,
  startCommand,
  startProgram,
  temporaryDirectory,
  type RunningCommand,
} from './processes.js';

interface Service {
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly configs: readonly [{ readonly target: string }];
  readonly healthcheck: { readonly test: readonly string[] };
}

const read = (path: string): string => readFileSync(join(root, 'deploy', path), 'utf8');
const names = ['n1', 'n2', 'n3'] as const;
type Name = (typeof names)[number];

afterAll(cleanUpAll);

test('the Compose services form a cluster, and one returns after losing its volume', async () => {
  const { services } = parse(read('compose/compose.yaml'), { merge: true }) as {
    services: Record<Name, Service>;
  };
  const [, variable = '', value = ''] = /^ENV (\w+)=(\S+)$/m.exec(read('Dockerfile')) ?? [];
  const directory = temporaryDirectory();
  const ports = await freePorts(3);
  const addressOf = (name: string): string => `127.0.0.1:${ports[Number(name[1]) - 1]}`;
  const local = (name: Name, text: string): string =>
    text
      .replace(/(n\d|0\.0\.0\.0|127\.0\.0\.1):7401/g, (_, host: string) => addressOf(host[0] === 'n' ? host : name))
      .replace(/\/(etc|var\/lib)\/kvorum/g, join(directory, name));
  const start = (name: Name): RunningCommand => {
    const { command, environment, configs } = services[name];
    mkdirSync(join(directory, name), { recursive: true });
    writeFileSync(local(name, configs[0].target), local(name, read('compose/cluster.json')));
    const args = command.map((word) => local(name, word));
    return startCommand(args, { environment: { [variable]: local(name, value), ...environment } });
  };

  const [, , third] = names.map(start);
  const client = await connectTo(names.map(addressOf));
  await client.put('key', 'value');
  const check = services.n3.healthcheck.test.slice(2).map((word) => local('n3', word));
  await until(async () => (await startProgram(process.execPath, check).result).code === 0, 'the health check');

  third?.child.kill('SIGKILL');
  await third?.result;
  rmSync(join(directory, 'n3'), { recursive: true });
  expect((await start('n3').result).code).toBe(1);
  const [, tokenCommand = '', file = ''] =
    /kvorum (member token .*) \|\n.*cat > (\S+)'/.exec(readPage('operations/containers.md')) ?? [];
  writeFileSync(local('n3', file), (await runCommand(local('n1', tokenCommand).split(' '))).stdout);
  start('n3');
  await until(async () => (await client.members.list()).every(({ id }) => id !== 'n3'), 'the replacement');
  await untilVoters(client, [...names]);
});
