// examples/chaos: a Python program that retries increments is caught unless it sends an idempotency key.

import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, runCommand, temporaryDirectory } from '../e2e/processes.js';
import { waitTimeoutMs } from '../waiting.js';
import { describeWithProgram } from './programs.js';

afterEach(cleanUpAll);

describeWithProgram('python3', 'a Python program that retries increments', (python) => {
  async function run(...args: string[]) {
    // This seed blocks the responses of all nodes for 3 s, while requests still arrive.
    const plan = ['--seed', '170', '--seconds', '6', '--faults', 'clients', '--clients', '1'];
    const flags = ['--out', join(temporaryDirectory(), 'out'), '--command-timeout', `${waitTimeoutMs}ms`];
    const programs = ['--check', `"${python}" increments.py check`, '--', python, 'increments.py', ...args];
    const result = await runCommand(['chaos', ...plan, ...flags, ...programs], { cwd: join(root, 'examples/chaos') });
    expect(result.stderr).toContain('command | retrying after an error');
    const [, counter, expected] = /the counter is (\d+) after (\d+) increments/.exec(result.stderr) ?? [];
    return { ...result, excess: Number(counter) - Number(expected) };
  }

  test('fails its check without an idempotency key', async () => {
    const { code, stdout, excess } = await run();
    expect(excess).toBeGreaterThan(0);
    expect(stdout).toContain('Your test failed: check. No guarantee of kvorum was violated.');
    expect(code).toBe(16);
  });

  test('passes with one', async () => {
    const { code, stdout, excess } = await run('--idempotent');
    expect(excess).toBe(0);
    expect(stdout).toContain('Your test passed.');
    expect(code).toBe(0);
  });
});
