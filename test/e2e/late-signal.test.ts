// A starved `kvorum lock` can learn of a Ctrl-C only after the exit of the command that handled it.

import { expect, onTestFinished, test, vi } from 'vitest';
import { Supervisor } from '../../src/cli/children/supervisor.js';
import { runWhileHeld } from '../../src/cli/commands/child-process.js';
import { Interruption } from '../../src/cli/terminal/interruption.js';
import type { Term } from '../../src/client/index.js';

test('a signal that is reported in the tick in which the command exits does not interrupt kvorum', async () => {
  const earlier = process.listeners('SIGINT');
  const interruption = new Interruption();
  onTestFinished(() => interruption.close());
  const onSignal = process.listeners('SIGINT').find((listener) => !earlier.includes(listener));
  const forward = vi.spyOn(Supervisor.prototype, 'forward');
  const dispose = Supervisor.prototype[Symbol.asyncDispose];
  const reported = new Promise<void>((resolve) => {
    vi.spyOn(Supervisor.prototype, Symbol.asyncDispose).mockImplementation(function (this: Supervisor) {
      setImmediate(() => resolve(onSignal?.('SIGINT')));
      return dispose.call(this);
    });
  });
  const term = { name: 'a', key: 'a/1', token: 1, signal: new AbortController().signal } as Term;

  const code = await runWhileHeld(term, [process.execPath, '--eval', 'process.exit(4)'], {}, interruption);
  await reported;
  expect([code, interruption.signal.aborted, forward.mock.calls]).toEqual([4, false, [['SIGINT']]]);
});
