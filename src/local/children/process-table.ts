// Reads the running processes and their environments from Linux's /proc.

import { readdirSync, readFileSync } from 'node:fs';
import { hasProcFiles } from '../../base/platform.js';

export interface ProcessInfo {
  readonly pid: number;
  readonly parentPid: number;
  readonly groupId: number;
  readonly sessionId: number;
  /**
   * Whether the process is in its terminal's foreground group, and so receives keyboard signals such as
   * Ctrl-C.
   */
  readonly isForeground: boolean;
  /** The size of the environment, or `undefined` while execve(2) loads a program. */
  readonly environmentBytes: number | undefined;
}

/**
 * Reads a process's entry in /proc. Returns `undefined` if the system has no /proc or the process has exited.
 * A zombie counts as exited, because many containers never reap zombies.
 */
export function readProcessInfo(pid: number): ProcessInfo | undefined {
  const stat = readProcFile(pid, 'stat');
  if (stat === undefined) return undefined;
  // The fields follow the program's name, which may contain spaces and parentheses.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [state, parent, group, session, , foregroundGroup] = fields;
  // A process whose main thread has exited shows as a zombie while its other threads run.
  if ((state === 'Z' || state === 'X') && Number(fields[17]) <= 1) return undefined;
  const [memoryBytes, codeStart] = [fields[20], fields[23]];
  const [environmentStart = 0, environmentEnd = 0] = fields.slice(47, 49).map(Number);
  // The kernel sets the code address after the environment. Kernel threads have neither, and no memory.
  const isLoading = codeStart === '0' && memoryBytes !== '0';
  return {
    pid,
    parentPid: Number(parent),
    groupId: Number(group),
    sessionId: Number(session),
    isForeground: group === foregroundGroup,
    environmentBytes: isLoading ? undefined : environmentEnd - environmentStart,
  };
}

/** All running processes; `undefined` on a system without /proc. */
export function readProcessTable(): readonly ProcessInfo[] | undefined {
  if (readProcessInfo(process.pid) === undefined) return undefined;
  return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) && readProcessInfo(Number(name))) || []);
}

/** Enough attempts to outlast an execve(2), unless it is descheduled or blocked on I/O. */
const attemptsMax = 20;

/**
 * Whether the process has the environment variable `name`; false if its environment cannot be read. Returns
 * `undefined` if the process stays in execve(2), during which its environment appears empty or truncated.
 */
export function hasEnvVariable(pid: number, name: string): boolean | undefined {
  let wasLoading = false;
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const environment = readProcFile(pid, 'environ');
    if (environment === undefined) return false;
    if (environment.includes(`${name}=`)) return true;
    const info = readProcessInfo(pid);
    if (info === undefined || info.environmentBytes === environment.length) return false;
    wasLoading ||= info.environmentBytes === undefined;
  }
  // A size that never matches counts as unreadable, so that it cannot delay a lock's release forever.
  // A sandbox that emulates /proc may report no addresses, so that every process appears to be loading.
  return wasLoading && readProcessInfo(process.pid)?.environmentBytes !== undefined ? undefined : false;
}

/** Reads a process's file in /proc. Returns `undefined` if it is unavailable. */
export function readProcFile(pid: number, name: string): string | undefined {
  if (!hasProcFiles) return undefined;
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return undefined;
  }
}
