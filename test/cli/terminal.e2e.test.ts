// Commands on a terminal, and signals from the keyboard or a container runtime.

import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { TinyServer } from '../client/tiny-server.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import {
  commandPath,
  cleanUpAll,
  onCleanup,
  startSingleNode,
  startCommand,
  startProgram,
  temporaryDirectory,
  untilPrints,
  type CommandOptions,
  type CommandResult,
  type RunningCommand,
} from '../e2e/processes.js';

/** A leader that never responds, so commands block. */
let mute: TinyServer;

beforeAll(async () => {
  mute = await new TinyServer().start();
  mute.isMute = true;
  onCleanup(() => mute.stop());
});

afterAll(cleanUpAll);

/** The exit status as a shell reports it: 128 plus the signal number. */
function codeOf({ code, signal }: CommandResult): number | null {
  return signal === null ? code : 128 + constants.signals[signal];
}

/** `script` of util-linux runs a program in a terminal of its own. */
const hasTerminals = process.platform === 'linux' && existsSync('/usr/bin/script');

function startOnTerminal(parts: readonly string[], columns: number, options: CommandOptions): RunningCommand {
  return startLineOnTerminal([process.execPath, commandPath, ...parts], columns, options);
}

function startLineOnTerminal(args: readonly string[], columns: number, options: CommandOptions): RunningCommand {
  const line = `stty cols ${columns}; exec ${args.map((word) => `'${word}'`).join(' ')}`;
  return startProgram('script', ['--quiet', '--return', '--command', line, '/dev/null'], options);
}

describe.runIf(hasTerminals)('on a terminal', () => {
  test('a value is printed as text without control sequences, and ends with a newline', async () => {
    const server = await new TinyServer().start();
    onCleanup(() => server.stop());
    const get = async (value: Uint8Array): Promise<string> => {
      server.values.set('k', value);
      const command = startOnTerminal(['get', 'k', '--endpoints', server.endpoint], 80, {});
      return (await command.result).stdout.replaceAll('\r\n', '\n').replaceAll('^D\b\b', '');
    };
    expect(await get(Buffer.from('{\n  "a": "b\\n"\n}'))).toBe('{\n  "a": "b\\n"\n}\n');
    expect(await get(Buffer.from('line\n'))).toBe('line\n');
    expect(await get(Buffer.from('\u001b[31mx\u0007'))).toBe('\\x1b[31mx\\x07\n');
    expect(await get(Buffer.from('00ff5c0a', 'hex'))).toBe('\\x00\\xff\\\\\\n\n');
  });

  test('dev reports the new leader after k and the restarted node after r, and its table fits', async () => {
    const [port = 0] = await freePorts(3);
    const flags = ['--data-dir', join(temporaryDirectory(), 'data'), '--port', String(port)];
    const dev = startOnTerminal(['dev', ...flags], 70, { keepsInput: true });
    const press = (key: string): unknown => dev.child.stdin?.write(key);
    await untilPrints(dev, /3 nodes tolerate one failure[^]*keys: k kill/);
    // A key press polls the nodes once, and on a busy machine one of them may respond too late.
    const outputAfterKey = (key: string, end: RegExp): Promise<string> => {
      const before = dev.stdout().length;
      press(key);
      return until(() => end.test(dev.stdout().slice(before)) && dev.stdout().slice(before), 'an answer');
    };
    const leader = await until(
      async () => /(n\d) ended by/.exec(await outputAfterKey('k', /ended by SIGKILL|no leader to kill/))?.[1],
      'a leader to be killed',
    );
    // On a stalled machine the first leader can lose its role before the key is pressed, and then win again.
    const first = /3 nodes, leader (n\d)/.exec(dev.stdout())?.[1];
    expect(first).toBeDefined();
    const successor = `((?!${first})n\\d is the leader after|${first} is still the leader)`;
    await untilPrints(dev, new RegExp(`${leader} ended by SIGKILL; press r to restart it[^]*${successor}`));
    expect(dev.stdout()).not.toMatch(new RegExp(`${leader} is (still )?the leader`));
    press('r');
    await untilPrints(dev, new RegExp(`${leader} is ready again after [\\d.]+ m?s; n\\d is the leader`));
    const table = await until(async () => {
      const shown = await outputAfterKey('s', /\d of 3 nodes reachable/);
      // A node's log message, such as a slow-disk warning, is not a row of the table.
      return shown.includes('serving: 3 of 3') && !/^n\d: /m.test(shown) && shown.split('\r\n');
    }, 'a status of all three');
    expect(table.filter((line) => /^n\d|^node/.test(line)).length).toBeGreaterThanOrEqual(8);
    for (const line of table) expect(line.length, line).toBeLessThanOrEqual(70);
    press('q');
    expect((await dev.result).code).toBe(0);
  });
});

