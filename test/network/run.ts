// Tests leases and watches on real TCP: `run.ts [--build DIRECTORY] [CONDITION...]`. The conditions mostly wait, so
// they run side by side. Each starts when the previous one's cluster is up.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { build as buildBundle } from 'rolldown';
import { testTimeoutMs } from '../waiting.js';
import { conditions } from './conditions.js';

const { values, positionals } = parseArgs({ options: { build: { type: 'string' } }, allowPositionals: true });
const build = resolve(values.build ?? join(import.meta.dirname, '../..'));
const allNames = Object.keys(conditions);
const unknown = positionals.find((name) => !allNames.includes(name));
if (unknown !== undefined) throw new Error(`there is no condition ${unknown}; choose from ${allNames.join(', ')}`);
if (process.getuid?.() !== 0) throw new Error('the network test needs root on Linux, to create network namespaces');

// Compiling the sources in every process would take more CPU time than its condition does.
const scratch = mkdtempSync(join(tmpdir(), 'kvorum-network-'));
process.on('exit', () => rmSync(scratch, { recursive: true }));
const bundle = join(scratch, 'run-condition.mjs');
await buildBundle({
  input: join(import.meta.dirname, 'run-condition.ts'),
  output: { file: bundle },
  platform: 'node',
  transform: { define: { 'import.meta.dirname': JSON.stringify(import.meta.dirname) } },
});

async function runCondition(name: string, onStarted: () => void): Promise<void> {
  const startMs = performance.now();
  const directory = mkdtempSync(join(scratch, name));
  const program = [process.execPath, bundle];
  const child = spawn(
    'unshare',
    ['--net', '--mount-proc', '--pid', '--kill-child', ...program, name, directory, build],
    {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      timeout: testTimeoutMs,
      killSignal: 'SIGKILL',
    },
  );
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk) => (output += String(chunk)));
  await once(child.on('message', onStarted).on('exit', onStarted), 'close');
  if (child.exitCode !== 0) process.exitCode = 1;
  const verdict = child.exitCode === 0 ? 'passed' : child.killed ? 'TIMED OUT' : 'FAILED';
  console.log(`${name} ${verdict} after ${Math.round((performance.now() - startMs) / 1_000)} s: ${output.trim()}`);
}

for (const name of positionals.length > 0 ? positionals : allNames)
  await new Promise<void>((onStarted) => void runCondition(name, onStarted));
