// A helper for tests that check that objects are garbage collected.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Counts the targets that survive garbage collection. */
export async function survivorsOf(references: readonly WeakRef<object>[]): Promise<number> {
  // A WeakRef keeps its target alive until the end of the tick in which it was created.
  await new Promise((resolve) => setImmediate(resolve));
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
  return references.filter((reference) => reference.deref() !== undefined).length;
}
