// The facilities that not every operating system has.

/** Windows cannot pause a process, and every signal that Node can send there ends the process at once. */
export const hasSignals = process.platform !== 'win32';

/** Whether `/proc` describes the processes. On Windows, any user could create a directory of that name. */
export const hasProcFiles = process.platform === 'linux';

/** Bun and Deno replace ws or parts of Node with their own code. */
export const isNodeRuntime: boolean = process.versions['bun'] === undefined && process.versions['deno'] === undefined;
