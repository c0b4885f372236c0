// Locks, elections and leases from the command line, against a real cluster: the child command's environment,
// and how it is stopped when the lock is lost.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitTimeoutMs, until } from '../../waiting.js';
import {
  commandPath,
  cleanUpAll,
  pressCtrlC,
  runCommand,
  startSingleNode,
  startCommand,
  startProgram,
  temporaryDirectory,
  untilGone,
  untilPrints,
  type CommandResult,
  type RunningCommand,
  type TestCluster,
} from '../../e2e/processes.js';

let shared: TestCluster;

beforeAll(async () => {
  shared = await startSingleNode();
});
afterAll(cleanUpAll);

/** No stall that a test survives can expire a lease of this length. */
const ttlMs = 2 * waitTimeoutMs;
const withLongTtl = ([verb = '', ...rest]: readonly string[]): string[] =>
  ['lock', 'elect'].includes(verb) && !rest.includes('--observe')
    ? [verb, '--ttl', `${ttlMs}ms`, ...rest]
    : [verb, ...rest];

const kvorum = (...parts: readonly string[]): Promise<CommandResult> =>
  runCommand(withLongTtl(parts), { environment: shared.environment });
/** Starts the command the way a shell does. */
const start = (...parts: readonly string[]): RunningCommand =>
  startCommand(withLongTtl(parts), { environment: shared.environment, ownGroup: true });
const inShell = (script: string): string[] => ['--', 'sh', '-c', script];
/** The kvorum command, for use in shell scripts. */
const program = `"${process.execPath}" "${commandPath}"`;

/** Revokes the lease of a lock, as if its holder had stopped renewing it. */
async function revokeLock(name: string): Promise<void> {
  const [holder] = await shared.client.range({ prefix: `${name}/` }).all();
  await shared.client.revokeLease(holder?.leaseId ?? 0);
}

interface ShiftableCommand extends RunningCommand {
  /** Moves the clock of the process forward. */
  skip(timeMs: number): void;
}

function startShiftable(...parts: readonly string[]): ShiftableCommand {
  const file = join(temporaryDirectory(), 'shift');
  let shiftMs = 0;
  const skip = (timeMs: number): void => writeFileSync(file, `${(shiftMs += timeMs)}`);
  skip(0);
  const clock = new URL('./shifted-clock.js', import.meta.url).href;
  const environment = { ...shared.environment, CLOCK_SHIFT_FILE: file };
  const args = ['--import', clock, commandPath, ...withLongTtl(parts)];
  return { ...startProgram(process.execPath, args, { environment, keepsInput: true }), skip };
}

/** Revokes the holder's lease and makes its renewal due, at which it notices the loss. */
async function revokeLockOf(holder: ShiftableCommand, name: string): Promise<void> {
  await revokeLock(name);
  holder.skip(ttlMs / 3);
}

/** Skips the grace period before SIGKILL, whenever it begins. */
async function skipUntilExit(holder: ShiftableCommand): Promise<CommandResult> {
  await until(() => {
    holder.skip(ttlMs / 100);
    return holder.child.exitCode !== null;
  }, 'the command to end');
  return holder.result;
}

const numbersIn = (text: string): number[] => (text.match(/\d+/g) ?? []).map(Number);

