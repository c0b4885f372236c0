// Finds and signals the processes of a job, which is a user's command together with every process that the
// command has started. A process that starts its own session (a daemon) is no longer part of the job,
// unless the job `includesDaemons`.

import { hasEnvVariable, readProcessTable, type ProcessInfo } from './process-table.js';

/**
 * Identifies the processes of one job. It must be plain JSON, because the watchdog receives it through a
 * pipe.
 */
export interface Job {
  /** The command's first process, or `undefined` for a job that was announced before it started. */
  readonly pid?: number | undefined;
  /** The name of an environment variable that the job's processes inherit, and that identifies them. */
  readonly marker: string;
  /**
   * Whether the job runs in kvorum's process group and session. Otherwise the job consists of the session and
   * the process group that its first process leads.
   */
  readonly sharesGroup: boolean;
  /** Whether sessions that the job's processes have started belong to it too. Ignored with `sharesGroup`. */
  readonly includesDaemons?: boolean;
  /** The ID of kvorum's session, if the system reports it. */
  readonly session: number | undefined;
  /** True once the first process has exited. From then on, `pid` may belong to an unrelated process. */
  hasExited: boolean;
}

/** The jobs that still have a process, or may have one that cannot be identified yet. */
export function runningJobs(jobs: readonly Job[]): readonly Job[] {
  // Scan twice: one scan can miss a child whose parent forks and exits during that scan.
  const finished = new Set(finishedJobs(finishedJobs(jobs)));
  return jobs.filter((job) => !finished.has(job));
}

function finishedJobs(jobs: readonly Job[]): readonly Job[] {
  if (jobs.length === 0) return [];
  const table = readProcessTable();
  return jobs.filter((job) => {
    const mayBeMarked = ({ pid }: ProcessInfo): boolean => hasEnvVariable(pid, job.marker) !== false;
    const isRunning = (scope: Job): boolean =>
      findKillTargets(scope, table, mayBeMarked).some((target) => sendSignal(target, 0));
    // The search for daemons reads every process's environment, so it comes last.
    if (job.includesDaemons === true && isRunning({ ...job, includesDaemons: false })) return false;
    return !isRunning(job);
  });
}

/** Signals the processes that are known to belong to the job. */
export function signalJob(job: Job, ...signals: readonly NodeJS.Signals[]): void {
  const isMarked = ({ pid }: ProcessInfo): boolean => hasEnvVariable(pid, job.marker) === true;
  const targets = findKillTargets(job, readProcessTable(), isMarked);
  for (const signal of signals) for (const target of targets) sendSignal(target, signal);
}

/** Returns the kill(2) targets that cover the job: pids, and negated process group IDs. */
function findKillTargets(
  job: Job,
  table: readonly ProcessInfo[] | undefined,
  isMarked: (info: ProcessInfo) => boolean,
): readonly number[] {
  if (!job.sharesGroup) {
    if (table === undefined) return job.pid === undefined ? [] : [-job.pid];
    // The kernel's many threads are in session 0, which no process of the job can join.
    const others = table.filter(({ sessionId }) => sessionId !== job.session && sessionId !== 0);
    // Without the pid, the job's session cannot be distinguished from that of a daemon which it has started.
    const marked = job.pid === undefined || job.includesDaemons === true ? others.filter(isMarked) : [];
    const sessions = new Set([
      ...(job.pid === undefined ? [] : [job.pid]),
      ...marked.map(({ sessionId }) => sessionId),
    ]);
    if (job.includesDaemons === true) addChildSessions(sessions, others);
    // Programs such as `timeout` start further groups within the session.
    const groups = table.filter(({ sessionId }) => sessions.has(sessionId)).map(({ groupId }) => groupId);
    // To kill(2), 0 means the caller's group and -1 means every process.
    return [...new Set(groups)].filter((group) => group > 1).map((group) => -group);
  }
  const first = job.hasExited || job.pid === undefined ? [] : [job.pid];
  const inSession = (table ?? []).filter(({ sessionId }) => sessionId === job.session);
  const pids = new Set([...first, ...inSession.filter(isMarked).map(({ pid }) => pid)]);
  // Descendants belong to the job even if they have cleared their environment. The loop also visits the pids
  // that it adds, so it finds descendants at any depth.
  for (const ancestor of pids) for (const { pid, parentPid } of inSession) if (parentPid === ancestor) pids.add(pid);
  return [...pids];
}

/** Finds daemons that have cleared their environment, as long as their parent lives. */
function addChildSessions(sessions: Set<number>, table: readonly ProcessInfo[]): void {
  for (const session of sessions) {
    const members = new Set(table.filter(({ sessionId }) => sessionId === session).map(({ pid }) => pid));
    for (const { parentPid, sessionId } of table) if (members.has(parentPid)) sessions.add(sessionId);
  }
}

/**
 * Sends the signal and returns whether the target exists. EPERM means that the target exists but belongs to
 * another user, as under sudo.
 */
function sendSignal(target: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, signal);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}
