// A job is a user's command together with every process that it has started. This file finds and signals
// those processes. A process that starts a session of its own (a daemon) has left the job.

import { readdirSync, readFileSync } from 'node:fs';

/** Plain JSON, because the watchdog receives it through a pipe. */
export interface Job {
  /** The command's first process. */
  readonly pid: number;
  /**
   * Set when the job shares the session of kvorum: the name of an environment variable that its processes
   * inherit. Without it, the job is the session and the process group that `pid` leads.
   */
  readonly marker?: string | undefined;
  /** The shared session, where the system reports it. */
  readonly session?: number | undefined;
  /** The first process has exited, so its pid may belong to another process. */
  hasExited: boolean;
}

export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  /** Whether it receives the signals of its terminal's keyboard. */
  readonly isForeground: boolean;
}

/** `undefined`: the system has no /proc, or the process has exited. Zombies do not count: many containers never reap them. */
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
  // A scan misses a process whose parent forks it and exits meanwhile. The second scan finds it.
  const tables = [processTable(), processTable()];
  return jobs.filter((job) =>
    tables.some((table) => targetsOf(job, table).some((target) => send(target, 0))),
  );
}

export function signalJob(job: Job, signal: NodeJS.Signals): void {
  for (const target of targetsOf(job, processTable())) send(target, signal);
}

/** Arguments for kill(2): pids, and negated ids of process groups. */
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
  // Descendants count even if they have cleared their environment. The loop also visits what it adds.
  for (const ancestor of pids)
    for (const { pid, parent } of inSession) if (parent === ancestor) pids.add(pid);
  return [...pids];
}

/** Returns whether the target exists. One that belongs to another user, as under sudo, does. */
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
