// Loads the parts of the gateway that are needed only once a request asks for them.

import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';

/** The descriptors that must be free before an import begins. */
const freeDescriptorsMin = 16;

/**
 * Returns a function that runs `load` until it has succeeded once. Node remembers a failed import for the life
 * of the process, so the function rejects without running `load` while file descriptors are short.
 */
export function lazyImport<T>(load: () => Promise<T>): () => Promise<T> {
  let loading: Promise<T> | undefined;
  const attempt = async (): Promise<T> => {
    requireFreeDescriptors();
    return await load();
  };
  return () =>
    (loading ??= attempt().catch((error: unknown) => {
      loading = undefined;
      throw error;
    }));
}

function requireFreeDescriptors(): void {
  const opened: number[] = [];
  try {
    while (opened.length < freeDescriptorsMin) opened.push(openSync(devNull, 'r'));
  } catch (error) {
    // Node's permission model may forbid the device, which says nothing about descriptors.
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EMFILE' || code === 'ENFILE') throw error;
  } finally {
    for (const descriptor of opened) closeSync(descriptor);
  }
}
