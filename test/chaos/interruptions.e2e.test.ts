// `kvorum chaos` when it is interrupted or killed, or loses one of its processes.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { until } from '../waiting.js';
import {
  cleanUpAll,
  pressCtrlC,
  startCommand,
  temporaryDirectory,
  untilGone,
  untilPrints,
  type RunningCommand,
} from '../e2e/processes.js';
import { endless, expectInterrupted } from './chaos-output.js';

afterEach(cleanUpAll);

/** The pids of all descendants of a process. */
function descendants(pid: number): number[] {
  const children = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((candidate) => {
      try {
        return Number(/\) \S (\d+)/.exec(readFileSync(`/proc/${candidate}/stat`, 'utf8'))?.[1]) === pid;
      } catch {
        return false;
      }
    });
  return children.flatMap((child) => [child, ...descendants(child)]);
}

/** Waits until the command has `count` descendants, and returns their pids. */
function untilChildren({ child, stderr }: RunningCommand, count: number): Promise<number[]> {
  const poll = (): number[] | undefined => {
    const found = descendants(child.pid ?? 0);
    return found.length >= count ? found : undefined;
  };
  return until(poll, `${count} processes`, stderr);
}

/** Counts the occurrences of `text` in a file that may not exist yet. */
function countIn(path: string, text: string): number {
  return existsSync(path) ? readFileSync(path, 'utf8').split(text).length - 1 : 0;
}

describe('kvorum chaos', () => {
  test('Ctrl-C: reports partial results and leaves no process running', async () => {
    const out = join(temporaryDirectory(), 'out');
    const flags = ['--seconds', endless, '--faults', 'kill,pause,isolate', '--out', out];
    const running = startCommand(['chaos', ...flags], { ownGroup: true });
    const isLoaded = (): boolean =>
      countIn(join(out, 'history.jsonl'), '"st":"ok"') > 100 &&
      countIn(join(out, 'faults.jsonl'), '"done":"done"') >= 3;
    await until(isLoaded, 'operations and faults', running.stderr);
    // Three nodes, one of which may be down at the moment, and three load processes.
    const children = await untilChildren(running, 6);
    pressCtrlC(running);
    const result = await running.result;
    expect(result.code, `${result.stdout}\n${result.stderr}`).toBe(130);
    expectInterrupted(result, out);
    expect(readFileSync(join(out, 'report.html'), 'utf8')).toContain('Cut short');
    await untilGone(children);
  });

  // At each of these points, some processes have not installed their signal handlers yet.
  test.each([1, 3, 4, 6])('Ctrl-C after %i of its processes have started: reports the interruption', async (count) => {
    const out = join(temporaryDirectory(), 'out');
    const running = startCommand(['chaos', '--seconds', endless, '--out', out], { ownGroup: true });
    const children = await untilChildren(running, count);
    pressCtrlC(running);
    const result = await running.result;
    expect(result.code, `${result.stdout}\n${result.stderr}`).toBe(130);
    expect(result.stderr).not.toContain('exited unexpectedly');
    // The load may have started, and completed some operations, before the signal arrived.
    expectInterrupted(result, out);
    expect(existsSync(join(out, 'report.html'))).toBe(true);
    await untilGone(children);
  });

  test('its stopped nodes exit too when it is killed with SIGKILL', async () => {
    const out = join(temporaryDirectory(), 'out');
    const running = startCommand(['chaos', '--seconds', endless, '--faults', 'pause', '--seed', '3', '--out', out]);
    const pid = running.child.pid ?? 0;
    const isStopped = (child: number): boolean => / T /.test(readFileSync(`/proc/${child}/stat`, 'utf8'));
    await until(() => descendants(pid).some(isStopped), 'a process that is stopped', running.stderr);
    const children = descendants(pid);
    running.child.kill('SIGKILL');
    await running.result;
    await untilGone(children);
  });

  test.each([
    ['by itself', 1, /load process c\d ended with SIGKILL/],
    ['while the run is cut short', 130, /stopping; the history so far will be checked/],
  ])('a load process that exits %s', async (when, expected, summary) => {
    const out = join(temporaryDirectory(), 'out');
    const running = startCommand(['chaos', '--seconds', endless, '--faults', 'reset', '--seed', '3', '--out', out]);
    const history = join(out, 'history.jsonl');
    await until(() => countIn(history, '"st":"ok"') > 50, 'some history', running.stderr);
    const loads = descendants(running.child.pid ?? 0).filter((pid) =>
      readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('chaos-load'),
    );
    expect(loads).toHaveLength(3);
    const load = loads[2] ?? 0;
    if (when !== 'by itself') {
      // A stopped process cannot shut down cleanly before it is killed.
      process.kill(load, 'SIGSTOP');
      running.child.kill('SIGTERM');
      await untilPrints(running, summary);
    }
    process.kill(load, 'SIGKILL');
    const { code, stdout, stderr } = await running.result;
    expect(stderr).toMatch(summary);
    expect(when === 'by itself' ? stderr : stdout).toMatch(/load process c\d ended with SIGKILL/);
    // Other clients may have read the process's last, unrecorded write. The result is then inconclusive, not
    // a violation.
    const isUndecided = code === 1 && /its last operations are missing/.test(stdout);
    expect(code === expected || (expected === 130 && isUndecided), `${code} ${stdout}\n${stderr}`).toBe(true);
  });
});
