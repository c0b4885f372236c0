// `kvorum watch` against a real cluster: its output, the commands that it runs, how it exits, and how a later
// watch resumes.

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import {
  commandPath,
  cleanUpAll,
  pressCtrlC,
  runCommand,
  runUntilNodeResponds,
  startCluster,
  startCommand,
  startProgram,
  untilPrints,
  untilAllCaughtUp,
  type CommandResult,
  type RunningCommand,
  type TestCluster,
} from '../../e2e/processes.js';

let shared: TestCluster;

beforeAll(async () => {
  shared = await startCluster();
});
afterAll(cleanUpAll);

/** Starts the command the way a shell does. */
function startWatch(...parts: readonly string[]): RunningCommand {
  return startCommand(['watch', ...parts], { environment: shared.environment, ownGroup: true });
}

/** Stops a watch once its output matches `last`. */
async function endAfter(watch: RunningCommand, last: RegExp): Promise<CommandResult> {
  await untilPrints(watch, last);
  pressCtrlC(watch);
  return watch.result;
}

const documentsOf = (stdout: string): unknown[] =>
  stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);

describe('watch', () => {
  test('prints changes, and can resume from its last position after Ctrl-C', async () => {
    const { client } = shared;
    await client.put('lines/a', 'old');
    const first = startWatch('--prefix', 'lines/', '--previous');
    await untilPrints(first, /watching from revision \d+\n/);
    const { revision } = await client.put('lines/a', 'one\ntwo');
    await client.delete('lines/a');
    const elsewhere = await client.put('elsewhere', '');
    const { code, stdout, stderr } = await endAfter(first, /deleted/);
    expect(code).toBe(130);
    expect(stdout).toBe(`${revision}\tlines/a\tone\\ntwo\told\n${revision + 1}\tlines/a\t\\deleted\tone\\ntwo\n`);
    const [, from = ''] = /\nresume with --from (\d+)\n$/.exec(stderr) ?? [];
    expect(Number(from)).toBeGreaterThan(revision + 1);
    expect(Number(from)).toBeLessThanOrEqual(elsewhere.revision + 1);

    const next = await client.put('lines/b', 'new');
    const second = await endAfter(startWatch('--prefix', 'lines/', '--from', from), /new/);
    expect(second.stdout).toBe(`${next.revision}\tlines/b\tnew\n`);
  });

  test('--json: one document per change, with bytes distinct from text and transactions intact', async () => {
    const { client } = shared;
    const bytes = Buffer.from('json/\xff', 'latin1');
    const { revision } = await client.put(bytes, Buffer.from('fe', 'hex'));
    await client.batch([{ delete: bytes }, { put: 'json/a', value: '1' }]);
    const watch = startWatch('--prefix', 'json/', '--from', String(revision), '--json');
    const { stdout, stderr } = await endAfter(watch, /json\/a/);
    const numbers = { createRevision: revision, modRevision: revision, version: 1, leaseId: 0 };
    const none = { createRevision: 0, modRevision: 0, version: 0, leaseId: 0 };
    const a = { key: 'json/a', value: '1', version: 1, leaseId: 0 };
    const next = revision + 1;
    expect(documentsOf(stdout)).toEqual([
      { kind: 'put', revision, more: false, keyBase64: 'anNvbi//', valueBase64: '/g==', ...numbers },
      { kind: 'delete', revision: next, more: true, keyBase64: 'anNvbi//', value: null, ...none },
      { kind: 'put', revision: next, more: false, ...a, createRevision: next, modRevision: next },
    ]);
    expect(documentsOf(stderr)).toEqual([
      { from: next + 1 },
      { error: { code: 'INTERRUPTED', message: 'interrupted by Ctrl-C', exitCode: 130 } },
    ]);
  });

  test.each([
    ['SIGTERM', 143],
    ['SIGHUP', 129],
  ] as const)('--json: reports %s as an interruption', async (signal, exitCode) => {
    const { revision } = await shared.client.put(`signal/${signal}`, '1');
    const watch = startWatch(`signal/${signal}`, '--from', String(revision), '--json');
    await untilPrints(watch, /"put"/);
    watch.child.kill(signal);
    const error = { code: 'INTERRUPTED', message: `interrupted by ${signal}`, exitCode };
    expect(documentsOf((await watch.result).stderr).at(-1)).toEqual({ error });
  });

  test('reports compacted history and prints the current state', async () => {
    const { client } = shared;
    const { revision } = await client.put('gone/a', '1');
    await client.put('gone/a', '2');
    await client.delete('gone/a');
    const last = await client.put('gone/b', '3');
    await client.compact(last.revision);
    // A watch may connect to any node.
    await untilAllCaughtUp(shared.cluster, client);
    const linesOf = (reason: string): string =>
      ['\\resync\t' + reason, 'gone/b\t3', '\\synced'].map((line) => `${last.revision}\t${line}\n`).join('');
    const watch = startWatch('--prefix', 'gone/', '--from', String(revision));
    expect((await endAfter(watch, /synced/)).stdout).toBe(linesOf('compacted'));
    const current = await endAfter(startWatch('gone/b', '--current'), /synced/);
    expect(current.stdout).toBe(linesOf('current'));
  });

  test('exits quietly when the reader closes the pipe', async () => {
    const { revision } = await shared.client.put('pipe', '1');
    await shared.client.put('pipe', 'x'.repeat(100_000));
    const watch = `"${process.execPath}" "${commandPath}" watch pipe --from ${revision}`;
    const line = `${watch} 2>/dev/null | head -c 1`;
    const args = ['--norc', '-o', 'pipefail', '-c', line];
    const command = startProgram('bash', args, { environment: shared.environment });
    await untilPrints(command, /\d/);
    await shared.client.put('pipe', '2');
    expect((await command.result).code).toBe(0);
  });
});

