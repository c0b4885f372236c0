// Recovery with real processes: a mirror target takes over from a lost source, its raised revision survives a
// backup and a restore, and a killed restore does not become an empty cluster.

import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { fingerprint } from '../compat/fixtures.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import {
  connectTo,
  cleanUpAll,
  runCommand,
  startCommand,
  temporaryDirectory,
  untilPrints,
  type RunningCommand,
} from './processes.js';

afterEach(cleanUpAll);

/** The address of a one-node cluster, and the command that starts it in `cwd`. */
function oneNode(cwd: string, name: string, port: number | undefined): { address: string; start: string[] } {
  const address = `127.0.0.1:${port}`;
  const settings = { members: [{ id: 'n1', address }], wal: { segmentBytes: 65_536 } };
  writeFileSync(join(cwd, `${name}.json`), JSON.stringify(settings));
  return { address, start: ['start', '--cluster', `${name}.json`, '--node', 'n1', '--data-dir', name] };
}

async function kill({ child, result }: RunningCommand): Promise<void> {
  child.kill('SIGKILL');
  await result;
}

test('a target takes over from a lost source, and its data can be saved and restored', async () => {
  const cwd = temporaryDirectory();
  const ports = await freePorts(3);
  const [source, target, restored] = [
    oneNode(cwd, 'a', ports[0]),
    oneNode(cwd, 'b', ports[1]),
    oneNode(cwd, 'c', ports[2]),
  ];
  const [sourceNode, targetNode] = [startCommand(source.start, { cwd }), startCommand(target.start, { cwd })];
  const [from, to] = [await connectTo([source.address]), await connectTo([target.address])];
  await from.put('balance', '100');
  const mirror = ['mirror', '--endpoints', source.address, '--to', target.address];
  const running = startCommand([...mirror, '--json']);
  await untilPrints(running, /"phase":"following"/);
  await kill(running);
  const lost = await from.put('balance', '90');
  await kill(sourceNode);

  const refused = await runCommand([...mirror, '--switch-over', '--timeout', '200ms']);
  expect(refused.stderr).toContain('add --source-lost');
  const taken = await runCommand([...mirror, '--switch-over', '--source-lost', '--json']);
  expect([taken.code, JSON.parse(taken.stdout)]).toEqual([0, { phase: 'released', revision: 1 }]);
  const { revision } = await to.put('balance', '5');
  expect(revision).toBeGreaterThan(lost.revision + 2 ** 31);
  startCommand(source.start, { cwd });
  expect((await runCommand([...mirror, '--overwrite'])).stderr).toContain('it was switched over');

  const raised = await runCommand(['raise-revision', String(revision + 1), '--json', '--endpoints', target.address]);
  expect(JSON.parse(raised.stdout)).toEqual({ revision: revision - 1 + 2 ** 20 });
  const online = await runCommand(['backup', 'save', 'online.backup', '--endpoints', target.address], {
    cwd,
  });
  expect(online.stdout).toContain(`revision ${revision - 1 + 2 ** 20}`);
  const save = ['backup', 'save', 'offline.backup', '--data-dir', 'b'];
  expect((await runCommand(save, { cwd })).stderr).toContain('is in use by process');
  await kill(targetNode);
  const before = fingerprint(join(cwd, 'b'));
  expect((await runCommand(save, { cwd })).code).toBe(0);
  expect(fingerprint(join(cwd, 'b'))).toEqual(before);
  startCommand([...restored.start, '--restore', 'offline.backup'], { cwd });
  const history = await (await connectTo([restored.address])).history('balance');
  expect(history.map(({ entry }) => entry?.text())).toEqual(['5', '100']);
});

test('after a killed restore, a node starts only with a backup', async () => {
  const cwd = temporaryDirectory();
  const ports = await freePorts(2);
  const [original, copy] = [oneNode(cwd, 'a', ports[0]), oneNode(cwd, 'b', ports[1])];
  startCommand(original.start, { cwd });
  await (await connectTo([original.address])).put('kept', '1');
  await runCommand(['backup', 'save', 'a.backup', '--endpoints', original.address], { cwd });

  execFileSync('mkfifo', ['slow.backup'], { cwd });
  const restoring = startCommand([...copy.start, '--restore', 'slow.backup'], { cwd });
  const pipe = await open(join(cwd, 'slow.backup'), 'w');
  await until(() => existsSync(join(cwd, 'b/db')), 'the restore to begin');
  await kill(restoring);
  await pipe.close();
  // A refused backup does not make the directory look new again.
  expect((await runCommand([...copy.start, '--restore', 'a.json'], { cwd })).stderr).toContain('CORRUPT');
  const plain = await runCommand(copy.start, { cwd });
  expect([plain.code, plain.stderr]).toEqual([2, expect.stringContaining('did not finish') as string]);

  const node = startCommand([...copy.start, '--restore', 'a.backup'], { cwd });
  const kv = await connectTo([copy.address]);
  expect((await kv.get('kept'))?.text()).toBe('1');
  await kill(node);
  startCommand(copy.start, { cwd });
  expect((await kv.get('kept'))?.text()).toBe('1');
});
