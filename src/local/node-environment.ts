// The environment variables that keep a node's memory level. glibc and V8 read them only when the process starts, so
// they are set by whatever starts it: bin/restart.js or a local cluster. See server/resources/README.md.

import { totalmem } from 'node:os';

export interface Runtime {
  readonly platform: string;
  readonly nodeMajor: number;
  /** The memory from which Node derives the sizes of its heap. */
  readonly memoryBytes: number;
}

/**
 * By default glibc gives each thread an arena, which keeps the most memory that the thread has ever used. LevelDB's
 * writes and password hashes move among the threads of libuv's pool, so one arena after another grows to 16 MiB or more.
 */
const mallocArenasMax = 2;
/**
 * Node 24 doubles the two halves of the young generation up to 64 MiB each, sooner or later under any load. Node 26
 * stops at this size, and so does Node 24 with `smallMemoryBytes`.
 */
const semiSpaceMiBMax = 32;
const smallMemoryBytes = 2 * 1_073_741_824;

/** The variables to add to `env` for a process that runs only a node. Values that the user has set are kept. */
export function nodeEnvironment(env: NodeJS.ProcessEnv, runtime: Runtime = currentRuntime()): Record<string, string> {
  const added: Record<string, string> = {};
  if (runtime.platform === 'linux' && !env['MALLOC_ARENA_MAX']) added['MALLOC_ARENA_MAX'] = String(mallocArenasMax);
  const options = env['NODE_OPTIONS'] ?? '';
  const hasLargeYoungGeneration = runtime.nodeMajor === 24 && runtime.memoryBytes > smallMemoryBytes;
  if (hasLargeYoungGeneration && !/--max[-_]semi[-_]space[-_]size\b/.test(options)) {
    added['NODE_OPTIONS'] = `--max-semi-space-size=${semiSpaceMiBMax} ${options}`.trimEnd();
  }
  return added;
}

function currentRuntime(): Runtime {
  return {
    platform: process.platform,
    nodeMajor: Number.parseInt(process.versions.node, 10),
    memoryBytes: Math.min(totalmem(), process.constrainedMemory() || Infinity),
  };
}
