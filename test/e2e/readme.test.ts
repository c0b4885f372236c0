// The commands and examples in the README work verbatim.

import { mkdirSync, readFileSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runnableCommands, createProgram, fullCommandName } from '../../src/cli/main.js';
import { freePorts } from '../ports.js';
import { compileErrorsOf } from './compile-examples.js';
import { blocksOf, root, withEndpoints } from './doc-examples.js';
import {
  cleanUpAll,
  onCleanup,
  runUntil,
  startCommand,
  startProgram,
  temporaryDirectory,
  untilPrints,
} from './processes.js';

const readme = readFileSync(join(root, 'README.md'), 'utf8');
const blocks = (language: string): string[] => blocksOf(readme, language);

const page = (name: string): string => readFileSync(join(root, `docs/${name}.md`), 'utf8');

const commandLines = blocks('sh').flatMap((block) => block.trim().split('\n'));

let endpoints: string[];
let environment: Record<string, string>;

beforeAll(async () => {
  const ports = await freePorts(3);
  const dev = startCommand(['dev', '--port', String(ports[0])], { cwd: temporaryDirectory() });
  // Its nodes must have stopped before their directory is removed.
  onCleanup(() => dev.child.kill() && dev.result);
  await untilPrints(dev, /Ctrl-C stops the cluster/);
  endpoints = ports.map((port) => `127.0.0.1:${port}`);
  environment = { KVORUM_ENDPOINTS: endpoints.join() };
});

afterAll(cleanUpAll);

describe('README', () => {
  test('is at most 300 lines', () => {
    expect(readme.split('\n').length).toBeLessThanOrEqual(300);
  });

  test.each(['its default addresses', 'KVORUM_ENDPOINTS'])('its client example runs with %s', async (source) => {
    const [example = ''] = blocks('js');
    const isPasted = source === 'its default addresses';
    // With the variable set, the default addresses must not be used, so they are made invalid.
    const code = withEndpoints(example, isPasted ? endpoints : ['invalid', 'invalid', 'invalid']);
    // Within the package, its own name resolves through the same `exports` that users get.
    const result = await startProgram(process.execPath, ['--input-type=module', '--eval', code], {
      cwd: root,
      environment: isPasted ? {} : environment,
    }).result;
    expect(result.stderr).toBe('');
    expect(result.stdout).toBe('Ada\n');
    expect(result.code).toBe(0);
  });

  test('its client example and its testing examples compile', () => {
    const examples = [...blocks('js'), ...blocksOf(page('guides/testing'), 'ts')];
    expect(examples).toHaveLength(3);
    expect(compileErrorsOf(examples)).toEqual([]);
  });

  test('its packing instructions produce a package that works when installed', async () => {
    const directory = temporaryDirectory();
    // Skip the scripts, because these tests run on the existing build.
    const args = ['pack', '--ignore-scripts', '--pack-destination', directory];
    const packed = await startProgram('npm', args, { cwd: root }).result;
    expect(packed.code, packed.stderr).toBe(0);
    const [file = ''] = /kvorum-[\d.]+\.tgz/.exec(readme) ?? [];
    const unpacked = await startProgram('tar', ['-xzf', join(directory, file), '-C', directory], {}).result;
    expect(unpacked.code, unpacked.stderr).toBe(0);
    const installed = join(directory, 'node_modules/kvorum');
    mkdirSync(join(directory, 'node_modules'));
    renameSync(join(directory, 'package'), installed);
    symlinkSync(join(root, 'node_modules'), join(installed, 'node_modules'));
    const code = `
      import { connect } from 'kvorum';
      import { startServer } from 'kvorum/server';
      import { testCluster } from 'kvorum/testing';
      const c = await testCluster();
      await c.client().put('a', '1');
      console.log(typeof connect, typeof startServer, c.leader !== undefined);
    `;
    const program = startProgram(process.execPath, ['--input-type=module', '--eval', code], {
      cwd: directory,
    });
    const { stdout, stderr } = await program.result;
    expect(stderr).toBe('');
    expect(stdout).toBe('function function true\n');
    const command = await startProgram(process.execPath, [join(installed, 'bin/kvorum.js'), '--version'], {
      cwd: directory,
    }).result;
    expect(command).toMatchObject({ code: 0, stderr: '' });
    expect(file).toBe(`kvorum-${command.stdout.trim()}.tgz`);
  });

  test('only the commands it names take their cluster from the environment', async () => {
    const names = runnableCommands(await createProgram())
      .filter(({ options }) => options.some(({ envVar }) => envVar === 'KVORUM_ENDPOINTS'))
      .map(fullCommandName);
    expect(names.join()).toBe(
      'put,get,delete,range,count,ttl,txn,history,diff,undo,revision-at,compact,revert,watch,lease list,lease grant,' +
        'lease keep,lease revoke,lease keys,lock,elect,kit overview,log events,log followers,log skip,log forget,log retention,log trim,log untrim,log discard-partial,' +
        'task list,task workers,task show,task cancel,task purge,task retry,task discard,task retry-dead,task discard-dead,' +
        'task send,task limit,task pause,task resume,task schedules,task unschedule,' +
        'service list,migration status,status,doctor,top,du,console,member list,member promote,' +
        'member replace,member remove,member transfer,member move,member check-rollout,upgrade,raise-revision,scrub,backup save,export,import,mirror,' +
        'access enable,access disable,access check,access user list,access user put,access user limit,access user remove,access user password,' +
        'access role list,access role put,access role remove,access token create,access token list,' +
        'access token revoke,access login,access logout,access whoami,access explain,access export,access apply,' +
        'fault kill,fault restart,fault partition,fault heal',
    );
  });

  test('its commands write and read while the leader is partitioned', async () => {
    const lines = commandLines.filter((line) => line.startsWith('node bin/kvorum.js '));
    const outputs: string[] = [];
    for (const line of lines) outputs.push((await runUntil(line.split(' ').slice(2), { environment })).stdout.trim());
    expect(outputs).toEqual([
      expect.stringMatching(/^partitioned n\d$/),
      expect.any(String),
      'Grace',
      expect.stringMatching(/^healed n\d$/),
      expect.stringContaining('failures tolerated'),
    ]);
  });

  test('its first commands are scripts of the package', async () => {
    expect(commandLines).toContain('npm ci && npm start');
    expect(commandLines).toContain('npm ci && npm test');
    const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
      scripts: Record<string, string>;
    };
    expect(scripts['start']).toBe('exec node bin/kvorum.js dev --stop-with-parent');
    expect(scripts['prepare']).toBe('npm run build');
    for (const [, name] of readme.matchAll(/`npm run ([a-z\d:]+)/g)) expect(scripts, name).toHaveProperty([name ?? '']);
    const inCi = readFileSync(join(root, '.ci/run'), 'utf8');
    expect(inCi).toContain('npm ci && npm test');
  });
});
