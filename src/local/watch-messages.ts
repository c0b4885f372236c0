// Under `node --watch`, a child process reports the modules that it loads over its IPC channel, among its own messages.

export function isWatchMessage(message: unknown): boolean {
  return Object.keys(Object(message) as object).some((name) => name.startsWith('watch:'));
}