describe('watch --exec', () => {
  test('runs the command for each change in order, and stops at the first failure', async () => {
    const { client } = shared;
    const { revision } = await client.put('run/a b', '$(echo no)');
    await client.delete('run/a b');
    await client.put('run/large', 'x'.repeat(200_000));
    await client.put('run/bytes', Buffer.from('00', 'hex'));
    await client.put('run/last', 'stop');
    await client.put('run/never', '');
    const command =
      'sleep 0.0$((5 - KVORUM_REVISION % 5)); ' +
      'echo "$KVORUM_KIND $KVORUM_KEY ${KVORUM_VALUE-none} $(wc -c)"; test "$KVORUM_VALUE" != stop';
    const watch = startWatch('--prefix', 'run/', '--from', String(revision), '--exec', command);
    const { code, stdout, stderr } = await watch.result;
    expect(stdout.replace(/ +\d+$/gm, (length) => (Number(length) > 200_000 ? ' much' : ' some'))).toBe(
      'put run/a b $(echo no) some\ndelete run/a b none some\nput run/large none much\n' +
        'put run/bytes none some\nput run/last stop some\n',
    );
    expect(code).toBe(1);
    expect(stderr).toMatch(
      `resume with --from ${revision + 4}\n` +
        `the command ended with exit code 1 for the put of run/last at revision ${revision + 4}\n`,
    );
  });

  test('the command may ignore stdin, reaches the same cluster, and stops on Ctrl-C', async () => {
    const { revision } = await shared.client.put('nested', 'x'.repeat(300_000));
    const kvorum = `"${process.execPath}" "${commandPath}"`;
    const get = `${kvorum} get "$KVORUM_KEY" | wc -c; echo done; exec sleep 1000`;
    const endpoints = ['--endpoints', shared.cluster.endpoints.join(',')];
    const watch = startCommand(['watch', 'nested', '--from', String(revision), '--exec', get, ...endpoints], {
      ownGroup: true,
    });
    const { code, stdout, stderr } = await endAfter(watch, /done/);
    expect(stdout.trim()).toMatch(/^300000\s+done$/);
    expect(code).toBe(130);
    expect(stderr).toContain(`resume with --from ${revision}\n`);
  });
});

describe('invalid input', () => {
  test.each([
    ['a key and a range', ['a', '--prefix', 'b'], 'give either a key or a range'],
    ['revision 0', ['--from', '0'], 'a whole number of at least 1'],
    ['two beginnings', ['--from', '3', '--current'], '--current cannot be used with --from'],
    ['no command', ['--exec', ' '], '--exec needs a command'],
    ['a prefix and an end', ['--prefix', 'a', '--end', 'b'], '--prefix cannot be used with'],
    ['two keys', ['a', 'b'], 'too many arguments'],
    ['a key that is too long', ['x'.repeat(5_000)], '4096'],
  ])('%s', async (_name, parts, args) => {
    const { code, stdout, stderr } = await runCommand(['watch', ...parts], {
      environment: shared.environment,
    });
    expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
    expect(stderr).toContain(args);
  });

  test('an unreachable cluster', async () => {
    const { code, stderr } = await runUntilNodeResponds(['watch', '--endpoints', '127.0.0.1:1', '--timeout', '200ms']);
    expect(code).toBe(5);
    expect(stderr).toContain('ECONNREFUSED');
  });
});

test('a watch reports when no node can confirm the latest revision, and continues', async () => {
  const { cluster, client } = shared;
  const watch = startWatch('--prefix', 'stalled/');
  await untilPrints(watch, /watching/);
  await Promise.all(['n1', 'n2'].map((node) => cluster.stop(node)));
  await untilPrints(watch, /waiting for an up-to-date node/);
  cluster.startAll();
  const { revision } = await client.put('stalled/a', '1');
  const { stdout } = await endAfter(watch, /has resumed[^]*stalled\/a|stalled\/a[^]*has resumed/);
  expect(stdout).toBe(`${revision}\tstalled/a\t1\n`);
});
