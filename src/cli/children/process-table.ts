// Reads the running processes and their environments from Linux's /proc.

import { readdirSync, readFileSync } from 'node:fs';

export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  /**
   * Whether the process is in its terminal's foreground group, and so receives keyboard signals such as
   * Ctrl-C.
   */
  readonly isForeground: boolean;
  /**
   * The addresses of the program's code and environment, which change with execve(2). It is `undefined` while
   * the kernel loads a program.
   */
  readonly layout: string | undefined;
}

/**
 * Reads a process's entry in /proc. Returns `undefined` if the system has no /proc or the process has exited.
 * A zombie counts as exited, because many containers never reap zombies.
 */
export function processInfo(pid: number): ProcessInfo | undefined {
  const stat = readProcFile(pid, 'stat');
  if (stat === undefined) return undefined;
  // The fields follow the program's name, which may contain spaces and parentheses.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [state, parent, group, session, , foregroundGroup] = fields;
  // A process whose main thread has exited shows as a zombie while its other threads run.
  if ((state === 'Z' || state === 'X') && Number(fields[17]) <= 1) return undefined;
  const [memoryBytes, codeStart, environmentStart] = [fields[20], fields[23], fields[47]];
  // The kernel sets the code address after the environment. Kernel threads have neither, and no memory.
  const isLoading = codeStart === '0' && memoryBytes !== '0';
  return {
    pid,
    parent: Number(parent),
    group: Number(group),
    session: Number(session),
    isForeground: group === foregroundGroup,
    layout: isLoading ? undefined : `${codeStart}:${environmentStart}`,
  };
}

/** All running processes; `undefined` on a system without /proc. */
export function processTable(): readonly ProcessInfo[] | undefined {
  if (processInfo(process.pid) === undefined) return undefined;
  return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) && processInfo(Number(name))) || []);
}

/**
 * Whether the process has the environment variable `name`. Returns `undefined` if that is unknown because the
 * process has been in execve(2) since `info` was read: its environment then appears empty or truncated.
 */
export function hasVariable(info: ProcessInfo, name: string): boolean | undefined {
  const environment = readProcFile(info.pid, 'environ');
  if (environment === undefined) return false;
  if (environment.includes(`${name}=`)) return true;
  // Some sandboxes, such as gVisor, report no layout for any process.
  if (info.layout === undefined) return processInfo(process.pid)?.layout === undefined ? false : undefined;
  return processInfo(info.pid)?.layout === info.layout ? false : undefined;
}

function readProcFile(pid: number, name: string): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return undefined;
  }
}
