// A process that holds a lock and is suspended for longer than that lasts, as by a debugger, a virtual
// machine that is moved, or a machine that is short of memory: another one gets the lock, and what the first
// one writes when it wakes up, believing that nothing has happened, has no effect.

import { afterEach, expect, test } from 'vitest';
import { aWhile, patienceMs, until } from '../waiting.js';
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
  value: 'first' | 'second',
  flags: readonly string[] = [],
): RunningCommand {
  // Only the first holder's lease is meant to expire.
  const leaseMs = value === 'first' ? ttlMs : 2 * patienceMs;
  const words = [...flags, program, `locks/${key}`, String(leaseMs), key, value, ...cluster.endpoints];
  return startProgram(process.execPath, words, { keepsInput: true });
}

async function tokenOf(holder: RunningCommand): Promise<number> {
  await untilSays(holder, /held \d+\n/);
  return Number(/held (\d+)/.exec(holder.stdout())?.[1]);
}

/** A stall may cost the holder its short lease before its first write. Then another one is started. */
async function startFirst(
  running: TestCluster,
  key: string,
  flags: readonly string[],
): Promise<RunningCommand> {
  for (;;) {
    const holder = startHolder(running, key, 'first', flags);
    const outcome = await until(async () => {
      const hasFailed = holder.stdout().includes('refused') || holder.child.exitCode !== null;
      return (await running.client.get(key)) === undefined ? hasFailed && 'failed' : 'written';
    }, 'a write of the first holder');
    if (outcome === 'written') return holder;
    // Anything but a late cluster is a bug, and would repeat for ever.
    expect(holder.stdout() + holder.stderr()).toMatch(/refused|UNAVAILABLE|TIMEOUT/);
    holder.child.kill('SIGKILL');
  }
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

  const first = await startFirst(running, key, flags);
  const firstToken = await tokenOf(first);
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
  await untilSays(withClock, /time was left out/);
  expect(withClock.stdout()).toMatch('could not be kept in time');
});
