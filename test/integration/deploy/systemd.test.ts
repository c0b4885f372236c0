// Checks the systemd units with systemd-analyze, which needs no running systemd.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { root } from '../../e2e/doc-examples.js';
import { cleanUpAll, commandPath, startProgram, temporaryDirectory } from '../../e2e/processes.js';
import { describeWithProgram } from '../programs.js';

const unit = readFileSync(join(root, 'deploy/systemd/kvorum@.service'), 'utf8');

afterAll(cleanUpAll);

/** Writes an instance of the unit whose programs exist on this machine, because `verify` looks for them. */
function installUnit(): string {
  const path = join(temporaryDirectory(), 'kvorum@n1.service');
  writeFileSync(path, unit.replace('/opt/kvorum/node_modules/.bin/kvorum', commandPath));
  return path;
}

describeWithProgram('systemd-analyze', 'the systemd unit', (program) => {
  test('passes verify without a warning', async () => {
    const { code, stderr } = await startProgram(program, ['verify', installUnit()]).result;
    expect(code, stderr).toBe(0);
    // An unknown or invalid setting is only a warning.
    expect(stderr).not.toContain('kvorum@');
  });

  test('has an exposure level of at most 2 out of 10', async () => {
    const args = ['security', '--offline=true', '--threshold=20', installUnit()];
    const { code, stdout, stderr } = await startProgram(program, args).result;
    expect(code, stdout + stderr).toBe(0);
  });

  test('does not restart a removed member', () => {
    expect(unit).toContain(`\nRestartPreventExitStatus=${exitCodes.removed}\n`);
  });
});

describeWithProgram('systemd-analyze', 'the units for off-site copies', (program) => {
  const [service = '', timer = ''] = ['service', 'timer'].map((kind) =>
    join(root, `deploy/systemd/kvorum-offsite.${kind}`),
  );

  test('pass verify without a warning', async () => {
    const { code, stderr } = await startProgram(program, ['verify', service, timer]).result;
    expect(code, stderr).toBe(0);
    expect(stderr).not.toContain('kvorum-offsite');
  });

  test('have an exposure level of at most 2 out of 10', async () => {
    const args = ['security', '--offline=true', '--threshold=20', service];
    const { code, stdout, stderr } = await startProgram(program, args).result;
    expect(code, stdout + stderr).toBe(0);
  });
});
