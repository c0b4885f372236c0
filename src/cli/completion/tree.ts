// Reduces the command tree to what a shell needs for completion.

import type { Command, Option } from 'commander';

/** What can be offered for a value. `text` is free text, for which nothing is offered. */
export type ValueCompletion = 'text' | 'file' | 'directory' | readonly string[];

export interface OptionSpec {
  /** Such as `-h` and `--help`. */
  readonly flags: readonly string[];
  readonly description: string;
  /** `undefined` if the option takes no value. */
  readonly values: ValueCompletion | undefined;
}

export interface CommandSpec {
  /** The full name, such as `kvorum lease grant`. An alias has an entry of its own. */
  readonly path: string;
  readonly subcommands: readonly { readonly name: string; readonly description: string }[];
  readonly options: readonly OptionSpec[];
  /** What is offered for its arguments. */
  readonly values: ValueCompletion;
}

/** Lists `command` and all visible commands below it. */
export function flattenCommands(command: Command, path: string = command.name()): CommandSpec[] {
  const help = command.createHelp();
  // This leaves out Commander's implicit `help` command, which has no parent.
  const children = help.visibleCommands(command).filter((child) => child.parent === command);
  const positional = command.registeredArguments.map((each) => each.argChoices ?? placeholderToCompletion(each.name()));
  const own: CommandSpec = {
    path,
    subcommands: children.map((child) => ({
      name: child.name(),
      description: firstClause(child.description()),
    })),
    options: help.visibleOptions(command).map(toOptionSpec),
    values: positional.find((values) => values !== 'text') ?? 'text',
  };
  const below = children.flatMap((child) =>
    [child.name(), ...child.aliases()].flatMap((name) => flattenCommands(child, `${path} ${name}`)),
  );
  return [own, ...below];
}

function toOptionSpec({ short, long, flags, description, argChoices }: Option): OptionSpec {
  const placeholder = /[<[]([^>\].]+)/.exec(flags)?.[1];
  return {
    flags: [short, long].filter((flag) => flag !== undefined),
    description: firstClause(description),
    values: placeholder === undefined ? undefined : (argChoices ?? placeholderToCompletion(placeholder)),
  };
}

/** Derives the kind of a value from its placeholder in the help, such as `<file>`. */
function placeholderToCompletion(placeholder: string): ValueCompletion {
  if (['file', 'files', 'path', 'plan', 'requests'].includes(placeholder)) return 'file';
  return ['directory', 'dir'].includes(placeholder) ? 'directory' : 'text';
}

/** The first clause of a description, which fits beside a candidate in a menu. */
function firstClause(description: string): string {
  return description.replace(/\s+/g, ' ').replace(/(; | \(default|: a number with).*$/, '');
}
