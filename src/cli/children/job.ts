// Finds and signals the processes of a job, which is a user's command together with every process that the
// command has started. A process that starts its own session (a daemon) is no longer part of the job.

import { readdirSync, readFileSync } from 'node:fs';

/**
 * Identifies the processes of one job. It must be plain JSON, because the watchdog receives it through a
 * pipe.
 */
export interface Job {
  /** The command's first process. */
  readonly pid: number;
  /**
   * The name of an environment variable that the job's processes inherit, and that identifies them. It is set
   * only when the job shares kvorum's session. Otherwise the job consists of the session and the process
   * group that `pid` leads.
   */
  readonly marker?: string | undefined;
  /** The ID of kvorum's session, if the system reports it. It is used only together with `marker`. */
  readonly session?: number | undefined;
  /** True once the first process has exited. From then on, `pid` may belong to an unrelated process. */
  hasExited: boolean;
}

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
  return {
    pid,
    parent: Number(parent),
    group: Number(group),
    session: Number(session),
    isForeground: group === foregroundGroup,
  };
}

/** All running processes; `undefined` on a system without /proc. */
function processTable(): readonly ProcessInfo[] | undefined {
  if (processInfo(process.pid) === undefined) return undefined;
  return readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) && processInfo(Number(name))) || []);
}

/** The jobs that still have a process. */
export function runningJobs(jobs: readonly Job[]): readonly Job[] {
  // Scan twice: one scan can miss a child whose parent forks and exits during that scan.
  const tables = [processTable(), processTable()];
  return jobs.filter((job) =>
    tables.some((table) => targetsOf(job, table).some((target) => send(target, 0))),
  );
}

export function signalJob(job: Job, signal: NodeJS.Signals): void {
  for (const target of targetsOf(job, processTable())) send(target, signal);
}

/** Returns the kill(2) targets that cover the job: pids, and negated process group IDs. */
function targetsOf(job: Job, table: readonly ProcessInfo[] | undefined): readonly number[] {
  const first = job.hasExited ? [] : [job.pid];
  if (job.marker === undefined) {
    if (table === undefined) return [-job.pid];
    // Programs such as `timeout` start further groups within the session.
    const groups = table.filter(({ session }) => session === job.pid).map(({ group }) => -group);
    return [...new Set(groups)];
  }
  const inSession = (table ?? []).filter(({ session }) => session === job.session);
  const marked = inSession.filter(({ pid }) => readProcFile(pid, 'environ')?.includes(`${job.marker}=`));
  const pids = new Set([...first, ...marked.map(({ pid }) => pid)]);
  // Descendants belong to the job even if they have cleared their environment. The loop also visits the pids
  // that it adds, so it finds descendants at any depth.
  for (const ancestor of pids)
    for (const { pid, parent } of inSession) if (parent === ancestor) pids.add(pid);
  return [...pids];
}

/**
 * Sends the signal and returns whether the target exists. EPERM means that the target exists but belongs to
 * another user, as under sudo.
 */
function send(target: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, signal);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

function readProcFile(pid: number, name: string): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return undefined;
  }
}
