// The hidden command that runs a load process of `kvorum chaos`. The parent controls it over IPC; without a
// parent it exits immediately.

import type { Command } from 'commander';
import { assertNever } from '../../../base/assert.js';
import { LoadGenerator } from '../../../chaos/load/load.js';
import type { LoadCommand, LoadReport } from '../../../chaos/load/messages.js';
import { loadCommandName } from '../../../chaos/runner/processes.js';
import { UsageError } from '../../terminal/exit-codes.js';

export function addChaosLoadCommand(program: Command): void {
  program.command(loadCommandName, { hidden: true }).action(runLoadProcess);
}

async function runLoadProcess(): Promise<void> {
  if (process.send === undefined)
    throw new UsageError(`${loadCommandName} is internal: only kvorum chaos may start it`);
  // The parent handles Ctrl-C and then sends a stop command.
  process.on('SIGINT', () => undefined);
  let paused: readonly number[] = [];
  process.on('disconnect', () => {
    for (const pid of paused) resumeNode(pid);
    // The parent is gone, so the results are no longer needed.
    process.exit();
  });
  const sent: Promise<unknown>[] = [];
  const report = (message: LoadReport): void => {
    const accepted = new Promise((resolve) => process.send?.(message, resolve));
    sent.push(accepted);
    void accepted.then(() => sent.splice(sent.indexOf(accepted), 1));
  };
  await new Promise<void>((resolve) => {
    let load: LoadGenerator | undefined;
    process.on('message', (message) => {
      const command = message as LoadCommand;
      switch (command.kind) {
        case 'paused':
          paused = command.pids;
          return;
        case 'stop':
          if (load === undefined) resolve();
          load?.stop(command.abort);
          return;
        case 'start':
          load = new LoadGenerator(command.settings, report);
          load.run().then(resolve, (error: unknown) => {
            report({ kind: 'failed', message: error instanceof Error ? (error.stack ?? '') : String(error) });
            resolve();
          });
          return;
        default:
          assertNever(command);
      }
    });
    report({ kind: 'ready' });
  });
  await Promise.all(sent);
  process.exit();
}

/** Resumes a paused node. A process under SIGSTOP cannot exit on its own, so its pid has not been reused. */
function resumeNode(pid: number): void {
  try {
    process.kill(pid, 'SIGCONT');
  } catch {
    // The process was killed in the meantime.
  }
}
