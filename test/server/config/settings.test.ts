// Checks a node's settings and metrics against their naming rules.

import { describe, expect, test } from 'vitest';
import type { Setting } from '../../../src/base/settings.js';
import { nodeSettings } from '../../../src/server/config/node-config.js';
import { metrics } from '../../../src/server/observability/metrics.js';

const all: [name: string, setting: Setting][] = Object.entries(nodeSettings).flatMap(([group, settings]) =>
  Object.entries<Setting>(settings).map(([name, setting]): [string, Setting] => [`${group}.${name}`, setting]),
);

describe('settings', () => {
  test.each(all)('%s has a default within its bounds, and its unit in its name', (name, setting) => {
    expect(setting.default).toBeGreaterThanOrEqual(setting.min);
    expect(setting.default).toBeLessThanOrEqual(setting.max);
    const ofName = /Ms(Min|Max)?$/.test(name) ? 'ms' : /Bytes(Max)?$/.test(name) ? 'bytes' : 'count';
    expect(setting.unit).toBe(ofName);
  });
});

describe('metrics', () => {
  test.each(Object.entries(metrics))('%s is named according to its type', (name, { type, help }) => {
    expect(name).toMatch(/^kvorum_[a-z_]+$/);
    expect(name.endsWith('_total')).toBe(type === 'counter');
    expect(help).toMatch(/^[A-Z0-9].*\.$/);
  });
});
