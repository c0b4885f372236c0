// The supervisor's scans and signals while it waits for simulated commands to exit.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { runningJobs, signalJob } from '../../src/local/children/job.js';
import { Supervisor } from '../../src/local/children/supervisor.js';

const pauses = vi.hoisted((): (() => void)[] => []);

vi.mock('../../src/local/children/job.js');
vi.mock('../../src/local/children/watchdog.js');
// The first process of each command exits at once, and `runningJobs` decides whether others remain.
vi.mock('node:child_process', () => ({
  spawn: () => ({ pid: 1_000, once: (_event: string, onExit: () => void) => onExit() }),
}));
vi.mock('node:timers/promises', () => ({
  setTimeout: () => new Promise<void>((resolve) => pauses.push(resolve)),
}));

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

async function endPauses() {
  for (const end of pauses.splice(0)) end();
  await vi.advanceTimersByTimeAsync(0);
}

async function countScans(commandCount: number) {
  const scan = vi.mocked(runningJobs).mockClear();
  scan.mockImplementation((jobs) => jobs);
  const supervisor = new Supervisor({ isIsolated: true });
  const onEnded = vi.fn();
  for (let index = 0; index < commandCount; index++) {
    const child = supervisor.spawn('service', [], {});
    void supervisor.terminateCommand(child, 5_000).then(onEnded);
    void supervisor.waitForCommandExit(child).then(onEnded);
  }
  for (let poll = 0; poll < 20; poll++) await endPauses();
  expect(onEnded).not.toHaveBeenCalled();
  scan.mockReturnValue([]);
  await endPauses();
  expect(onEnded).toHaveBeenCalledTimes(2 * commandCount);
  await supervisor[Symbol.asyncDispose]();
  return scan.mock.calls.length;
}

test('waiting for 20 commands polls as often as waiting for two', async () => {
  expect(await countScans(20)).toBe(await countScans(2));
});

test('a command is asked to stop and resumed, and is killed only after its grace period', async () => {
  const scan = vi.mocked(runningJobs).mockImplementation((jobs) => jobs);
  const { mock } = vi.mocked(signalJob).mockClear();
  const sentSignals = () => mock.calls.flatMap(([, ...signals]) => signals);
  const supervisor = new Supervisor({ isIsolated: true });
  const ended = supervisor.terminateCommand(supervisor.spawn('service', [], {}), 5_000);
  await vi.advanceTimersByTimeAsync(4_999);
  await endPauses();
  expect(sentSignals()).toEqual(['SIGTERM', 'SIGCONT']);
  await vi.advanceTimersByTimeAsync(1);
  await endPauses();
  expect(sentSignals()).toEqual(['SIGTERM', 'SIGCONT', 'SIGKILL']);
  scan.mockReturnValue([]);
  await endPauses();
  await ended;
  await supervisor[Symbol.asyncDispose]();
});
