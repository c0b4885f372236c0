// The process of a node that has stopped ends even while a file call hangs, and otherwise keeps its exit code.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';

const moduleUrl = new URL('../../dist/cli/commands/forced-exit.js', import.meta.url).href;

/** Runs `statement` and exits with 3. Returns the exit code and the signal. */
async function exitAfter(statement: string): Promise<unknown[]> {
  const source = `import fs from 'node:fs';
    import { exitDespiteFileCalls } from '${moduleUrl}';
    ${statement};
    await exitDespiteFileCalls(3);`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', source], { stdio: 'inherit' });
  onTestFinished(() => void child.kill('SIGKILL'));
  return await once(child, 'exit');
}

test('a process without file calls exits with its code', async () => {
  expect(await exitAfter('')).toEqual([3, null]);
});

/** Makes the exit last as long as there is a child process, which would be the one that sends SIGKILL. */
const slowExit = `const { reallyExit } = process;
  process.reallyExit = (code) => {
    while (process.getActiveResourcesInfo().includes('ProcessWrap'));
    reallyExit.call(process, code);
  }`;

test.each([
  ['has just ended', `await new Promise((resolve) => fs.stat('.', resolve))`],
  ['is about to end', `fs.stat('.', () => undefined)`],
])('a slow exit keeps its code if a file call %s', async (_when, call) => {
  expect(await exitAfter(`${slowExit}; ${call}`)).toEqual([3, null]);
});

/** Stands for the handler of a broken pipe, which exits with 0. */
const otherExit = 'setImmediate(() => process.exit(0))';

test('another exit during the wait for file calls does not replace the code', async () => {
  expect(await exitAfter(`await new Promise((resolve) => fs.stat('.', resolve)); ${otherExit}`)).toEqual([3, null]);
});

test.skipIf(process.platform === 'win32').each([
  ['', ''],
  [', even if something else exits first', otherExit],
])('a process is killed if a file call hangs%s', async (_case, statement) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-exit-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  // Opening a pipe that has no writer never returns.
  const pipe = join(directory, 'pipe');
  execFileSync('mkfifo', [pipe]);
  expect(await exitAfter(`void fs.promises.open(${JSON.stringify(pipe)}); ${statement}`)).toEqual([null, 'SIGKILL']);
});