describe('lock', () => {
  test('runs commands one at a time, each with the environment for guarded writes', async () => {
    const write = `${program} put "job $1" "$KVORUM_LOCK_NAME $KVORUM_LOCK_KEY $KVORUM_LOCK_TOKEN"`;
    const command = `${program} put busy x --if-absent && ${write} && ${program} delete busy; exit 7`;
    const results = await Promise.all(['1', '2', '3'].map((i) => kvorum('lock', 'a b', ...inShell(command), 'sh', i)));
    const tokens = [];
    for (const [i, { code, stdout, stderr }] of results.entries()) {
      expect({ code, stderr }).toEqual({ code: 7, stderr: '' });
      expect(stdout).toMatch(/^revision \d+\nrevision \d+\ndeleted 1, revision \d+\n$/);
      const seen = (await shared.client.get(`job ${i + 1}`))?.text() ?? '';
      expect(seen).toMatch(/^a b a b\/[0-9a-f]+ \d+$/);
      tokens.push(Number(seen.split(' ').at(-1)));
    }
    expect(new Set(tokens).size).toBe(3);
    expect(await shared.client.count({ prefix: 'a b/' })).toBe(0);
  });

  test('stops the command and its descendants when the lock is lost, and reports it', async () => {
    const longTimeout = `trap '' TERM; sleep 900 & echo $! $$; while :; do wait; done`;
    for (const [script, json] of [
      ['sleep 900 & echo $! $$; wait', []],
      [longTimeout, ['--json']],
    ] as const) {
      const lock = startShiftable('lock', 'lost', ...json, ...inShell(script));
      await untilPrints(lock, /\d+ \d+\n/);
      await revokeLockOf(lock, 'lost');
      const { code, stderr } = await (script === longTimeout ? skipUntilExit(lock) : lock.result);
      const message = 'the lock lost was lost';
      const error = { error: { code: 'LOCK_LOST', message, exitCode: 8 } };
      expect(code).toBe(8);
      expect(stderr).toBe(`${json.length > 0 ? JSON.stringify(error) : message}\n`);
      await untilGone(numbersIn(lock.stdout()));
    }
  });

  test('rejects the writes of a command that has lost the lock', async () => {
    await shared.client.put('state', 'theirs');
    // The lease is renewed so rarely that the holder has not noticed the loss yet.
    const script = `echo ready; read -r line; ${program} put state ours; echo "ended $?"`;
    const lock = startCommand(['lock', 'late', '--ttl', '1000s', ...inShell(script)], {
      environment: shared.environment,
      keepsInput: true,
    });
    await untilPrints(lock, /ready/);
    await revokeLock('late');
    lock.child.stdin?.write('\n');
    await untilPrints(lock, /ended/);
    expect(lock.stdout()).toContain('ended 4');
    expect(lock.stderr()).toContain('GUARD_FAILED');
    expect((await shared.client.get('state'))?.text()).toBe('theirs');
    // The release finds that the lock was lost.
    expect((await lock.result).code).toBe(8);
  });

  test('forwards signals and exits with the status of its command', async () => {
    const script = `trap 'echo told; exit 5' TERM; echo ready; while :; do sleep 0.1; done`;
    const reported = start('lock', 'told', ...inShell(script));
    await untilPrints(reported, /ready/);
    reported.child.kill('SIGTERM');
    expect(await reported.result).toMatchObject({ code: 5, stdout: 'ready\ntold\n' });

    const holding = start('lock', 'told');
    await untilPrints(holding, /told/);
    const waiting = start('lock', 'told', '--', 'true');
    await until(async () => (await shared.client.count({ prefix: 'told/' })) === 2, 'two in line');
    for (const { child, result } of [waiting, holding]) {
      child.kill('SIGTERM');
      expect(await result).toMatchObject({ code: 143 });
    }

    const interrupted = start('lock', 'told', '--json', ...inShell('echo ready; exec sleep 900'));
    await untilPrints(interrupted, /ready/);
    pressCtrlC(interrupted);
    const { code, stderr } = await interrupted.result;
    expect(code).toBe(130);
    expect(JSON.parse(stderr)).toMatchObject({ error: { code: 'COMMAND', exitCode: 130 } });
  });

  test('without a command holds the lock until Ctrl-C; a contender that does not wait exits with 6', async () => {
    const lock = start('lock', 'held');
    await untilPrints(lock, /^held\/[0-9a-f]+@\d+\n/);
    const guard = lock.stdout().trim();
    expect((await kvorum('put', 'guarded', '1', '--guard', guard)).code).toBe(0);
    const busy = await kvorum('lock', 'held', '--wait', '0', ...inShell('echo never'));
    expect(busy).toMatchObject({ code: 6, stdout: '' });
    expect(busy.stderr).toContain(`holder has fencing token ${guard.split('@')[1]}`);
    const waiting = start('lock', 'held', '--json');
    await until(async () => (await shared.client.count({ prefix: 'held/' })) === 2, 'another one in line');
    pressCtrlC(lock);
    expect(await lock.result).toMatchObject({ code: 130, stderr: '' });
    await untilPrints(waiting, /\}\n/);
    const { name, key, token } = JSON.parse(waiting.stdout()) as Record<string, unknown>;
    expect([name, key]).toEqual(['held', expect.stringMatching(/^held\/[0-9a-f]+$/)]);
    expect(token).toBeGreaterThan(Number(guard.split('@')[1]));
    for (const parts of [
      ['put', 'guarded', '2'],
      ['delete', 'guarded'],
    ]) {
      // The current holder is reported only if the lookup is fast enough.
      const { code, stderr } = await until(async () => {
        const result = await kvorum(...parts, '--guard', guard);
        return (result.code !== 4 || /current holder|no longer held/.test(result.stderr)) && result;
      }, 'the holder to be named');
      expect({ code, stderr }).toEqual({
        code: 4,
        stderr: expect.stringContaining(`token ${String(token)}`),
      });
    }
    pressCtrlC(waiting);
    await waiting.result;
    expect((await shared.client.get('guarded'))?.text()).toBe('1');
  });

  test('leaves the wait queue on Ctrl-C; shared locks and semaphore permits are held concurrently', async () => {
    const holders = [start('lock', 'both', '--shared'), start('lock', 'both', '--shared')];
    for (const holder of holders) await untilPrints(holder, /@/);
    const waiting = start('lock', 'both');
    await until(async () => (await shared.client.count({ prefix: 'both/' })) === 3, 'one who waits');
    pressCtrlC(waiting);
    expect(await waiting.result).toMatchObject({ code: 130, stdout: '', stderr: '' });
    expect(await shared.client.count({ prefix: 'both/' })).toBe(2);
    for (const holder of holders) pressCtrlC(holder);
    const places = [start('lock', 'two', '--places', '2'), start('lock', 'two', '--places', '2')];
    for (const place of places) await untilPrints(place, /@/);
    expect((await kvorum('lock', 'two', '--places', '2', '--wait', '0')).code).toBe(6);
    for (const place of places) pressCtrlC(place);
    await Promise.all([...holders, ...places].map(({ result }) => result));
  });
});

