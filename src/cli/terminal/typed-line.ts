// Records a command line as it was typed, and prints corrected versions of it for errors.

import type { Command, Option } from 'commander';
import { findCredentials } from '../../base/credentials.js';
import { shellCommand } from '../../base/printed-command.js';

export interface TypedOption {
  readonly option: Option;
  /** `undefined` for an option without a value. */
  readonly text: string | undefined;
}

export interface TypedArgument {
  /** The name in the command's usage line. */
  readonly name: string;
  readonly text: string;
}

/** The options and arguments that may hold a secret. Errors end up in logs, so they show a placeholder instead. */
const privateNames = ['token', 'etcd-password', 'etcd-user', 'value', 'json', 'command', 'exec', 'app', 'check'];

/** These hold keys, or parts of keys. */
const keyOptionNames = ['prefix', 'start', 'end', 'read', 'write', 'read-write', 'guard', 'after', 'stream'];
const keyArgumentNames = ['key', 'prefix', 'prefixes', 'name', 'stream', 'follower'];

const typedOptionsByCommand = new WeakMap<Command, TypedOption[]>();

/** Call it once all options of the command are defined. */
export function recordTypedOptions(command: Command): void {
  const typed: TypedOption[] = [];
  typedOptionsByCommand.set(command, typed);
  for (const option of command.options)
    command.on(`option:${option.name()}`, (text: string | undefined) => typed.push({ option, text }));
}

/** The options of the command line in their order, without those from variables and defaults. */
export function typedOptions(command: Command): readonly TypedOption[] {
  return typedOptionsByCommand.get(command) ?? [];
}

export function typedArguments({ args, registeredArguments }: Command): TypedArgument[] {
  return args.map((text, at) => ({
    name: (registeredArguments[at] ?? registeredArguments.at(-1))?.name() ?? '',
    text,
  }));
}

/** The command's full name without `kvorum`, such as `lease grant`. */
export function fullCommandName(command: Command): string {
  const { parent } = command;
  return parent?.parent ? `${fullCommandName(parent)} ${command.name()}` : command.name();
}

export interface Correction {
  /** Selects the typed options to leave out. */
  readonly omit?: (typed: TypedOption) => boolean;
  readonly add?: readonly string[];
}

/** The typed command with a correction, ready to paste unless it has a placeholder for a secret. */
export function correctedCommand(command: Command, { omit = () => false, add = [] }: Correction): string {
  const options = typedOptions(command)
    .filter((typed) => !omit(typed))
    .flatMap(({ option, text }) => [
      `--${option.name()}`,
      ...(text === undefined ? [] : [show(option.name(), text, keyOptionNames.includes(option.name()))]),
    ]);
  const typed = typedArguments(command);
  const program = typed.some(({ name }) => name === 'command') ? ['--', '<command>'] : [];
  const operands = typed.filter(({ name }) => name !== 'command');
  const words = operands.map(({ name, text }) => show(name, text, keyArgumentNames.includes(name)));
  const flags = [...options, ...add.map((word) => shellCommand`${word}`)];
  const rest = operands.some(({ text }) => /^-./s.test(text))
    ? [...flags, '--', ...words, ...program.slice(1)]
    : [...words, ...flags, ...program];
  return ['kvorum', fullCommandName(command), ...rest].join(' ');
}

/** A placeholder has no quotes, so that a shell refuses it instead of passing it on as the value. */
function show(name: string, text: string, isKey: boolean): string {
  const isPrivate = privateNames.includes(name) || (!isKey && findCredentials(text).length > 0);
  return isPrivate ? `<${name}>` : shellCommand`${text}`;
}

/** The typed values that are not data of the store: addresses, files and the like. */
export function typedSettings(command: Command): string[] {
  return [
    ...typedOptions(command).flatMap(({ option, text }) =>
      keyOptionNames.includes(option.name()) ? [] : (text ?? []),
    ),
    ...typedArguments(command).flatMap(({ name, text }) => ([...keyArgumentNames, 'value'].includes(name) ? [] : text)),
  ];
}
