// Renders the timeouts, sizes and limits of the cluster file as a table.

import type { Setting } from '../../src/base/settings.js';
import { nodeSettings } from '../../src/server/config/node-config.js';
import { code, table } from './markdown.js';

type TuningSetting = Setting & { readonly path: string };

export const tuningSettings: readonly TuningSetting[] = Object.entries(nodeSettings).flatMap(([group, settings]) =>
  Object.entries<Setting>(settings).map(([name, setting]) => ({ ...setting, path: `${group}.${name}` })),
);

function formatNumber(value: number, unit: Setting['unit']): string {
  if (unit === 'ms') return `${value.toLocaleString('en')} ms`;
  if (unit === 'count') return value.toLocaleString('en');
  const units = ['bytes', 'KiB', 'MiB', 'GiB'];
  let power = 0;
  let rest = value;
  for (; rest > 0 && power < units.length - 1 && rest % 1_024 === 0; power++) rest /= 1_024;
  return `${rest.toLocaleString('en')} ${units[power] ?? ''}`;
}

function settingRow({ path, default: preset, min, max, unit, description }: TuningSetting): string[] {
  const lowest = formatNumber(min, unit);
  const bounds = max === Number.MAX_SAFE_INTEGER ? `at least ${lowest}` : `${lowest} to ${formatNumber(max, unit)}`;
  return [code(path), formatNumber(preset, unit), bounds, description];
}

export function settingsTable(settings: readonly TuningSetting[]): string {
  return table(['setting', 'default', 'bounds', 'description'], settings.map(settingRow));
}
