// Tests the layout of the help, its examples, and the hints for misplaced options.

import type { Command } from 'commander';
import { expect, test } from 'vitest';
import { createProgram, runnableCommands } from '../../src/cli/main.js';
import { checkOptionPositions, checkRangeOptions } from '../../src/cli/terminal/arguments.js';
import { examplesByCommand } from '../../src/cli/terminal/help.js';

const program = await createProgram();

function findCommand(name: string): Command {
  return program.commands.find((command) => command.name() === name) ?? expect.fail(`no command ${name}`);
}

test('the help starts with dev, and has every command in a group on one line', () => {
  const help = program.helpInformation();
  expect(help).toMatch(/help for command\n\nCommands:\n {2}dev /);
  expect(help).toMatch(/\n Other:\n {2}help .*\n$/);
  expect(help).not.toMatch(/^ {3}/m);
  expect(findCommand('lease').helpInformation()).not.toContain('Other:');
});

test("a command's own options come before the shared ones", () => {
  expect(findCommand('put').helpInformation()).toMatch(/\nOptions:[^]*--ttl[^]*\n Shared options:\n {2}--endpoints/);
  for (const command of runnableCommands(program)) {
    expect(command.helpInformation()).not.toMatch(/Shared options:[^]*\nOptions:/);
  }
});

test('all commands are in the section Commands, and all options in the section Options', () => {
  const sectionOf = (command, title) => command.helpInformation().split(`\n${title}:\n`)[1].split('\n\n')[0];
  for (const command of program.createHelp().visibleCommands(program))
    expect(sectionOf(program, 'Commands')).toContain(`  ${command.name()} `);
  for (const command of runnableCommands(program)) {
    for (const { flags } of command.options.filter(({ hidden }) => !hidden)) {
      expect(sectionOf(command, 'Options')).toContain(`  ${flags}`);
    }
  }
});

test.each(Object.values(examplesByCommand).flat())('the example "%s" is a valid command line', async (example) => {
  const argv = example.replace(/ <.*/, '').split(' ');
  const parser = await createProgram(argv, true);
  let isRun = false;
  parser.commands.find((command) => command.name() === argv[0])?.action(() => void (isRun = true));
  await parser.parseAsync(argv, { from: 'user' });
  expect(isRun).toBe(true);
});

test.each([
  ['range users/', 'kvorum range --prefix users/'],
  ['count --json users/', 'kvorum count --prefix users/'],
  ['range a b', 'kvorum range --start a --end b'],
  ['range $(x)', 'kvorum range --prefix <prefix>'],
  ['ttl cart 10m', 'kvorum ttl --set 10m cart'],
  ['put cart full 10m', 'kvorum put --ttl 10m cart <value>'],
])('"%s" suggests "%s"', async (line, suggestion) => {
  const argv = line.split(' ');
  const parser = await createProgram(argv, true);
  await expect(parser.parseAsync(argv, { from: 'user' })).rejects.toThrow(`Did you mean: ${suggestion}`);
});

test('the main help ends with three examples and the variable for endpoints', async () => {
  let help = '';
  (await createProgram()).configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
  expect(help).toMatch(/\nExamples:(\n {2}kvorum .*){3}\n[^]*KVORUM_ENDPOINTS/);
});

function check(line: string): void {
  checkRangeOptions(line.split(' '));
  checkOptionPositions(program, line.split(' '));
}

test.each([
  ['get --prefix app/', 'use kvorum range --prefix <prefix>'],
  ['get app/ --prefix', 'use kvorum range --prefix <prefix>'],
  ['get --prefix=app/ --count-only', 'use kvorum count --prefix <prefix>'],
  ['delete app/ --prefix', 'use kvorum delete --prefix <prefix>'],
  ['--endpoints a:1 get x', 'use kvorum get --endpoints ...'],
  ['--endpoints=a:1 --json member list', 'use kvorum member list --endpoints ...'],
  ['lease --json list', 'use kvorum lease list --json ...'],
])('"%s" gets a hint', (line, hint) => expect(() => check(line)).toThrow(hint));

test.each([
  'get -- --prefix',
  'range --start --prefix',
  'put a --prefix',
  '--help get',
  '-V',
  '--nonsense get',
  'help get',
])('"%s" is left to the parser', (line) => check(line));
