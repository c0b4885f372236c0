// Generates the command reference from the CLI.

import type { Argument, Command, Option } from 'commander';
import { test } from 'vitest';
import { loadCommandName } from '../../src/chaos/runner/processes.js';
import { runnableCommands, createProgram, fullCommandName } from '../../src/cli/main.js';
import { exitCodes, exitCodeDescriptions, type ExitKind } from '../../src/cli/terminal/exit-codes.js';
import { code, escaped, expectSections, table } from './markdown.js';

const commands = runnableCommands(await createProgram()).filter(
  (command) => fullCommandName(command) !== loadCommandName,
);
/** The options of every command that talks to a cluster: `status` has no others. */
const shared =
  commands.find((command) => fullCommandName(command) === 'status')?.options.filter((option) => !option.hidden) ?? [];
const isShared = (option: Option): boolean =>
  shared.some(({ flags, description }) => option.flags === flags && option.description === description);

function optionRow({ flags, description, defaultValue, defaultValueDescription, argChoices }: Option): string[] {
  const choices = argChoices === undefined ? '' : `: ${argChoices.join(', ')}`;
  const preset: unknown = defaultValueDescription ?? defaultValue;
  const shown = preset === undefined || typeof preset === 'boolean' ? '' : `\`${String(preset)}\``;
  return [`\`${flags}\``, escaped(description + choices), shown];
}

function argumentRow(argument: Argument): string[] {
  const name = argument.required ? `<${argument.name()}>` : `[${argument.name()}]`;
  return [`\`${name}\``, escaped(argument.description), ''];
}

const optionHead = ['option', 'description', 'default'];

function commandSection(command: Command): string {
  const names = command.registeredArguments.map((argument) => argumentRow(argument)[0]?.replaceAll('`', ''));
  const options = command.options.filter((option) => !option.hidden);
  // A command with its own `--endpoints` takes only some of the shared options, so it lists them.
  const hasOwnEndpoints = options.some((option) => option.long === '--endpoints' && !isShared(option));
  const own = options.filter((option) => hasOwnEndpoints || !isShared(option));
  const rows = [...command.registeredArguments.map(argumentRow), ...own.map(optionRow)];
  const talks = own.length < options.length ? ' Also takes the shared options.' : '';
  const head = `### \`kvorum ${[fullCommandName(command), ...names].join(' ')}\``;
  const [first = '', ...rest] = escaped(command.description());
  const aliases = command
    .aliases()
    .map((alias) => ` Alias: \`${alias}\`.`)
    .join('');
  const about = `${first.toUpperCase()}${rest.join('')}.${aliases}${talks}`;
  return [head, about, ...(rows.length === 0 ? [] : [table(optionHead, rows)])].join('\n\n');
}

function variableRows(): string[][] {
  const uses = new Map<string, { readonly option: string; readonly of: string[] }>();
  for (const command of commands) {
    for (const { envVar, long } of command.options) {
      if (envVar === undefined) continue;
      const { option, of } = uses.get(envVar) ?? { option: long ?? '', of: [] };
      uses.set(envVar, { option, of: [...of, `\`${fullCommandName(command)}\``] });
    }
  }
  const isSharedVariable = (name: string): boolean => shared.some(({ envVar }) => envVar === name);
  return [...uses].map(([name, { option, of }]) => [
    code(name),
    isSharedVariable(name) ? `the shared option ${code(option)}` : `${code(option)} of ${of.join(', ')}`,
  ]);
}

const sections: Readonly<Record<string, string>> = {
  options: table(optionHead, shared.map(optionRow)),
  commands: commands.map(commandSection).join('\n\n'),
  'exit codes': table(
    ['code', 'meaning'],
    (Object.keys(exitCodes) as ExitKind[]).map((kind) => [String(exitCodes[kind]), exitCodeDescriptions[kind]]),
  ),
  variables: table(['variable', 'instead of'], variableRows()),
};

test('the command reference matches the CLI', async () => {
  await expectSections('command-line.md', sections);
});
