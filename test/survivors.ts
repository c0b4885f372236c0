// For tests of what must not stay in memory.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** How many of them something still holds. */
export async function survivorsOf(references: readonly WeakRef<object>[]): Promise<number> {
  // A weak reference holds its target until the turn is over in which it was made.
  await new Promise((resolve) => setImmediate(resolve));
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  return references.filter((reference) => reference.deref() !== undefined).length;
}
