// Runs the user's command for `kvorum lock` and `kvorum elect`. No process of the command may run while
// another client holds the lock. The processes therefore end before the lock is released, and are terminated
// if the lock is lost.

import { once } from 'node:events';
import type { Term } from '../../client/index.js';
import { Supervisor } from '../../local/children/supervisor.js';
import { escapeKey } from '../../base/escapes.js';
import { exitCodes, UsageError } from '../terminal/exit-codes.js';
import { guardEnvVariables } from '../terminal/guard.js';
import { exitCodeOfSignal, type Interruption } from '../terminal/interruption.js';

/**
 * The time between SIGTERM and SIGKILL when the lock is lost, as a fraction of the TTL. It fits within the
 * margin by which the client treats its lease as lost before the lease expires.
 */
const killGraceTtlFraction = 1 / 10;

/**
 * Runs `command` until all its processes have exited. Returns the exit code of the first process, or 128 plus
 * the number of the signal that ended that process.
 */
export async function runWhileLockHeld(
  term: Term,
  command: readonly string[],
  connection: NodeJS.ProcessEnv,
  interruption: Interruption,
): Promise<number> {
  const [program = '', ...args] = command;
  const supervisor = new Supervisor();
  const stop = (): void => void supervisor.terminate(term.lease.ttlMs * killGraceTtlFraction);
  try {
    const guards = guardEnvVariables(term, connection['KVORUM_ENDPOINTS'] === process.env['KVORUM_ENDPOINTS']);
    const env = { ...process.env, ...buildEnvironment(term), ...guards, ...connection };
    const child = supervisor.spawn(program, args, { env, stdio: 'inherit' });
    interruption.forwardTo((signal) => supervisor.forwardSignal(signal));
    term.signal.addEventListener('abort', stop);
    if (term.signal.aborted) stop();
    const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null];
    return code ?? (signal === null ? exitCodes.failure : exitCodeOfSignal(signal));
  } catch (error) {
    throw new UsageError(`cannot run ${program}: ${(error as Error).message}`);
  } finally {
    // Wait before removing the handlers, so that forwarded signals and the loss of the lock still reach the
    // remaining processes.
    await supervisor[Symbol.asyncDispose]();
    term.signal.removeEventListener('abort', stop);
    // A Ctrl-C that the command has handled can be reported at any time after the command's exit, and must not
    // replace its exit code. After a loss, however, `elect` campaigns again and must stay interruptible.
    if (term.isHeld) interruption.beginCleanup();
    else interruption.forwardTo(undefined);
  }
}

function buildEnvironment(term: Term): Record<string, string> {
  return {
    KVORUM_LOCK_NAME: escapeKey(Buffer.from(term.name)),
    KVORUM_LOCK_KEY: escapeKey(Buffer.from(term.key)),
    KVORUM_LOCK_TOKEN: String(term.token),
  };
}
