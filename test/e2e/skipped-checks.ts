// A command skips a check that only improves its message after a second, which a stall of the machine can cause.

import { until } from '../waiting.js';

/** Repeats `run`, which must also restore the state that the command changes, until no check was late. */
export async function repeatIfSkipped<T extends { readonly stderr: string }>(run: () => Promise<T>): Promise<T> {
  let result = await run();
  const isComplete = (): boolean => !/^skipped .* ms\b/m.test(result.stderr);
  if (!isComplete()) await until(async () => ((result = await run()), isComplete()), 'a run without a skipped check');
  return result;
}
