// The process of a node that has stopped ends even while a file call hangs, and otherwise keeps its exit code.

import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';

const moduleUrl = new URL('../../dist/cli/commands/start/forced-exit.js', import.meta.url).href;
const outputUrl = new URL('../../dist/cli/terminal/output.js', import.meta.url).href;

/** Runs `statement` and exits with `code`. Returns the exit code and the signal. */
async function exitAfter(statement: string, code = 3): Promise<unknown[]> {
  const source = `import fs from 'node:fs';
    import { exitDespiteFileCalls } from '${moduleUrl}';
    ${statement};
    await exitDespiteFileCalls(${code});`;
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

test('a failure during the wait for file calls replaces the code of a clean stop', async () => {
  const failure = `await new Promise((resolve) => fs.stat('.', resolve)); setImmediate(() => process.exit(1))`;
  expect(await exitAfter(failure, 0)).toEqual([1, null]);
});

/** Returns a statement that starts a file call which never returns, because it opens a pipe that has no writer. */
function hangingCall(): string {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-exit-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const pipe = join(directory, 'pipe');
  execFileSync('mkfifo', [pipe]);
  return `void fs.promises.open(${JSON.stringify(pipe)})`;
}

test.skipIf(process.platform === 'win32').each([
  ['', ''],
  [', even if something else exits first', otherExit],
])('a process is killed if a file call hangs%s', async (_case, statement) => {
  expect(await exitAfter(`${hangingCall()}; ${statement}`)).toEqual([null, 'SIGKILL']);
});

describe.skipIf(process.platform === 'win32').each(['exitDespiteFileCalls', 'flushAndForceExit'])(
  '%s, when the reader of stderr is gone',
  (exit) => {
    /** Runs `statement`, prints two messages to a broken pipe, and exits with 3. */
    async function exitWithBrokenPipe(statement: string): Promise<unknown[]> {
      const source = `import fs from 'node:fs';
        import { ${exit} } from '${moduleUrl}';
        import { exitOnBrokenPipe, printMessage } from '${outputUrl}';
        exitOnBrokenPipe();
        process.stdin.resume().on('end', () => {
          ${statement};
          printMessage('the cause');
          printMessage('the advice');
          void ${exit}(3);
        });`;
      const child = spawn(process.execPath, ['--input-type=module', '-e', source]);
      onTestFinished(() => void child.kill('SIGKILL'));
      await once(child.stderr.destroy(), 'close');
      child.stdin.end();
      return await once(child, 'exit');
    }

    test('keeps its code', async () => {
      expect(await exitWithBrokenPipe('')).toEqual([3, null]);
    });

    test('is killed if a file call hangs', async () => {
      expect(await exitWithBrokenPipe(hangingCall())).toEqual([null, 'SIGKILL']);
    });
  },
);
