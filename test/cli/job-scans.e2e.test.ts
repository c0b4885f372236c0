// Finding a job's processes in a simulated /proc, where a process changes at an exact point of a scan.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { runningJobs, signalJob } from '../../src/local/children/job.js';

interface FakeProcess {
  environment: string;
  sessionId?: number;
  /** The process is in execve(2) until its environment has been read this many times. */
  loadingReads?: number;
  /** This many reads return only the first byte of the environment. */
  truncatedReads?: number;
  onRead?: () => void;
}

const processes = vi.hoisted(() => new Map<number, FakeProcess>());
const [session, first, second] = [7, process.pid + 1, process.pid + 2];
const job = { marker: 'JOB', sharesGroup: true, session, hasExited: true };
let signalled: number[];

vi.mock('node:fs', () => ({
  readdirSync: () => [...processes.keys()].map(String),
  readFileSync: (path: string) => {
    const [, , pid, file] = path.split('/');
    if (file === 'environ') processes.get(Number(pid))?.onRead?.();
    const found = processes.get(Number(pid));
    if (found === undefined) throw new Error('ENOENT');
    const { environment, sessionId = session, loadingReads = 0, truncatedReads = 0 } = found;
    if (file === 'environ') {
      found.loadingReads = loadingReads - 1;
      found.truncatedReads = truncatedReads - 1;
      if (truncatedReads > 0) return environment.slice(0, 1);
      return loadingReads > 0 ? '' : environment;
    }
    const addresses = loadingReads > 0 ? {} : { 23: 1, 47: 1000, 48: 1000 + environment.length };
    const fields = Object.assign(Array<number>(50).fill(0), ['S', 1, sessionId, sessionId], { 20: 4096 }, addresses);
    return `${pid} (sh) ${fields.join(' ')}`;
  },
}));

beforeEach(() => {
  processes.clear();
  processes.set(process.pid, { environment: '' });
  signalled = [];
  vi.spyOn(process, 'kill').mockImplementation((pid, signal) => {
    if (signal !== 0) signalled.push(pid);
    if (!processes.has(pid)) throw new Error('ESRCH');
    return true;
  });
});
afterEach(() => vi.restoreAllMocks());

test('a job is running if its process forks and exits during a scan', () => {
  const onRead = () => processes.set(second, { environment: 'JOB=1' }).delete(first);
  processes.set(first, { environment: 'JOB=1', onRead });
  expect(runningJobs([job])).toEqual([job]);
});

test.each([1, 5])('a process gets its signal after an execve that lasts %i reads', (loadingReads) => {
  processes.set(first, { environment: 'JOB=1', loadingReads });
  signalJob(job, 'SIGTERM');
  expect(signalled).toEqual([first]);
});

test('a short execve of another process does not delay the end of a job', () => {
  processes.set(first, { environment: 'OTHER=1', loadingReads: 5 });
  expect(runningJobs([job])).toEqual([]);
});

test('a process that stays in execve counts as running, but gets no signal', () => {
  processes.set(first, { environment: '', loadingReads: Infinity });
  signalJob(job, 'SIGKILL');
  expect([runningJobs([job]), signalled]).toEqual([[job], []]);
});

test('a truncated environment is read again', () => {
  processes.set(first, { environment: 'JOB=1', truncatedReads: 5 });
  signalJob(job, 'SIGTERM');
  expect(signalled).toEqual([first]);
});

test('an environment that is always truncated does not delay the end of a job', () => {
  processes.set(first, { environment: 'OTHER=1', truncatedReads: Infinity });
  expect(runningJobs([job])).toEqual([]);
});

test('a job ends on a system that reports no addresses', () => {
  processes.set(process.pid, { environment: '', loadingReads: Infinity });
  expect(runningJobs([job])).toEqual([]);
});

test("an announced job with its own session never includes kvorum's session", () => {
  processes.set(first, { environment: 'JOB=1' });
  signalJob({ ...job, sharesGroup: false }, 'SIGKILL');
  expect(signalled).toEqual([]);
});

test("two signals to a daemon read its environment once, and never that of the kernel's threads", () => {
  const reads: number[] = [];
  processes.set(first, { environment: 'JOB=1', sessionId: first, onRead: () => reads.push(first) });
  processes.set(second, { environment: '', sessionId: 0, onRead: () => reads.push(second) });
  signalJob({ ...job, sharesGroup: false, includesDaemons: true }, 'SIGTERM', 'SIGCONT');
  expect({ reads, signalled }).toEqual({ reads: [first], signalled: [-first, -first] });
  expect(vi.mocked(process).kill.mock.calls.map(([, signal]) => signal)).toEqual(['SIGTERM', 'SIGCONT']);
});
