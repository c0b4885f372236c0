// The development commands on macOS and Windows, as far as emulate-platform.js emulates them on Linux.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { variants } from '../iterations.js';
import { freePorts } from '../ports.js';
import { root } from '../e2e/doc-examples.js';
import {
  cleanUpAll,
  onCleanup,
  pressCtrlC,
  processRuns,
  runCommand,
  startCommand,
  startProgram,
  temporaryDirectory,
  untilPrints,
} from '../e2e/processes.js';

let directory: string;
let log: string;

beforeEach(() => {
  directory = temporaryDirectory();
  log = join(directory, 'missing-facilities.txt');
  writeFileSync(log, '');
});

afterEach(cleanUpAll);

const emulating = (platform: string): Record<string, string> => ({
  NODE_OPTIONS: `--import ${new URL('emulate-platform.js', import.meta.url).href}`,
  EMULATED_PLATFORM: platform,
  EMULATION_LOG: log,
});

async function devFlags(): Promise<{ flags: string[]; endpoint: string }> {
  const [port] = await freePorts(1);
  const flags = ['--nodes', '1', '--port', String(port), '--data-dir', join(directory, 'data')];
  return { flags, endpoint: `127.0.0.1:${port}` };
}

test.each(['win32', 'darwin'])('on %s, dev serves a lock and stops its node gracefully', async (platform) => {
  const { flags, endpoint } = await devFlags();
  const environment = { ...emulating(platform), KVORUM_ENDPOINTS: endpoint };
  const exits = join(directory, 'exits.cjs');
  // A killed process runs no exit handler.
  const record = `require('node:fs').writeFileSync(__filename + '.' + process.argv[2], String(code))`;
  writeFileSync(exits, `process.on('exit', (code) => ${record});`);
  const nodeOptions = `${emulating(platform)['NODE_OPTIONS']} --require "${exits}"`;
  const dev = startCommand(['dev', ...flags, '--stop-with-parent'], {
    environment: { ...environment, NODE_OPTIONS: nodeOptions },
    ownGroup: true,
  });
  await untilPrints(dev, /Ctrl-C stops the cluster/);
  const locked = await runCommand(['lock', 'job', '--', 'echo', 'held'], { environment });
  expect(locked).toMatchObject({ code: 0, stdout: 'held\n' });
  pressCtrlC(dev);
  expect((await dev.result).code, dev.stderr()).toBe(0);
  expect(readFileSync(`${exits}.start`, 'utf8')).toBe('0');
  expect(readFileSync(log, 'utf8')).toBe('');
});

test.each(['SIGTERM', 'SIGINT', 'Ctrl-C'] as const)(
  'the cluster of npm start stops gracefully if npm gets %s',
  async (signal) => {
    const { flags, endpoint } = await devFlags();
    const npm = startProgram('npm', ['start', '--', ...flags], { cwd: root, ownGroup: true });
    const group = -(npm.child.pid ?? Number.NaN);
    onCleanup(() => npm.child.stdout?.closed === false && process.kill(group, 'SIGKILL'));
    await untilPrints(npm, /Ctrl-C stops the cluster/);
    const { stdout } = await runCommand(['status', '--json', '--endpoints', endpoint]);
    const [{ pid }] = (JSON.parse(stdout) as { nodes: [{ pid: number }] }).nodes;
    if (signal === 'Ctrl-C') pressCtrlC(npm);
    else npm.child.kill(signal);
    // The output ends when the last process that can write to it has exited.
    expect((await npm.result).stderr).toContain('stopped; the data stays');
    expect(processRuns(pid)).toBe(false);
  },
);

test('on Windows, chaos rejects a run that would inject nothing', async () => {
  const { code, stderr } = await runCommand(['chaos', '--faults', 'pause'], {
    environment: emulating('win32'),
  });
  expect(stderr).toContain('--faults pause cannot be injected, because Windows has no SIGSTOP');
  expect(code).toBe(2);
});

test.each(variants('win32', 'darwin'))('on %s, chaos injects what it can', async (platform) => {
  const out = join(directory, 'out');
  const flags = ['--seconds', '8', '--seed', '3', '--clients', '1', '--faults', 'pause,restart', '--out', out];
  const { code, stdout, stderr } = await runCommand(['chaos', ...flags], {
    environment: emulating(platform),
  });
  expect(code, stdout + stderr).toBe(0);
  const isWindows = platform === 'win32';
  expect(stderr.includes('leaving out the fault pause, because Windows has no SIGSTOP')).toBe(isWindows);
  const faults = readFileSync(join(out, 'faults.jsonl'), 'utf8');
  expect(faults).toContain('"kind":"restart"');
  expect(faults.includes('"kind":"pause"')).toBe(!isWindows);
  expect(readFileSync(log, 'utf8')).toBe('');
});
