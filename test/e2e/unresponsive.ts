// A node that pauses for two seconds counts as down, and commands that need it then refuse to do anything.

import { AbortWait, until } from '../waiting.js';

const rejection = /no majority of the|is not responding|is unreachable|no node is reachable/;

/** Runs a command again, as an operator would, while it refuses to start because a node does not respond. */
export function retryWhileUnresponsive<Result extends { readonly code: number | null; readonly stderr: string }>(
  run: () => Promise<Result>,
): Promise<Result> {
  return until(async () => {
    const result = await run().catch((error: unknown) => {
      throw new AbortWait(String(error), { cause: error });
    });
    return result.code !== 0 && rejection.test(result.stderr) ? undefined : result;
  }, 'a command that reaches the nodes');
}
