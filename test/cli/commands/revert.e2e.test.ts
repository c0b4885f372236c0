// `kvorum revert` and the refusals of `kvorum undo`, against a real node.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import { connect, type KvorumClient } from '../../../src/client/index.js';
import { log } from '../../../src/kit/index.js';
import { until } from '../../waiting.js';
import { cleanUpAll, runCommand, startSingleNode, type CommandResult, type TestCluster } from '../../e2e/processes.js';
import { repeatIfSkipped } from '../../e2e/skipped-checks.js';

let node: TestCluster;
let kv: KvorumClient;
const planDirectory = mkdtempSync(join(tmpdir(), 'kvorum-plans-'));

beforeAll(async () => {
  node = await startSingleNode();
  kv = await connect({ endpoints: (node.environment['KVORUM_ENDPOINTS'] ?? '').split(','), timeoutMs: 120_000 });
});
afterAll(async () => {
  await kv.close();
  await cleanUpAll();
  rmSync(planDirectory, { recursive: true });
});

function kvorum(line: string, directory = planDirectory): Promise<CommandResult> {
  return runCommand(line.split(' '), { environment: { ...node.environment, TMPDIR: directory } });
}

const textOf = async (key: string): Promise<string | undefined> => (await kv.get(key))?.text();
const suggestedCommand = (text: string): string => /kvorum (revert .*)/.exec(text)?.[1] ?? expect.unreachable(text);

test('revert shows its plan, applies it with the printed command, and prints how to take it back', async () => {
  await kv.put('r/later', 'old');
  const { revision: from } = await kv.put('r/1', 'old');
  await kv.delete({ prefix: 'r/' });
  const { revision: to } = await kv.put('r/2', 'bad');

  const plan = await kvorum(`revert --prefix r/ --from ${from}`);
  expect(plan.stdout).toContain(`cluster ${(await kv.status()).clusterId}`);
  expect(plan.stdout).toMatch(/2 +to restore +r\/1, r\/later\n +1 +to delete +r\/2\n.*not atomic/);
  expect(suggestedCommand(plan.stdout)).toBe(`revert --prefix r/ --from ${from} --to ${to} --yes`);
  expect([plan.code, (await kv.put('r/later', 'new')).revision]).toEqual([0, to + 1]);

  const applied = await kvorum(suggestedCommand(plan.stdout));
  expect(applied.code).toBe(18);
  expect(applied.stdout).toContain('kept, changed after the period: r/later\n1  restored\n1  deleted\n');
  expect([await textOf('r/1'), await textOf('r/2'), await textOf('r/later')]).toEqual(['old', undefined, 'new']);

  const back = await kvorum(`${suggestedCommand(applied.stdout)} --yes --json`);
  expect(JSON.parse(back.stdout)).toMatchObject({ applied: true, counts: { restore: 1, delete: 1 }, unverified: 0 });
  expect([back.code, await textOf('r/1'), await textOf('r/2')]).toEqual([0, undefined, 'bad']);
  expect(readdirSync(planDirectory).filter((name) => name.startsWith('kvorum-revert'))).toEqual([]);
});

test('the printed command keeps a key whose lease has ended since the plan, and works in a shell', async () => {
  const prefix = "-it's $HOME `a`\n\\/";
  const lease = await kv.lease({ ttlMs: 600_000 });
  const { revision } = await kv.put(`${prefix}1`, 'old', { lease });
  await kv.batch([
    { put: `${prefix}1`, value: 'bad' },
    { put: `${prefix}2`, value: 'bad' },
  ]);
  const options = { environment: node.environment };
  const runInShell = (text: string) => {
    const words = execFileSync('sh', ['-c', `printf '%s\\0' ${suggestedCommand(text)}`], { encoding: 'utf8' });
    return runCommand(words.split('\0').slice(0, -1), options);
  };
  const plan = await runCommand(['revert', '--prefix', prefix, '--from', String(revision)], options);
  await lease.revoke();

  const applied = await runInShell(plan.stdout);
  expect(applied).toMatchObject({ code: 18, stdout: expect.stringContaining('its old lease or TTL has ended') });
  expect([await textOf(`${prefix}1`), await textOf(`${prefix}2`)]).toEqual(['bad', undefined]);
  expect((await runInShell(applied.stdout)).stdout).toMatch(/1 +to restore/);
});

