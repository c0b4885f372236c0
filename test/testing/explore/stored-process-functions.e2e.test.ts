// A module may store `process.exit` or `process.kill` before the search. Vitest replaces the former, so this runs in plain Node.

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';

const program = (stop: string) => `
  import { explore } from 'kvorum/testing';
  const { exit, kill } = process;
  const log = [];
  await explore(async (world) => {
    world.service('app', () => {
      log.push('start');
      process.on('exit', (code) => log.push(code));
      if (log.length === 1) setTimeout(() => ${stop}, 10);
    }, { instances: 1 });
    await new Promise((resolve) => setTimeout(resolve, 5_000));
  }, { replay: { seed: 1, nodes: 1, outageMs: 15_000, faults: [] } });
  process.nextTick(console.log, log.join());
`;

test.each([
  ['exit(0)', 'start,0,start'],
  ['kill(process.pid)', 'start,start'],
])('a stored %s ends only its instance', async (stop, expected) => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program(stop)]);
  expect(stdout.trim()).toBe(expected);
});
