// Caches the sources that Node has stripped of their types, which would otherwise take each worker a few seconds.

import { enableCompileCache, flushCompileCache } from 'node:module';
import { fileURLToPath } from 'node:url';
import { afterAll } from 'vitest';

enableCompileCache(fileURLToPath(new URL('../node_modules/.cache/compile', import.meta.url)));

// Node writes the cache when the process exits, but Vitest kills its workers.
afterAll(() => flushCompileCache());
