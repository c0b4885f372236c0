// Runs the command of `kvorum lock` and `kvorum elect`. None of its processes may run while another client
// holds the lock, so they end before the release, and are terminated when the lock is lost.

import { once } from 'node:events';
import type { Term } from '../../client/index.js';
import { Supervisor } from '../children/supervisor.js';
import { escapeKey } from '../terminal/escapes.js';
import { exitCodes, UsageError } from '../terminal/exit-codes.js';
import { guardText } from '../terminal/guard.js';
import { exitCodeOfSignal, type Interruption } from '../terminal/interruption.js';

/** The part of the TTL between the moment at which this client gives a lease up and its expiry. */
const gracePart = 1 / 10;

/**
 * Runs `command` until all its processes have exited. Returns the exit code of the first one, or 128 plus the
 * number of the signal that ended it.
 */
export async function runWhileHeld(
  term: Term,
  command: readonly string[],
  connection: NodeJS.ProcessEnv,
  interruption: Interruption,
): Promise<number> {
  const [program = '', ...args] = command;
  const supervisor = new Supervisor();
  const stop = (): void => void supervisor.terminate(term.lease.ttlMs * gracePart);
  try {
    const env = { ...process.env, ...variablesOf(term), ...connection };
    const child = supervisor.spawn(program, args, { env, stdio: 'inherit' });
    interruption.forwardTo((signal) => supervisor.forward(signal));
    term.signal.addEventListener('abort', stop);
    if (term.signal.aborted) stop();
    const [code, signal] = (await once(child, 'exit')) as [number | null, NodeJS.Signals | null];
    return code ?? (signal === null ? exitCodes.failure : exitCodeOfSignal(signal));
  } catch (error) {
    throw new UsageError(`cannot run ${program}: ${(error as Error).message}`);
  } finally {
    // Signals and the loss of the lock still apply to the remaining processes.
    await supervisor[Symbol.asyncDispose]();
    term.signal.removeEventListener('abort', stop);
    interruption.forwardTo(undefined);
  }
}

function variablesOf(term: Term): Record<string, string> {
  return {
    KVORUM_GUARD: guardText(term),
    KVORUM_LOCK_NAME: escapeKey(Buffer.from(term.name)),
    KVORUM_LOCK_KEY: escapeKey(Buffer.from(term.key)),
    KVORUM_LOCK_TOKEN: String(term.token),
  };
}
