// Ends the process of a node that cannot stop gracefully. The write-ahead log makes any kind of exit safe.
//
// `process.exit` waits for every thread of the pool, so it never returns while one of them is inside a hung sync.
// No timer or worker of this process runs by then, so a child process kills this one if it has not ended.

import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';

const killDelayMs = 1_000;
/** A file call counts as hung after this many polls. Unlike a deadline, a count allows for a pause of the process. */
const fileCallPollsMax = 100;
const fileCallPollMs = 10;

/** The parent id changes when this process ends, so a process that reuses the id is never killed. */
const killerSource = `const pid = Number(process.argv[1]);
setTimeout(() => process.ppid === pid && process.kill(pid, 'SIGKILL'), ${killDelayMs});`;

/** Exits with `code`, or by SIGKILL a second later if a disk call keeps the process from exiting. */
export function forceExit(code: number): never {
  const killer = spawn(process.execPath, ['-e', killerSource, String(process.pid)], { stdio: 'ignore', env: {} });
  if (killer.pid === undefined) process.kill(process.pid, 'SIGKILL');
  process.exit(code);
}

/**
 * Exits after a node has stopped. A stop does not wait for every file call, such as a check of the free space or a
 * write of a scheduled backup, and one that hangs would block the exit.
 *
 * Calls get time to end first, because a forced exit loses its code if it is merely slow. Node also lists a call that
 * has ended, such as the write of the last log line, until its callback and the microtasks after it have run.
 */
export async function exitDespiteFileCalls(code: number): Promise<never> {
  for (let polls = 0; hasFileCalls(); polls++) {
    if (polls === fileCallPollsMax) forceExit(code);
    await sleep(fileCallPollMs);
  }
  process.exit(code);
}

function hasFileCalls(): boolean {
  return process.getActiveResourcesInfo().some((type) => /^(FSReq|CloseReq)/.test(type));
}