describe.runIf(hasTerminals)('Ctrl-C on a terminal', () => {
  test('stops sim, which still reports its results', async () => {
    const parts = ['sim', '--seeds', '1000000', '--nodes', '3', '--faults', 'kill', '--workers', '1', '--json'];
    const sim = startOnTerminal(parts, 80, { keepsInput: true });
    await untilPrints(sim, /[1-9]\d* seeds,/);
    sim.child.stdin?.write('\u0003');
    const { code, stdout } = await sim.result;
    expect(code).toBe(130);
    const report = JSON.parse(/\{"firstSeed".*\}/.exec(stdout)?.[0] ?? '') as {
      seeds: number;
      interrupted: boolean;
    };
    expect(report.interrupted).toBe(true);
    expect(report.seeds).toBeGreaterThan(0);
    expect(report.seeds).toBeLessThan(1_000_000);
  });

  test('reaches the command under a lock exactly once, and that command can prompt on the terminal', async () => {
    const { cluster } = await startSingleNode();
    const code =
      'process.on("SIGINT", () => console.log("told"));' +
      'process.stdin.on("data", (line) => process.exit(Number(line))); console.log("ready")';
    const endpoints = ['--endpoints', cluster.endpoints.join(',')];
    const parts = ['lock', 'jobs', ...endpoints, '--', process.execPath, '--eval', code];
    const lock = startOnTerminal(parts, 80, { keepsInput: true });
    await untilPrints(lock, /ready/);
    lock.child.stdin?.write('\u0003');
    await untilPrints(lock, /told/);
    lock.child.stdin?.write('4\r');
    const result = await lock.result;
    expect(result.code).toBe(4);
    expect(result.stdout.match(/told/g)).toHaveLength(1);
  });

  // A cluster of this version has no format level to upgrade to, so the prompt is tested without a cluster.
  test.each([
    ['yes\r', 0, 'answer "yes"'],
    ['\u0004', 0, 'answer ""'],
    ['\u0003', 130, ''],
  ])('a confirmation prompt handles %j', async (typed, code, args) => {
    const module = new URL('../../dist/cli/terminal/prompt.js', import.meta.url).href;
    const program = join(temporaryDirectory(), 'ask.mjs');
    const lines = [
      `import { promptLine } from ${JSON.stringify(module)};`,
      `console.log('answer', JSON.stringify(await promptLine('Sure? ')));`,
    ];
    writeFileSync(program, lines.join('\n'));
    const question = startLineOnTerminal([process.execPath, program], 80, { keepsInput: true });
    await untilPrints(question, /Sure\? /);
    question.child.stdin?.write(typed);
    const result = await question.result;
    expect(codeOf(result), result.stdout).toBe(code);
    expect(result.stdout).toContain(args);
    if (args === '') expect(result.stdout).not.toContain('answer');
  });
});

describe('a signal immediately stops', () => {
  const commands: readonly (readonly string[])[] = [
    ['get', 'a'],
    ['put', 'a', 'b'],
    ['delete', 'a'],
    ['range'],
    ['count'],
    ['status'],
    ['upgrade'],
    ['bench', '--keys', '1'],
  ];

  test.each(commands)('%s', async (...parts) => {
    const signal = parts.length % 2 === 0 ? 'SIGINT' : 'SIGTERM';
    const seen = mute.connections;
    const command = startCommand([...parts, '--endpoints', mute.endpoint]);
    await until(() => mute.connections > seen, 'a connection', command.stderr);
    command.child.kill(signal);
    expect(codeOf(await command.result)).toBe(128 + constants.signals[signal]);
  });

  test('a command that waits for its stdin', async () => {
    const command = startCommand(['put', 'a', '-', '--endpoints', mute.endpoint], { keepsInput: true });
    command.child.kill('SIGINT');
    expect(codeOf(await command.result)).toBe(130);
  });

  // Runs the command as PID 1 of a new PID namespace, if the kernel allows this user to create one.
  const asFirst = [['--pid'], ['--user', '--map-root-user', '--pid']]
    .map((flags) => [...flags, '--fork', '--kill-child'])
    .find((flags) => spawnSync('unshare', [...flags, 'true']).status === 0);

  test.runIf(asFirst !== undefined).each(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)(
    'PID 1 of a container, which has no default signal handlers: %s',
    async (signal) => {
      const seen = mute.connections;
      const args = [process.execPath, commandPath, 'get', 'a', '--endpoints', mute.endpoint];
      const command = startProgram('unshare', [...(asFirst ?? []), ...args]);
      await until(() => mute.connections > seen, 'a connection', command.stderr);
      const { pid } = command.child;
      const [child] = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ');
      process.kill(Number(child), signal);
      expect(codeOf(await command.result)).toBe(128 + constants.signals[signal]);
    },
  );
});