test('revert reports the keys that a mistaken TTL has removed, and restores them on request', async () => {
  const { revision: from } = await kv.put('gone/1', 'old');
  const { revision: to } = await kv.put('gone/1', 'old', { ttlMs: 600_000 });
  await kv.delete('gone/1');
  const line = `revert --prefix gone/ --from ${from} --to ${to}`;
  const kept = await kvorum(`${line} --yes --json`);
  expect([kept.code, kept.stderr]).toEqual([18, expect.stringContaining('add --restore-expired')]);
  expect(kept.stdout).toContain('{"key":"gone/1","outcome":"changedLater","expiredOrDeleted":true}');
  const restored = await kvorum(suggestedCommand((await kvorum(`${line} --restore-expired`)).stdout));
  expect([restored.code, await textOf('gone/1')]).toEqual([0, 'old']);
});

test('a plan includes the changes within the inexact second around its time', async () => {
  await kv.put('close/1', 'old');
  let [time, deleted] = [new Date(), 0];
  // The time stands for a revision after the delete, unless the delete is the write that the cluster stamps.
  await until(async () => {
    await kv.put('close/1', 'old');
    time = new Date();
    deleted = (await kv.delete('close/1')).revision;
    return (await kv.revisionAt(time)) >= deleted;
  }, 'a delete that shares its timestamp');
  const { stdout } = await kvorum(`revert --prefix close/ --from ${time.toISOString()} --json`);
  expect((JSON.parse(stdout) as { from: number }).from).toBeLessThan(deleted);
});

test('revert offers no command that would take back the writes of others', async () => {
  const steps = Array.from({ length: 2_000 }, (_, at) => ({ put: `busy/${at}`, value: 'bad' }));
  let result: Record<string, unknown> = {};
  await until(async () => {
    const { revision } = await kv.batch(steps);
    let isReverting = true;
    const writing = (async () => {
      while (isReverting) await kv.put('busy/new', '');
    })();
    const { stdout } = await kvorum(`revert --prefix busy/ --from ${revision - 1} --to ${revision} --yes --json`);
    isReverting = false;
    await writing;
    result = JSON.parse(stdout) as typeof result;
    return result['otherWrites'] !== 0;
  }, "a write between the revert's batches");
  expect([result['applied'], 'revertCommand' in result]).toEqual([true, false]);
});

test('a plan shows the times of its bounds in the local zone', async () => {
  const { revision } = await kv.put('zone/1', 'v');
  const nowMs = Date.now();
  const local = new Date(nowMs + 5.5 * 3_600_000).toISOString().slice(0, -1);
  const args = ['revert', '--prefix', 'zone/', '--from', String(revision), '--to', new Date(nowMs).toISOString()];
  const environment = { ...node.environment, TZ: 'Asia/Kolkata' };
  const { stdout } = await repeatIfSkipped(() => runCommand(args, { environment }));
  expect(stdout).toMatch(new RegExp(String.raw`from about 2\S+\+05:30 to ${local}\+05:30\n`));
});

test.for([
  'revert --prefix r/ --from',
  'log untrim r/ --from',
  'revert --prefix r/ --from 1 --to',
  'revision-at',
  'export - --from-backup missing.backup --time',
])('%s refuses a time in the future', async (line) => {
  const { code, stderr } = await kvorum(`${line} 2999-01-31T12:00:00Z`);
  expect([code, stderr]).toEqual([2, expect.stringContaining('in the future, probably because of a wrong time zone')]);
});

test('revert refuses a time before the first write, and offers no command for an empty plan', async () => {
  await kv.put('young/1', 'v');
  const { code, stderr } = await kvorum('revert --prefix young/ --from 20d');
  expect([code, stderr]).toEqual([2, expect.stringContaining("precedes the cluster's first write")]);
  const { stdout } = await kvorum('revert --prefix yuong/ --from 0');
  expect([stdout.includes('No key below these prefixes'), stdout.includes('--yes')]).toEqual([true, false]);
});

