// A process that holds a lock and is suspended for longer than that lasts, as by a debugger, a virtual
// machine that is moved, or a machine that is short of memory: another one gets the lock, and what the first
// one writes when it wakes up, believing that nothing has happened, has no effect.

import { afterEach, expect, test } from 'vitest';
import { aWhile, until } from '../waiting.js';
import {
  endAll,
  startCluster,
  startProgram,
  untilSays,
  type RunningCommand,
  type TestCluster,
} from './processes.js';

const program = new URL('./holder.js', import.meta.url).pathname;
const suspendedClock = new URL('./suspended-clock.js', import.meta.url).href;
const ttlMs = 4_000;

afterEach(endAll);

function startHolder(
  { cluster }: TestCluster,
  key: string,
  value: string,
  flags: readonly string[] = [],
): RunningCommand {
  const words = [...flags, program, `locks/${key}`, String(ttlMs), key, value, ...cluster.endpoints];
  return startProgram(process.execPath, words, { keepsInput: true });
}

async function tokenOf(holder: RunningCommand): Promise<number> {
  await untilSays(holder, /held \d+\n/);
  return Number(/held (\d+)/.exec(holder.stdout())?.[1]);
}

/** Gives the first holder, which was stopped and has woken up. `flags`: of its Node. */
async function overtake(
  running: TestCluster,
  key: string,
  flags: readonly string[],
): Promise<RunningCommand> {
  const { client } = running;
  const writtenBy = (value: string): Promise<boolean> =>
    until(async () => (await client.get(key))?.text() === value, `a write of the ${value}`);

  const first = startHolder(running, key, 'first', flags);
  const firstToken = await tokenOf(first);
  await writtenBy('first');
  first.child.kill('SIGSTOP');
  const stoppedAtMs = performance.now();

  const second = startHolder(running, key, 'second');
  const secondToken = await tokenOf(second);
  expect(secondToken).toBeGreaterThan(firstToken);
  await writtenBy('second');
  await aWhile(Math.max(0, stoppedAtMs + 3 * ttlMs - performance.now()));

  first.child.kill('SIGCONT');
  await untilSays(first, /refused/);
  await untilSays(first, /aborted: .*\n/);
  const changes = await client.history(key, { limit: 10_000 });
  const values = changes.map(({ entry }) => entry?.text());
  expect(values[0]).toBe('second');
  // The newest ones come first.
  expect(values.slice(0, values.lastIndexOf('second'))).not.toContain('first');
  return first;
}

test('a holder that was suspended for three times its time writes nothing more', async () => {
  const running = await startCluster();
  // Side by side, as both take so long.
  const [stopped, withClock] = await Promise.all([
    overtake(running, 'stopped', []),
    overtake(running, 'with its clock', ['--import', suspendedClock]),
  ]);
  // It knew of its loss by its own clock, before the cluster told it.
  expect(stopped.stdout()).toMatch(/^held \d+\naborted: .* could not be kept in time: .*\nrefused\n$/);
  // None of its alarms is due when it wakes up: the wall clock tells it at the next one.
  expect(withClock.stderr()).toMatch('time was left out');
  expect(withClock.stdout()).toMatch('could not be kept in time');
});
