// `kvorum chaos` with programs that it does not exercise, and the data that such a run keeps.

import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import type { ChaosVerdictFile } from '../../src/cli/commands/chaos/output.js';
import {
  cleanUpAll,
  commandPath,
  runCommand,
  runUntil,
  startCommand,
  temporaryDirectory,
  untilPrints,
} from '../e2e/processes.js';

afterEach(cleanUpAll);

const kvorum = `"${process.execPath}" "${commandPath}"`;

async function runChaos(flags: readonly string[]) {
  const out = join(temporaryDirectory(), 'out');
  const { code, stdout } = await runCommand([
    'chaos',
    '--json',
    '--clients',
    '1',
    '--seed',
    '1',
    '--out',
    out,
    ...flags,
  ]);
  return { code, out, verdict: JSON.parse(stdout) as ChaosVerdictFile };
}

test('a service that never connects fails the run, and the kept data opens although members were replaced', async () => {
  const programs = ['--app', 'sleep 600', '--check', `${kvorum} put written by-the-check`];
  const { code, out, verdict } = await runChaos(['--seconds', '15', '--faults', 'members', ...programs]);
  expect(verdict.words).toMatch(/^Your test failed: app1 never connected/);
  expect(code).toBe(16);
  expect(verdict.figures.faultsDone).toBeGreaterThan(0);
  expect(verdict.openDataCommand).toBe(`kvorum dev --data-dir ${join(out, 'data')}`);

  const dev = startCommand(['dev', '--data-dir', join(out, 'data')]);
  await untilPrints(dev, /^endpoints \S+\n/m);
  const [, endpoints = ''] = /^endpoints (\S+)$/m.exec(dev.stdout()) ?? [];
  expect((await runUntil(['get', 'written', '--endpoints', endpoints])).stdout).toContain('by-the-check');
  await runUntil(['status', '--endpoints', endpoints], {}, ({ stdout }) => stdout.includes('failures tolerated: 1'));
  dev.child.kill('SIGTERM');
  await dev.result;
});

test('a run that is too short for a lock passes, and names what it did not test', async () => {
  const apps = ['--app', `${kvorum} lock locks/a --ttl 30s -- sleep 600`, '--app', 'sleep 600'];
  const { code, verdict } = await runChaos(['--seconds', '20', '--faults', 'app-pause', ...apps]);
  expect(verdict.words).toContain('Not tested: app2 (never connected), the expiry of the lock "locks/a" (TTL 30.0 s).');
  expect(verdict.warnings).toEqual([
    'Not tested: app2 (never connected).',
    expect.stringContaining('only read or take locks'),
    expect.stringMatching(/too short\. --seconds \d+ is enough/),
  ]);
  expect(code).toBe(0);
});