test('revert names the local zone and the time now if times without a zone select nothing', async () => {
  await kv.put('zoneless/1', 'v');
  const environment = { ...node.environment, TZ: 'Europe/Berlin' };
  const stderrOf = async (period: string): Promise<string> =>
    (await runCommand(`revert --prefix zoneless/ ${period}`.split(' '), { environment })).stderr;
  const hint = /--from has no time zone.* means 2020-01-04T19:07:19.000\+01:00, and it is now 2.* Europe\/Berlin/;
  expect(await stderrOf('--from 2020-01-04T19:07:19 --to 2020-01-04T19:07:32')).toMatch(hint);
  expect(await stderrOf('--from 2020-01-04T19:07:19')).toMatch(hint);
  expect(await stderrOf('--from 0 --to 2020-01-04T19:07:32')).toContain('--to has no time zone');
  expect(await stderrOf('--from 2020-01-04T19:07:19+01:00 --to 2020-01-04T19:07:32Z')).not.toContain('time zone');
});

test('revert offers a longer period if all keys changed later, as after it was taken back', async () => {
  const { revision: from } = await kv.put('again/1', 'old');
  const { revision: to } = await kv.delete('again/1');
  const line = `revert --prefix again/ --from ${from} --to ${to}`;
  const first = await kvorum(`${line} --yes`);
  expect(first.stderr).not.toContain('nothing can be reverted');
  await kvorum(`${suggestedCommand(first.stdout)} --yes`);
  const [plan, second] = [await kvorum(line), await kvorum(`${line} --yes`)];
  const [hint = ''] = /warning: nothing can be reverted.*/.exec(second.stderr) ?? [];
  expect([second.code, plan.stderr]).toEqual([18, expect.stringContaining(hint)]);
  await kvorum(suggestedCommand((await kvorum(suggestedCommand(hint))).stdout));
  expect(await textOf('again/1')).toBe('old');
});

test('the plan for a log warns first, and offers only a command that is accepted', async () => {
  const { revision } = await kv.put('before', '');
  await log(kv, 'offered/', { Noted: z.string() }).publish({ type: 'Noted', data: '' });
  const { code, stdout, stderr } = await kvorum(`revert --prefix offered/ --from ${revision}`);
  expect([code, stdout.includes('--yes')]).toEqual([0, false]);
  expect(stderr).toMatch(/warning: the period changed the log offered\/.*\n.*have stopped.* --include-kit --yes\n/);
  expect([(await kvorum(suggestedCommand(stderr))).code, await kv.count({ prefix: 'offered/' })]).toEqual([0, 0]);
});

test('revert warns of each prefix that has no keys, but not of one that the period emptied or filled', async () => {
  const { revision } = await kv.put('emptied/1', 'v');
  await kv.delete('emptied/1');
  await kv.put('filled/1', 'v');
  const { code, stderr } = await repeatIfSkipped(() =>
    kvorum(`revert --prefix emptied/ --prefix filled/ --prefix fileld/ --from ${revision}`),
  );
  expect([code, stderr.match(/\S+ has no keys/g)]).toEqual([0, ['fileld/ has no keys']]);
});

test('revert blames no prefix for an empty period, and offers no command that would write nothing', async () => {
  const { revision } = await kv.put('kept/1', 'old');
  const empty = await kvorum(`revert --prefix unused/ --from ${revision} --to ${revision}`);
  expect(empty.stderr.match(/warning: .*/g)).toEqual([expect.stringContaining('the period is empty')]);
  const bad = await kv.put('kept/1', 'bad');
  await kv.put('kept/1', 'later');
  const { stdout } = await kvorum(`revert --prefix kept/ --from ${revision} --to ${bad.revision}`);
  expect([stdout.includes('would write nothing'), stdout.includes('--yes')]).toEqual([true, false]);
});

test('revert returns an overwritten key to its lease, and lists a deleted one', async () => {
  const lease = await kv.lease({ ttlMs: 600_000 });
  const { revision } = await kv.batch(['leased/1', 'leased/2'].map((put) => ({ put, value: 'old', lease })));
  await kv.batch([{ put: 'leased/1', value: 'bad' }, { delete: 'leased/2' }]);
  const plan = await kvorum(`revert --prefix leased/ --from ${revision}`);
  expect(plan.stdout).toMatch(/1 +to restore +leased\/1\n/);
  const { code, stdout } = await kvorum(suggestedCommand(plan.stdout));
  expect([code, stdout]).toEqual([18, expect.stringMatching(/^left absent, had a lease.*: leased\/2\n/)]);
  expect([await textOf('leased/1'), (await kv.get('leased/1'))?.leaseId]).toEqual(['old', lease.id]);
});