describe('elect', () => {
  test('runs its command in each term until the command exits; observers see the leader', async () => {
    const observer = start('elect', 'boss', '--observe');
    await untilPrints(observer, /^0\t\\none\n/);
    const script = 'echo "term $KVORUM_LOCK_TOKEN"; read -r line; exit 3';
    const candidate = startShiftable('elect', 'boss', '--value', 'a:1', ...inShell(script));
    await untilPrints(candidate, /term \d+\n/);
    await revokeLockOf(candidate, 'boss');
    await untilPrints(candidate, /term \d+\nterm \d+\n/);
    candidate.child.stdin?.write('\n');
    const { code, stdout, stderr } = await candidate.result;
    expect({ code, stderr }).toEqual({ code: 3, stderr: 'lost the leadership of boss; campaigning again\n' });
    const [first, second] = numbersIn(stdout);
    await untilPrints(observer, new RegExp(`${first}\\ta:1\\n0\\t\\\\none\\n${second}\\ta:1\\n0\\t\\\\none\\n$`));
    pressCtrlC(observer);
    expect(await observer.result).toMatchObject({ code: 130, stderr: '' });
  });

  test('does not campaign again after SIGTERM, even if its command outlasts the term', async () => {
    const script = `trap 'echo told' TERM; echo begun; for turn in 1 2; do sleep 900 & wait; done`;
    const candidate = startShiftable('elect', 'ending', ...inShell(script));
    await untilPrints(candidate, /begun\n/);
    candidate.child.kill('SIGTERM');
    await untilPrints(candidate, /told\n/);
    await revokeLockOf(candidate, 'ending');
    const isDecided = (): boolean => {
      candidate.skip(ttlMs / 100);
      return candidate.child.exitCode !== null || /begun.*begun/s.test(candidate.stdout());
    };
    await until(isDecided, 'its end, or another term');
    expect(candidate.stdout()).not.toMatch(/begun.*begun/s);
    expect(await candidate.result).toMatchObject({ code: 143, stderr: '' });
  });

  test('without a command it leads until Ctrl-C; --json', async () => {
    const leader = start('elect', 'json', '--json', '--value', 'me');
    await untilPrints(leader, /\}\n/);
    const { token, key } = JSON.parse(leader.stdout()) as { token: number; key: string };
    const observer = start('elect', 'json', '--observe', '--json');
    await untilPrints(observer, /\}\n/);
    expect(JSON.parse(observer.stdout())).toMatchObject({ token, entry: { key, value: 'me' } });
    pressCtrlC(leader);
    expect((await leader.result).code).toBe(130);
    await untilPrints(observer, /\{"token":0,"entry":null\}\n/);
    pressCtrlC(observer);
    await observer.result;
  });
});

