// Generates the reference sections of docs/guides/command-line.md from the CLI, and compares them with the page.
// Vitest's `--update` rewrites them. The rest of the page is written by hand.

import type { Argument, Command, Option } from 'commander';
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { loadCommandName } from '../../src/cli/chaos/processes.js';
import { commandsOf, createProgram, nameOf } from '../../src/cli/main.js';
import { exitCodes, exitCodeDescriptions, type ExitKind } from '../../src/cli/terminal/exit-codes.js';

const path = new URL('../../docs/guides/command-line.md', import.meta.url).pathname;
const commands = commandsOf(await createProgram()).filter((command) => nameOf(command) !== loadCommandName);
/** The options of every command that talks to a cluster: `status` has no others. */
const shared =
  commands.find((command) => nameOf(command) === 'status')?.options.filter((option) => !option.hidden) ?? [];
const isShared = (option: Option): boolean =>
  shared.some(({ flags, description }) => option.flags === flags && option.description === description);

const table = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');

/** Escapes text for Markdown. */
const message = (text: string): string => text.replace(/[\\|<>*_]/g, '\\$&');

function optionRow({
  flags,
  description,
  defaultValue,
  defaultValueDescription,
  argChoices,
}: Option): string[] {
  const choices = argChoices === undefined ? '' : `: ${argChoices.join(', ')}`;
  const preset: unknown = defaultValueDescription ?? defaultValue;
  const shown = preset === undefined || typeof preset === 'boolean' ? '' : `\`${String(preset)}\``;
  return [`\`${flags}\``, message(description + choices), shown];
}

function argumentRow(argument: Argument): string[] {
  const name = argument.required ? `<${argument.name()}>` : `[${argument.name()}]`;
  return [`\`${name}\``, message(argument.description), ''];
}

const optionHead = ['option', 'description', 'default'];

function commandLines(command: Command): string {
  const names = command.registeredArguments.map((argument) => argumentRow(argument)[0]?.replaceAll('`', ''));
  const options = command.options.filter((option) => !option.hidden);
  const own = options.filter((option) => !isShared(option));
  const rows = [...command.registeredArguments.map(argumentRow), ...own.map(optionRow)];
  const talks = own.length < options.length ? ' Also takes the shared options.' : '';
  const head = `### \`kvorum ${[nameOf(command), ...names].join(' ')}\``;
  const [first = '', ...rest] = message(command.description());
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
      uses.set(envVar, { option, of: [...of, `\`${nameOf(command)}\``] });
    }
  }
  return [...uses].map(([name, { option, of }]) => [`\`${name}\``, `\`${option}\` of ${of.join(', ')}`]);
}

const sections: Readonly<Record<string, string>> = {
  'Shared options': table(optionHead, shared.map(optionRow)),
  Commands: commands.map(commandLines).join('\n\n'),
  'Exit codes': table(
    ['code', 'meaning'],
    (Object.keys(exitCodes) as ExitKind[]).map((kind) => [
      String(exitCodes[kind]),
      exitCodeDescriptions[kind],
    ]),
  ),
  'Environment variables': table(['variable', 'instead of'], variableRows()),
};

test('the reference sections of docs/guides/command-line.md match the CLI', async () => {
  let page = readFileSync(path, 'utf8');
  for (const [heading, list] of Object.entries(sections)) {
    const pattern = new RegExp(`(\\n## ${heading}\\n(?:(?!\\n## )[^])*?<!-- list -->)[^]*?(<!-- end -->)`);
    expect(page, `a section "${heading}" with a list`).toMatch(pattern);
    page = page.replace(pattern, (_all, before: string, after: string) => `${before}\n\n${list}\n\n${after}`);
  }
  await expect(page).toMatchFileSnapshot(path);
});
