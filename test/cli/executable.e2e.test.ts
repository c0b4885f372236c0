// How bin/kvorum.js chooses between the bundles and the modules in dist, and its code cache. The executable runs
// in a small package of its own, whose CLI prints where it was loaded from.

import { spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { cleanUpAll, commandPath, temporaryDirectory } from '../e2e/processes.js';

let root: string;
let cache: string;

function write(path: string, text: string): void {
  fs.mkdirSync(dirname(join(root, path)), { recursive: true });
  fs.writeFileSync(join(root, path), text);
}

function writeBundle(name: string, output: string): void {
  const body = `process.stdout.write('${output}'); process.exitCode = argv.includes('fail') ? 1 : 0;`;
  write(`dist/bundle/${name}.cjs`, `exports.run = (argv) => { ${body} };`);
}

/** Returns stdout and stderr. */
function run(args: readonly string[], variables: NodeJS.ProcessEnv = {}): string {
  const env = { HOME: join(root, 'home'), ...variables };
  const { stdout, stderr } = spawnSync(process.execPath, [join(root, 'bin/kvorum.js'), ...args], { env });
  return `${stdout.toString()}${stderr.toString()}`;
}

beforeEach(() => {
  root = temporaryDirectory();
  cache = join(root, 'home/.cache/kvorum/get.v8');
  fs.cpSync(dirname(commandPath), join(root, 'bin'), { recursive: true });
  fs.mkdirSync(join(root, 'home'), 0o700);
  write('package.json', '{ "type": "module" }');
  write('dist/cli/main.js', `export const run = () => process.stdout.write('modules');`);
  writeBundle('keys', 'keys');
  writeBundle('all', 'all');
});

afterEach(cleanUpAll);

test('runs a bundle, unless it is missing or, in a clone, older than the modules', () => {
  fs.utimesSync(join(root, 'dist/bundle/keys.cjs'), 1, 1);
  expect([run(['get']), run(['status'])]).toEqual(['keys', 'all']);
  write('src/main.ts', '');
  expect([run(['get']), run(['status'])]).toEqual(['modules', 'all']);
  fs.rmSync(join(root, 'dist/bundle'), { recursive: true });
  expect(run(['status'])).toBe('modules');
});

test.each([
  ['never settles', 'new Promise(() => {})', 13],
  ['settles once the event loop is idle', `new Promise((end) => process.once('beforeExit', end))`, 0],
  ['exits by itself', 'new Promise(() => setImmediate(() => process.exit(0)))', 0],
])('a command that %s gets its exit code', (_name, result, code) => {
  write('dist/bundle/all.cjs', `exports.run = () => ${result};`);
  expect(spawnSync(process.execPath, [join(root, 'bin/kvorum.js'), 'start']).status).toBe(code);
});

test.each([
  ['24.16.0', /^kvorum: Node 26\.10 or later is required, but .* is v[\d.]+\n$/],
  ['26.9.1', /^kvorum: Node 26\.10 or later is required/],
  ['26.10.0', /^keys$/],
  ['27.0.0', /^keys$/],
])('on Node %s, it prints %s', (version, output) => {
  write('version.cjs', `Object.defineProperty(process.versions, 'node', { value: '${version}' });`);
  expect(run(['get'], { NODE_OPTIONS: `--require "${join(root, 'version.cjs')}"` })).toMatch(output);
});

describe.runIf(process.platform === 'linux')('kvorum start', () => {
  beforeEach(() => {
    const module = 'dist/local/node-environment.js';
    write(module, fs.readFileSync(join(dirname(commandPath), '..', module), 'utf8'));
    const state = '{ pid: process.pid, argv, flags: process.execArgv, env: process.env }';
    write('dist/bundle/all.cjs', `exports.run = (argv) => process.stdout.write(JSON.stringify(${state}));`);
  });

  function start(flags: readonly string[], args: readonly string[], extra?: 'channel' | 'pipe' | number): unknown {
    const { pid, stdout, stderr } = spawnSync(process.execPath, [...flags, join(root, 'bin/kvorum.js'), ...args], {
      env: extra === 'channel' ? { NODE_CHANNEL_FD: '3' } : {},
      stdio: ['pipe', 'pipe', 'pipe', extra === 'channel' ? 'pipe' : (extra ?? 'ignore')],
      encoding: 'utf8',
    });
    const state = JSON.parse(stdout) as { env: NodeJS.ProcessEnv };
    expect(stderr).toBe('');
    expect(state).toMatchObject({ pid, argv: args, flags });
    expect(state.env).not.toHaveProperty('KVORUM_RESTARTED');
    if (args[0] === 'start') expect(state.env['UV_THREADPOOL_SIZE']).toBe('8');
    return state.env['MALLOC_ARENA_MAX'];
  }

  test('gets the environment of a node, and keeps its process id and its arguments', () => {
    expect(start(['--stack-trace-limit=5'], ['start', '--node', 'a b', ''])).toBe('2');
    expect(start([], ['status'])).toBeUndefined();
  });

  test('keeps its process if it has inherited a descriptor, which may hold a lock', () => {
    const lock = fs.openSync(join(root, 'lock'), 'w');
    try {
      for (const extra of [lock, 'pipe', 'channel'] as const) expect(start([], ['start'], extra)).toBeUndefined();
    } finally {
      fs.closeSync(lock);
    }
  });

  test('keeps its process if Node cannot be executed again', () => {
    write('removed.cjs', `process.execPath = ${JSON.stringify(join(root, 'missing'))};`);
    expect(start(['--require', join(root, 'removed.cjs')], ['start'])).toBeUndefined();
  });
});

describe('the code cache', () => {
  /** Changes the output in the cached bytecode, and keeps the checksum valid unless `isCorrupt`. */
  function alterCache(isCorrupt = false): void {
    const bytes = fs.readFileSync(cache);
    const altered = Buffer.from(bytes);
    const at = altered.lastIndexOf('original');
    altered.write('replaced', at);
    if (!isCorrupt) {
      // CRC-32 is linear, so the change of the checksum does not depend on its seed.
      const end = bytes.length - 4;
      const change = crc32(bytes.subarray(0, end)) ^ crc32(altered.subarray(0, end));
      altered.writeInt32LE(bytes.readInt32LE(end) ^ change, end);
    }
    fs.writeFileSync(cache, altered);
  }

  beforeEach(() => writeBundle('keys', 'original'));

  test('is private, and is used only while no other account can change it', () => {
    expect(run(['get'])).toBe('original');
    const paths = [cache, dirname(cache), dirname(dirname(cache))];
    expect(paths.map((path) => fs.statSync(path).mode & 0o777)).toEqual([0o600, 0o700, 0o700]);
    alterCache();
    expect(run(['get'])).toBe('replaced');
    for (const path of paths) {
      fs.chmodSync(path, 0o720);
      expect(run(['get', 'fail'])).toBe('original');
      fs.chmodSync(path, 0o700);
    }
  });

  test('is replaced if it is corrupt or the bundle has changed', () => {
    run(['get']);
    alterCache(true);
    expect(run(['get'])).toBe('original');
    fs.truncateSync(cache, 2);
    expect(run(['get'])).toBe('original');
    expect(fs.readFileSync(cache).includes('original')).toBe(true);
    // V8 itself compares only the length of the source.
    writeBundle('keys', 'upgraded');
    expect(run(['get'])).toBe('upgraded');
    expect(fs.readFileSync(cache).includes('upgraded')).toBe(true);
  });

  test('is not written by a node, after a failure, if disabled, or in a shared directory', () => {
    const shared = join(root, 'home/shared');
    fs.mkdirSync(shared);
    fs.chmodSync(shared, 0o1777);
    expect([run(['start']), run(['../name'])]).toEqual(['all', 'all']);
    expect(run(['get', 'fail'])).toBe('original');
    expect(run(['get'], { NODE_DISABLE_COMPILE_CACHE: '1' })).toBe('original');
    expect(run(['get'], { XDG_CACHE_HOME: shared })).toBe('original');
    expect(run(['get'], { HOME: shared })).toBe('original');
    expect(run(['get'], { HOME: join(root, 'home/missing') })).toBe('original');
    expect(fs.readdirSync(join(root, 'home'), { recursive: true })).toEqual(['shared']);
  });
});