test('revert refuses bad input and changes to a log before it writes', async () => {
  const { revision } = await kv.put('before', '');
  await log(kv, 'app/log/', { Noted: z.string() }).publish({ type: 'Noted', data: '' });
  const period = `--from ${revision} --to ${(await kv.put('after', '')).revision}`;
  for (const [options, message] of [
    ['--prefix= --from 1', 'must not be empty'],
    ['--prefix kvorum/mirror --from 1 --to 2', 'skips the keys below kvorum/'],
    ['--prefix app/ --from 5min', 'It must be a revision, a date'],
    ['--prefix app/ --from 2 --to 1', 'is after --to'],
    ['--prefix app/ --from 1 --to 99999', 'is in the future'],
    ['--prefix app/ --from 1', 'command with them: kvorum revert --prefix app/ --from 1\n'],
    ['--prefix app/ --from 1 --to 1s', '--yes needs revisions'],
    ['--prefix app/ --from 1s --to 2', '--yes needs revisions'],
    [`--prefix app/ ${period}`, 'the period changed the log app/log/'],
  ] as const) {
    expect(await kvorum(`revert ${options} --yes`)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(message),
    });
  }
  expect(await kv.count({ prefix: 'app/' })).toBe(2);
  const { code } = await kvorum(`revert --prefix app/ ${period} --include-kit --yes`, join(planDirectory, 'missing'));
  expect([code, await kv.count({ prefix: 'app/' })]).toEqual([0, 0]);
});

test.for(['revert', 'undo'])('%s brings back an indexed collection as the guide describes', async (command) => {
  const [prefix, indexPrefix] = [`${command}/users/`, `${command}/users-by/`];
  const plain = kv.collection(prefix, z.object({ email: z.string() }));
  const users = plain.indexed(indexPrefix, { email: { key: ({ email }) => [email], unique: true } });
  await users.put('1', { email: 'ada@example.com' });
  const { revision } = await users.put('1', { email: 'wrong@example.com' });
  const period = `revert --prefix ${prefix} --from ${revision - 1} --to ${revision}`;
  const refused = await kvorum(command === 'undo' ? `undo ${revision}` : `${period} --yes`);
  expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining('--invalidate-indexes') });
  expect(await users.getBy('email', 'wrong@example.com')).toMatchObject({ id: '1' });
  await kvorum(
    command === 'undo' ? `undo ${revision} --invalidate-indexes` : suggestedCommand((await kvorum(period)).stdout),
  );
  await expect(users.getBy('email', 'ada@example.com')).rejects.toThrow('reindex()');
  expect(await users.reindex()).toMatchObject({ duplicates: [], skipped: [] });
  expect(await users.getBy('email', 'ada@example.com')).toMatchObject({ id: '1' });
  expect(await kv.count({ prefix: `${indexPrefix}email/s` })).toBe(1);
  await expect(users.put('2', { email: 'ada@example.com' })).rejects.toMatchObject({ code: 'CONFLICT' });
});

test('undo points to revert if it refuses', async () => {
  for (const key of ['big/1', 'big/2', 'big/3']) await kv.put(key, 'x'.repeat(1_000_000));
  const { revision } = await kv.delete({ prefix: 'big/' });
  const refused = await kvorum(`undo ${revision}`);
  expect(refused.code).toBe(2);
  expect(refused.stderr).toContain(`kvorum revert --prefix <prefix> --from ${revision - 1} --to ${revision}`);
});

test('revert names the procedure for backups if the history is gone', async () => {
  await kv.compact((await kv.put('last', '')).revision);
  const { code, stderr } = await kvorum('revert --prefix r/ --from 1 --to 2 --yes');
  expect([code, stderr]).toEqual([1, expect.stringContaining('kvorum export --from-backup')]);
});
