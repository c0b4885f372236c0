// The environment variable that keeps a node's memory level. glibc reads it only when the process starts, so it is set
// by whatever starts the process: bin/restart.js or a local cluster. See server/resources/README.md.

/**
 * By default glibc gives each thread an arena, which keeps the most memory that the thread has ever used. LevelDB's
 * writes and password hashes move among the threads of libuv's pool, so one arena after another grows to 16 MiB or more.
 */
const mallocArenasMax = 2;

/** The variables to add to `env` for a process that runs only a node. A value that the user has set is kept. */
export function nodeEnvironment(env: NodeJS.ProcessEnv, platform = process.platform): Record<string, string> {
  return platform === 'linux' && !env['MALLOC_ARENA_MAX'] ? { MALLOC_ARENA_MAX: String(mallocArenasMax) } : {};
}
