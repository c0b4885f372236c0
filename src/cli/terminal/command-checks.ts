// Makes every command do what was typed, or nothing. Before a command runs, it refuses an empty value, an option that
// was given two values, and an option that the command would ignore. Only what was typed counts: a variable may be meant
// for another command, and a flag overrides it.

import type { Command, Option } from 'commander';
import { UsageError } from './exit-codes.js';
import { ignoreRulesByCommand } from './option-rules.js';
import { correctedCommand, fullCommandName, recordTypedOptions, typedArguments, typedOptions } from './typed-line.js';

/** The options and arguments for which empty text is data. Any other is empty because a shell variable was unset. */
const namesThatMayBeEmpty = ['value', 'note', 'command'];
const boundNames = ['prefix', 'start', 'end'];
/** How many values of a repeated option get a corrected command. */
const alternativesMax = 3;

/** Call it once all options of the command are defined. */
export function addCommandChecks(command: Command): void {
  recordTypedOptions(command);
  command.hook('preAction', () => {
    refuseEmptyValues(command);
    refuseOptionsAsValues(command);
    refuseRepeatedOptions(command);
    refuseIgnoredOptions(command);
  });
}

function refuseEmptyValues(command: Command): void {
  const cause = 'is empty, perhaps because a shell variable is unset';
  for (const { option, text } of typedOptions(command)) {
    if (text !== '' || namesThatMayBeEmpty.includes(option.name())) continue;
    throw new UsageError(`--${option.name()} ${cause}: give it a value${adviceForEmptyOption(command, option)}`);
  }
  const empty = typedArguments(command).find(({ name, text }) => text === '' && !namesThatMayBeEmpty.includes(name));
  if (empty !== undefined) throw new UsageError(`the argument <${empty.name}> ${cause}: give it a value`);
}

/** An unset variable without quotes leaves no word at all, so the next option takes the place of the value. */
function refuseOptionsAsValues(command: Command): void {
  for (const { option, text = '' } of typedOptions(command)) {
    const [flag] = text.split('=', 1);
    const joined = `--${option.name()}=${text}`;
    if (!command.options.some(({ long }) => long === flag) || command.parent?.args.includes(joined) === true) continue;
    throw new UsageError(
      `--${option.name()} is followed by the option ${flag}, perhaps because a shell variable is unset: give it a value, or join the two with "=" if that is its value`,
    );
  }
}

/** It prints no complete command, because the one without the bound is the mistake that the refusal prevents. */
function adviceForEmptyOption({ options }: Command, option: Option): string {
  if (option.mandatory) return '';
  const needsAllFlag = boundNames.includes(option.name()) && options.some(({ long }) => long === '--all');
  return needsAllFlag ? '; if you mean every key, give --all instead' : ', or omit it';
}

function refuseRepeatedOptions(command: Command): void {
  for (const option of command.options) {
    const given = typedOptions(command).filter((typed) => typed.option === option);
    const distinct = given.filter(({ text }, at) => given.findIndex((other) => other.text === text) === at);
    if (distinct.length < 2 || isRepeatable(option, distinct[0]?.text ?? '')) continue;
    const alternatives = distinct
      .slice(0, alternativesMax)
      .map((kept) => correctedCommand(command, { omit: (typed) => typed.option === option && typed !== kept }));
    throw new UsageError(
      `--${option.name()} takes one value, but was given ${distinct.length}; give it once, as in: ${[...new Set(alternatives)].join('  or  ')}`,
    );
  }
}

/** The parser of a repeatable option adds to the earlier values, which it gets as its second argument. */
function isRepeatable(option: Option, text: string): boolean {
  const earlier = Symbol('earlier');
  const parsed = option.parseArg?.<unknown>(text, [earlier]);
  return option.variadic || (Array.isArray(parsed) && parsed.includes(earlier));
}

function refuseIgnoredOptions(command: Command): void {
  const rules = ignoreRulesByCommand[fullCommandName(command)] ?? [];
  const applying = rules.filter(({ isIgnored }) => isIgnored(command.opts(), command));
  const findRule = (option: Option): (typeof rules)[number] | undefined =>
    applying.find(({ names }) => names.includes(option.attributeName()));
  for (const { option } of typedOptions(command)) {
    const rule = findRule(option);
    if (rule === undefined) continue;
    const corrected = correctedCommand(command, { omit: (typed) => findRule(typed.option) !== undefined });
    throw new UsageError(`--${option.name()} has no effect ${rule.reason}; without it, the command is: ${corrected}`);
  }
}
