// A lock holder is suspended for longer than its TTL, as by a debugger, a VM migration or swapping. Another
// process acquires the lock, and the first holder's writes after it resumes have no effect.

import { afterEach, expect, test } from 'vitest';
import { aWhile, waitTimeoutMs, until } from '../waiting.js';
import {
  cleanUpAll,
  startSingleNode,
  startProgram,
  untilPrints,
  type RunningCommand,
  type TestCluster,
} from '../e2e/processes.js';

const program = new URL('./holder.js', import.meta.url).pathname;
const suspendedClock = new URL('./suspended-clock.js', import.meta.url).href;
const ttlMs = 4_000;

afterEach(cleanUpAll);

function startHolder(
  { cluster }: TestCluster,
  key: string,
  value: 'first' | 'second',
  flags: readonly string[] = [],
): RunningCommand {
  // Only the first holder's lease is meant to expire.
  const leaseMs = value === 'first' ? ttlMs : 2 * waitTimeoutMs;
  const args = [...flags, program, `locks/${key}`, String(leaseMs), key, value, ...cluster.endpoints];
  return startProgram(process.execPath, args, { keepsInput: true });
}

async function tokenOf(holder: RunningCommand): Promise<number> {
  await untilPrints(holder, /held \d+\n/);
  return Number(/held (\d+)/.exec(holder.stdout())?.[1]);
}

/** A stall may cost the holder its short lease before its first write. Then another one is started. */
async function startFirst(running: TestCluster, key: string, flags: readonly string[]): Promise<RunningCommand> {
  for (;;) {
    const holder = startHolder(running, key, 'first', flags);
    const outcome = await until(async () => {
      const hasFailed = holder.stdout().includes('refused') || holder.child.exitCode !== null;
      return (await running.client.get(key)) === undefined ? hasFailed && 'failed' : 'written';
    }, 'a write of the first holder');
    if (outcome === 'written') return holder;
    // Any cause other than a slow cluster is a bug, and would make this loop endless.
    expect(holder.stdout() + holder.stderr()).toMatch(/refused|UNAVAILABLE|TIMEOUT/);
    holder.child.kill('SIGKILL');
  }
}

/** Returns the first holder after it was stopped and resumed. `flags` are its Node options. */
async function overtake(running: TestCluster, key: string, flags: readonly string[]): Promise<RunningCommand> {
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
  await untilPrints(first, /refused/);
  await untilPrints(first, /aborted: .*\n/);
  const changes = await client.history(key, { limit: 10_000 });
  const values = changes.map(({ entry }) => entry?.text());
  expect(values[0]).toBe('second');
  // The newest ones come first.
  expect(values.slice(0, values.lastIndexOf('second'))).not.toContain('first');
  return first;
}

test('a holder suspended for three times its TTL cannot write any more', async () => {
  const running = await startSingleNode();
  // Run both concurrently, because each is slow.
  const [stopped, withClock] = await Promise.all([
    overtake(running, 'stopped', []),
    overtake(running, 'with its clock', ['--import', suspendedClock]),
  ]);
  // The holder detected the loss by its own clock, before the cluster reported it.
  expect(stopped.stdout()).toMatch(/^held \d+\naborted: .* could not be renewed in time: .*\nrefused\n$/);
  // No timer is due when it resumes. It detects the loss by the wall clock when the next timer fires.
  await untilPrints(withClock, /time was left out/);
  expect(withClock.stdout()).toMatch('could not be renewed in time');
});
