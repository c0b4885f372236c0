// The supervisor and its watchdog find a job's processes while they start and call execve(2), and leave all
// other processes alone.

import { randomBytes } from 'node:crypto';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { runningJobs, signalJob } from '../../src/local/children/job.js';
import { cleanUpAll, onCleanup, processRuns, startProgram, untilGone, untilPrints } from '../e2e/processes.js';

afterEach(cleanUpAll);

const newMarker = () => `KVORUM_JOB_${randomBytes(8).toString('hex')}`;

/** Starts a process in its own session that spends most of its time in execve(2). */
function startExecLoop(marker: string) {
  const script = `kill -0 ${process.pid} && exec sh -c "$SCRIPT"`;
  return startProgram('sh', ['-c', script], {
    environment: { SCRIPT: script, [marker]: '1' },
    ownGroup: true,
  });
}

describe.runIf(process.platform === 'linux')('with /proc', () => {
  describe.each([true, false])('a job that shares the group: %s', (sharesGroup) => {
    test('is still running while its process calls execve', () => {
      const marker = newMarker();
      const { child } = startExecLoop(marker);
      const job = { marker, sharesGroup, session: sharesGroup ? child.pid : undefined, hasExited: false };
      // Each copy reads the environment again, which is much faster than a whole scan.
      const copies = Array.from({ length: sharesGroup ? 200 : 3 }, () => ({ ...job }));
      for (let scan = 0; scan < 10; scan++) expect(runningJobs(copies)).toHaveLength(copies.length);
    });

    test("does not signal another job's process while that calls execve", () => {
      const { child } = startExecLoop(newMarker());
      const job = {
        marker: newMarker(),
        sharesGroup,
        session: sharesGroup ? child.pid : undefined,
        hasExited: false,
      };
      // With real signals, a failure of this test could kill unrelated programs.
      using kill = vi.spyOn(process, 'kill').mockReturnValue(true);
      for (let scan = 0; scan < 20; scan++) signalJob(job, 'SIGKILL');
      expect(kill).not.toHaveBeenCalled();
      expect(processRuns(Number(child.pid))).toBe(true);
    });
  });

  test('a process with an empty environment does not keep a job running', async () => {
    const other = startProgram('env', ['-i', '/bin/sh', '-c', 'echo started; read x'], {
      ownGroup: true,
      keepsInput: true,
    });
    await untilPrints(other, /started/);
    const job = { marker: newMarker(), sharesGroup: true, session: other.child.pid, hasExited: false };
    expect(runningJobs([job])).toEqual([]);
  });

  test('a watchdog that has fallen behind still kills the last command', async () => {
    const built = (name: string) => new URL(`../../dist/local/children/${name}.js`, import.meta.url).href;
    // The lists of 150 jobs overflow the pipe. The watchdog drains it before the kill only if `waitForWatchdog` waits.
    const program = `import { Supervisor } from '${built('supervisor')}';
      import { readProcessTable } from '${built('process-table')}';
      const supervisor = new Supervisor();
      const watchdog = readProcessTable().find(({ parentPid }) => parentPid === process.pid).pid;
      process.on('exit', () => process.kill(watchdog, 'SIGCONT'));
      process.kill(watchdog, 'SIGSTOP');
      for (let i = 0; i < 150; i++) supervisor.spawn('true', [], { stdio: 'ignore' });
      setImmediate(() => process.kill(watchdog, 'SIGCONT'));
      await supervisor.waitForWatchdog();
      console.log('' + supervisor.spawn('sleep', ['900'], { stdio: 'ignore' }).pid);
      process.kill(watchdog, 'SIGCONT');
      process.kill(process.pid, 'SIGKILL');`;
    const { signal, stdout, stderr } = await startProgram(process.execPath, ['--input-type=module', '-e', program])
      .result;
    expect([signal, stdout, stderr]).toEqual(['SIGKILL', expect.stringMatching(/^\d+\n$/), '']);
    const pid = Number(stdout);
    onCleanup(() => processRuns(pid) && process.kill(pid, 'SIGKILL'));
    await untilGone([pid]);
  });
});