describe('lease', () => {
  test('is granted, renewed, listed and revoked by separate commands', async () => {
    const id = (await kvorum('lease', 'grant', '1000s')).stdout.trim();
    expect((await kvorum('put', 'leased', '1', '--lease', id)).code).toBe(0);
    expect((await kvorum('lease', 'keys', id)).stdout).toBe('leased\n');
    expect((await kvorum('lease', 'list')).stdout).toMatch(new RegExp(`^${id}\t1000s\t\\d+s\t1$`, 'm'));
    const kept = await kvorum('lease', 'keep', id, '--once', '--json');
    expect(JSON.parse(kept.stdout)).toEqual({ id: Number(id), ttlMs: 1_000_000 });
    const keeper = start('lease', 'keep', id);
    await untilPrints(keeper, /expires in 1000s\n/);
    pressCtrlC(keeper);
    expect(await keeper.result).toMatchObject({ code: 130, stderr: '' });
    expect((await kvorum('lease', 'revoke', id)).stdout).toBe('deleted 1\n');
    expect((await kvorum('get', 'leased')).code).toBe(3);
    for (const action of ['keep', 'revoke', 'keys']) {
      const { code, stderr } = await kvorum('lease', action, id);
      expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('LEASE_NOT_FOUND') });
    }
  });

  test('--ttl: the key expires', async () => {
    expect((await kvorum('put', 'short', '1', '--ttl', '1s')).code).toBe(0);
    await until(async () => (await shared.client.get('short')) === undefined, 'a key to go');
  });
});

test.each([
  ['--lease cannot be used with --ttl', 'put a 1 --lease 3 --ttl 5s'],
  ['It must have the form <lock key>@<fencing token>', 'put a 1 --guard jobs/1f'],
  ['1000 .. 2592000000', 'lease grant 1ms'],
  ['above 0 and up to 400d', 'put a 1 --ttl 0ms'],
  ["'--places <count>' cannot be used with option '--shared'", 'lock a --shared --places 2'],
  ['put -- before arguments that start with a hyphen', 'lock a sleep -x'],
  ['cannot run no-such-program', 'lock a -- no-such-program'],
  ['the name has 4090 bytes, its limit is', `lock ${'x'.repeat(4_090)}`],
  ['--observe cannot be used with', 'elect a --observe --value b'],
  ['It must be a whole number', 'lease keep x'],
  ["unknown command 'lend'", 'lease lend'],
])('invalid input: %s', async (args, line) => {
  const { code, stdout, stderr } = await kvorum(...line.split(' '));
  expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
  expect(stderr).toContain(args);
});
