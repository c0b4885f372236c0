// The commands that run a user's program forward signals to all its processes, wait for them, and leave none
// running, with and without a terminal.

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { waitTimeoutMs, until } from '../../waiting.js';
import {
  commandPath,
  cleanUpAll,
  onCleanup,
  processRuns,
  startSingleNode,
  startCommand,
  startProgram,
  temporaryDirectory,
  untilGone,
  type RunningCommand,
  type TestCluster,
} from '../../e2e/processes.js';

let shared: TestCluster;
let revision: number;

beforeAll(async () => {
  shared = await startSingleNode();
  ({ revision } = await shared.client.put('watched', ''));
});
afterAll(cleanUpAll);

type Verb = 'lock' | 'elect' | 'watch';
let names = 0;

interface Run {
  readonly command: RunningCommand;
  readonly directory: string;
  readonly name: string;
}

/** The worker's cleanup after SIGTERM lasts until the test creates the file `finish`. */
const worker = `trap 'echo $$ > cleaning; until [ -e finish ]; do sleep 0.05; done; exit' TERM
echo $$ > worker; while :; do sleep 0.05; done`;

/** Blocks kvorum after it has started the command and before it learns the pid, as a busy machine can. */
const stallInSpawn = `const { prototype } = require('node:child_process').ChildProcess;
const { spawn } = prototype;
prototype.spawn = function (options) {
  const result = spawn.call(this, options);
  if (options.args.at(-1).endsWith('main.sh')) {
    require('node:fs').writeFileSync('stalled', process.pid + '\\n');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${2 * waitTimeoutMs});
  }
  return result;
};`;

function start(verb: Verb, script: string, onTerminal: boolean, preload?: string): Run {
  const [directory, name] = [temporaryDirectory(), `locks/${++names}`];
  writeFileSync(join(directory, 'worker.sh'), worker);
  writeFileSync(join(directory, 'main.sh'), script);
  const args =
    verb === 'watch'
      ? ['watch', 'watched', '--from', `${revision}`, '--exec', '. ./main.sh']
      : [verb, name, '--ttl', `${2 * waitTimeoutMs}ms`, '--', 'sh', 'main.sh'];
  const environment = { ...shared.environment };
  if (preload !== undefined) {
    writeFileSync(join(directory, 'preload.cjs'), preload);
    environment['NODE_OPTIONS'] = '--require ./preload.cjs';
  }
  const options = { environment, cwd: directory, ownGroup: true, keepsInput: true };
  if (!onTerminal) return { command: startCommand(args, options), directory, name };
  // The shell stays, so that the terminal does not hang up and end the processes by itself.
  const line = `${[process.execPath, commandPath, ...args].map((arg) => `'${arg}'`).join(' ')}; echo $? > code; read x`;
  return { command: startProgram('script', ['-qc', line, '/dev/null'], options), directory, name };
}

function numberIn({ directory }: Run, file: string): Promise<number> {
  const read = (): string => readFileSync(join(directory, file), 'utf8');
  return until(() => read().endsWith('\n') && Number(read()), `the file ${file}`);
}

async function pidIn(run: Run, file: string): Promise<number> {
  const pid = await numberIn(run, file);
  onCleanup(() => processRuns(pid) && process.kill(pid, 'SIGKILL'));
  return pid;
}

const hasScript = process.platform === 'linux' && existsSync('/usr/bin/script');

describe.each([false, ...(hasScript ? [true] : [])])('on a terminal: %s', (onTerminal) => {
  const exitCodeOf = async (run: Run): Promise<number | null> =>
    onTerminal ? numberIn(run, 'code') : (await run.command.result).code;

  test.each<Verb>(['lock', 'elect', 'watch'])('%s waits for a worker that cleans up', async (verb) => {
    const run = start(verb, 'echo $PPID > kvorum; sh worker.sh; echo never', onTerminal);
    const pid = await pidIn(run, 'worker');
    const kvorum = await pidIn(run, 'kvorum');
    process.kill(kvorum, 'SIGTERM');
    await numberIn(run, 'cleaning');
    const holders = await shared.client.count({ prefix: `${run.name}/` });
    // If this machine stalls for the whole grace period, the worker has been killed by now.
    if (verb !== 'watch') expect(holders === 1 || !processRuns(pid)).toBe(true);
    expect(processRuns(kvorum) || !processRuns(pid)).toBe(true);
    writeFileSync(join(run.directory, 'finish'), '');
    expect(await exitCodeOf(run)).toBe(143);
    expect(processRuns(pid)).toBe(false);
  });

  test('lock ends background processes before it releases, also those in another group', async () => {
    const run = start('lock', 'sleep 900 & echo $! > a; timeout 900 sleep 900 & echo $! > b', onTerminal);
    const pids = [await pidIn(run, 'a'), await pidIn(run, 'b')];
    await using lock = await shared.client.lock(run.name);
    expect([lock.name, pids.filter(processRuns)]).toEqual([run.name, []]);
    expect(await exitCodeOf(run)).toBe(0);
  });

  test.each<Verb>(['lock', 'watch'])('%s leaves nothing running after SIGKILL', async (verb) => {
    const script = `trap '' TERM HUP; echo $PPID > kvorum; (sleep 900 & echo $! > a); echo $$ > b; exec sleep 900`;
    const run = start(verb, script, onTerminal);
    const pids = [await pidIn(run, 'a'), await pidIn(run, 'b')];
    const kvorum = await pidIn(run, 'kvorum');
    process.kill(onTerminal ? kvorum : -kvorum, 'SIGKILL');
    await untilGone(pids);
    expect(await exitCodeOf(run)).toBe(onTerminal ? 137 : null);
  });

  test.runIf(process.platform === 'linux').each<Verb>(['lock', 'elect', 'watch'])(
    '%s leaves nothing running after SIGKILL while it starts the command',
    async (verb) => {
      const script = `(sleep 900 & echo $! > a); env -i sleep 900 & echo $! > b
echo $$ > c; exec sleep 900`;
      const run = start(verb, script, onTerminal, stallInSpawn);
      const pids = [await pidIn(run, 'a'), await pidIn(run, 'b'), await pidIn(run, 'c')];
      process.kill(await pidIn(run, 'stalled'), 'SIGKILL');
      await untilGone(pids);
      expect(await exitCodeOf(run)).toBe(onTerminal ? 137 : null);
    },
  );
});
