// Ends the process of a node that cannot stop gracefully. The write-ahead log makes any kind of exit safe.
//
// `process.exit` waits for every thread of the pool, so it never returns while one of them is inside a hung sync.
// No timer or worker of this process runs by then, so a child process kills this one if it has not ended.

import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { flushOutput } from '../../terminal/output.js';

const killDelayMs = 1_000;
/** Polls are counted instead of time, so that a pause of the process does not make a file call look hung. */
const fileCallPollsMax = 100;
const fileCallPollMs = 10;

/** The parent id changes when this process ends, so a process that reuses the id is never killed. */
const killerSource = `const pid = Number(process.argv[1]);
setTimeout(() => process.ppid === pid && process.kill(pid, 'SIGKILL'), ${killDelayMs});`;

/** Exits with `code`, or by SIGKILL a second later if a disk call keeps the process from exiting. */
export function forceExit(code: number): never {
  startKiller();
  process.exit(code);
}

/** Like `forceExit`, but flushes the output first. */
export async function flushAndForceExit(code: number): Promise<never> {
  guardExit(code, () => true);
  await flushOutput();
  process.exit(code);
}

/**
 * Flushes the output and exits with `code` after a node has stopped. A stop does not wait for every file call, such as
 * a check of the free space or a write of a scheduled backup, and one that hangs would block the exit.
 *
 * Calls get about a second to end, because the killer would also end an exit that is merely slow. Node lists even a
 * finished call, such as the write of the last log line, until its callback and the microtasks after it have run.
 */
export async function exitDespiteFileCalls(code: number): Promise<never> {
  guardExit(code, hasFileCalls);
  await flushOutput();
  for (let polls = 0; polls < fileCallPollsMax && hasFileCalls(); polls++) await sleep(fileCallPollMs);
  process.exit(code);
}

/**
 * Prepares for any exit from now on, because the handler of a broken pipe can exit with 0 during the flush. It must be
 * called in the same tick as the last messages are printed. A `code` of 0 never hides the code of a later failure.
 */
function guardExit(code: number, mayHang: () => boolean): void {
  process.once('exit', () => {
    if (code !== 0) process.exitCode = code;
    if (mayHang()) startKiller();
  });
}

function startKiller(): void {
  const killer = spawn(process.execPath, ['-e', killerSource, String(process.pid)], { stdio: 'ignore', env: {} });
  if (killer.pid === undefined) process.kill(process.pid, 'SIGKILL');
}

function hasFileCalls(): boolean {
  return process.getActiveResourcesInfo().some((type) => /^(FSReq|CloseReq)/.test(type));
}
