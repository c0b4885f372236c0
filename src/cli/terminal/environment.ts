// Reads the CLI's environment variables. An empty variable counts as unset, and the value of a boolean
// variable is parsed.

import type { Command } from 'commander';
import { UsageError } from './exit-codes.js';

/**
 * `watch --exec` passes values to its command in these variables, so an empty value is meaningful and must be
 * kept.
 */
const variablesKeptWhenEmpty = new Set(['KVORUM_VALUE', 'KVORUM_PREVIOUS']);

const truthyValues = ['true', '1', 'yes', 'on'];
const falsyValues = ['false', '0', 'no', 'off'];

/**
 * Removes the carriage return that an env file with Windows line endings leaves after each value, then
 * removes empty variables, which templates write for settings that have no value.
 */
export function normalizeEnvironment(environment: NodeJS.ProcessEnv): void {
  for (const [name, value = ''] of Object.entries(environment)) {
    if (!name.startsWith('KVORUM_') || variablesKeptWhenEmpty.has(name)) continue;
    const trimmed = value.replace(/\r+$/, '');
    if (trimmed === '') delete environment[name];
    else environment[name] = trimmed;
  }
}

/**
 * Makes boolean flags honor the value of their environment variable. By itself, Commander turns a flag on
 * whenever the variable exists, even if its value is `false`.
 */
export function parseBooleanVariables(command: Command): void {
  for (const option of command.options) {
    const { envVar } = option;
    if (envVar === undefined || option.required || option.optional) continue;
    // Runs after Commander's own listener, and only if the flag is not on the command line.
    command.on(`optionEnv:${option.name()}`, () => {
      const isOn = parseBoolean(envVar, process.env[envVar] ?? '');
      command.setOptionValueWithSource(option.attributeName(), option.negate ? !isOn : isOn, 'env');
    });
  }
}

function parseBoolean(name: string, value: string): boolean {
  const word = value.trim().toLowerCase();
  if (truthyValues.includes(word)) return true;
  if (falsyValues.includes(word) || word === '') return false;
  throw new UsageError(
    `${name} must be one of ${[...truthyValues, ...falsyValues].join(', ')}, not ${JSON.stringify(value.slice(0, 100))}`,
  );
}
