// A starved `kvorum lock` can learn of a Ctrl-C only after the exit of the command that handled it.

import { expect, onTestFinished, test } from 'vitest';
import { runWhileLockHeld } from '../../../src/cli/commands/child-process.js';
import { Interruption } from '../../../src/cli/terminal/interruption.js';
import type { Term } from '../../../src/client/index.js';

/** Runs a command that exits with 4, and then reports a SIGINT. */
async function signalAfterExit(isHeld: boolean) {
  const earlier = process.listeners('SIGINT');
  const interruption = new Interruption();
  onTestFinished(() => interruption.close());
  const onSignal = process.listeners('SIGINT').find((listener) => !earlier.includes(listener));
  const term = { name: 'a', key: 'a/1', token: 1, isHeld, signal: new AbortController().signal } as Term;

  const code = await runWhileLockHeld(term, [process.execPath, '--eval', 'process.exit(4)'], {}, interruption);
  onSignal?.('SIGINT');
  const stillHandled = process.listeners('SIGINT').length > earlier.length;
  return { code, aborted: interruption.signal.aborted, stillHandled };
}

test("a late signal keeps the command's exit code, and a second one would kill kvorum", async () => {
  expect(await signalAfterExit(true)).toEqual({ code: 4, aborted: false, stillHandled: false });
});

test('a late signal interrupts kvorum if the lock was lost', async () => {
  expect(await signalAfterExit(false)).toEqual({ code: 4, aborted: true, stillHandled: false });
});
