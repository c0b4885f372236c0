// Loads the output of `kvorum completion` into real shells, as docs/guides/command-line.md describes, and
// completes command lines. Bash and zsh run on a pseudo-terminal and receive a Tab.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runnableCommands, createProgram, fullCommandName } from '../../src/cli/main.js';
import { cleanUpAll, runCommand, startProgram, temporaryDirectory } from '../e2e/processes.js';
import { describeWithProgram } from './programs.js';

/** What is typed after `kvorum`, and the arguments after a Tab. */
const cases = [
  ['completi', 'completion'],
  ['completion z', 'completion zsh'],
  ['lease gr', 'lease grant'],
  ['access user lis', 'access user list'],
  ['member address --endp', 'member address --endpoints'],
  ['put key value --if-ab', 'put key value --if-absent'],
  ['start --log-level wa', 'start --log-level warn'],
  ['start --log-level=wa', 'start --log-level=warn'],
  ['start --cluster my', 'start --cluster my file.json'],
  ['start --data-dir da', 'start --data-dir data'],
  ['import my', 'import my file.json'],
  ['lock job -- cat my', 'lock job -- cat my file.json'],
  // Nothing is offered for keys and free text, and hidden commands and options stay hidden.
  ['get my', 'get my'],
  ['get lease gr', 'get lease gr'],
  ['start --node my', 'start --node my'],
  ['chaos-l', 'chaos-l'],
  ['start --chaos', 'start --chaos'],
] as const;

const commands = runnableCommands(await createProgram()).filter((command) => fullCommandName(command) !== 'chaos-load');
/** Every command, with an option that lacks its last letter. This evaluates each command's part of a script. */
const everyCommand = commands.map((command) => [
  `${fullCommandName(command)} --hel`,
  `${fullCommandName(command)} --help`,
]);
const allCases = [...cases, ...everyCommand];

let directory: string;

beforeAll(() => {
  directory = temporaryDirectory();
  mkdirSync(join(directory, 'data'));
  for (const name of ['my file.json', 'dated.txt']) writeFileSync(join(directory, name), '');
});
afterAll(cleanUpAll);

async function saveScript(shell: string, name: string): Promise<void> {
  const { code, stdout, stderr } = await runCommand(['completion', shell]);
  expect(code, stderr).toBe(0);
  writeFileSync(join(directory, name), stdout, 'latin1');
}

async function runShell(shell: string, args: readonly string[]): Promise<string> {
  const environment = {
    HOME: directory,
    XDG_CONFIG_HOME: directory,
    XDG_DATA_HOME: directory,
    TERM: 'xterm',
  };
  const { code, stdout, stderr } = await startProgram(shell, args, { cwd: directory, environment }).result;
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return stdout;
}

/** Types each line, a Tab and Enter into the shell `$1`, in which `kvorum` records its arguments. */
const terminal = String.raw`
zmodload zsh/zpty
zpty shell "$1"
prompt() { zpty -r shell output '*<ready>*' || exit 1; print -r -- $output >> screen; }
: > arguments > screen
zpty -w shell "$2; kvorum() { echo \"\$*\" >> arguments; }; PS1='<rea''dy>'"
prompt
for line in $@[3,-1]; do
  zpty -w shell "kvorum $line"$'\t'"; echo '<do''ne>'"
  zpty -r shell output '*<done>*' || exit 1
  print -r -- $output >> screen
  prompt
done
zpty -d shell
if grep -aE 'not found|invalid|error' screen >&2; then exit 1; fi
cat arguments`;

async function expectCompletions(
  zsh: string,
  shell: string,
  setup: string,
  expected: readonly (readonly string[])[],
): Promise<void> {
  const lines = expected.map(([typed = '']) => typed);
  const output = await runShell(zsh, ['-fc', terminal, 'terminal', shell, setup, ...lines]);
  expect(output.replace(/\/$/gm, '').trimEnd().split('\n')).toEqual(expected.map(([, result]) => result));
}

describeWithProgram('zsh', 'completion on a terminal', (zsh) => {
  test('zsh, from fpath and sourced', async () => {
    await saveScript('zsh', '_kvorum');
    const compinit = 'autoload -U compinit; compinit -u -D';
    await expectCompletions(zsh, `${zsh} -fi`, `fpath=($PWD $fpath); ${compinit}`, allCases);
    const withoutFpath = `${compinit}; source ./_kvorum`;
    await expectCompletions(zsh, `${zsh} -fi`, withoutFpath, cases.slice(0, 3));
  });

  describeWithProgram('bash', 'bash', (bash) => {
    test('completes commands, options and values', async () => {
      await saveScript('bash', 'kvorum.bash');
      await expectCompletions(zsh, `${bash} --norc -i`, 'source ./kvorum.bash', allCases);
    });
  });
});

describeWithProgram('fish', 'fish', (fish) => {
  test('completes commands, options and values', async () => {
    await saveScript('fish', 'kvorum.fish');
    const script = `source kvorum.fish
      for line in $argv; echo (complete -C "kvorum $line" | string split -f1 \\t | string join '|'); end`;
    const lines = allCases.map(([typed = '']) => typed);
    const candidates = (await runShell(fish, ['--no-config', '-c', script, ...lines])).split('\n');
    const completed = lines.map((line, index) => {
      const candidate = candidates[index]?.replace(/\/$/, '') ?? '';
      return candidate === '' ? line : line.replace(/\S+$/, candidate);
    });
    expect(completed).toEqual(allCases.map(([, result]) => result));
  });
});

test('an unknown shell is a usage error that lists the known ones', async () => {
  expect(await runCommand(['completion', 'tcsh'])).toMatchObject({
    code: 2,
    stdout: '',
    stderr: expect.stringContaining('bash, zsh, fish'),
  });
});
