// Declarative integer settings. Each is declared once with its default, bounds and description; value types,
// defaults, validation and configuration file fields are derived from that.

import { KvorumError } from './errors.js';

export const kibibyte = 1_024;
export const mebibyte = 1_048_576;
export const gibibyte = 1_073_741_824;

export interface Setting {
  readonly default: number;
  /** `min` and `max` are inclusive. */
  readonly min: number;
  readonly max: number;
  /** Also shown in the generated settings table. */
  readonly unit: 'ms' | 'bytes' | 'count';
  /** The description in the generated settings table. */
  readonly description: string;
  /** Marks a setting that may change in any release. Only docs/internals/experimental.md lists it. */
  readonly isExperimental?: true;
}

export type Settings = Readonly<Record<string, Setting>>;

/** A value for each setting. */
export type SettingValues<S extends Settings> = { readonly [Name in keyof S]: number };

export function defaultValues<S extends Settings>(settings: S): SettingValues<S> {
  const values = Object.entries(settings).map(([name, setting]) => [name, setting.default]);
  return Object.fromEntries(values) as SettingValues<S>;
}

/**
 * Throws `CONFIG` for the first value that is not an integer within its bounds. The message prefixes the
 * setting's name with `group`.
 */
export function checkSettings<S extends Settings>(group: string, values: SettingValues<S>, settings: S): void {
  for (const [name, { min, max }] of Object.entries(settings)) {
    const value = values[name as keyof S];
    if (Number.isSafeInteger(value) && value >= min && value <= max) continue;
    const range = `${min.toLocaleString('en')} to ${max.toLocaleString('en')}`;
    throw new KvorumError('CONFIG', `${group}${name} must be a whole number from ${range}, not ${value}`);
  }
}
