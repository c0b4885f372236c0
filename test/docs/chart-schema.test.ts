// Generates the schema of the Helm chart's `settings` value from the cluster file's own schema, so that a
// mistyped setting fails when the chart is rendered instead of when a pod starts.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Settings } from '../../src/base/settings.js';
import { clusterFileSchema } from '../../src/server/config/cluster-file.js';
import { nodeSettings } from '../../src/server/config/node-config.js';
import { root } from './markdown.js';

interface Schema {
  $schema?: string;
  properties: Record<string, Schema | object>;
}

function settingsSchema(): Schema {
  const options = { target: 'draft-7', io: 'input' } as const;
  const schema = z.toJSONSchema(clusterFileSchema.partial(), options) as Schema;
  delete schema.$schema;
  // The templates reject these fields, with a message that names the values to set instead.
  for (const field of ['name', 'members', 'tls']) schema.properties[field] = {};
  for (const [group, settings] of Object.entries<Settings>(nodeSettings)) {
    for (const [name, { min, max }] of Object.entries(settings)) {
      (schema.properties[group] as Schema).properties[name] = { type: 'integer', minimum: min, maximum: max };
    }
  }
  return schema;
}

test('the chart accepts the settings of the cluster file', async () => {
  const path = `${root}deploy/helm/kvorum/values.schema.json`;
  const schema = JSON.parse(readFileSync(path, 'utf8')) as Schema;
  schema.properties['settings'] = settingsSchema();
  await expect(`${JSON.stringify(schema, null, 2)}\n`).toMatchFileSnapshot(
    path,
    'run `npm run docs` to update the schema',
  );
});

test('the chart has the version of the package', () => {
  const { version } = JSON.parse(readFileSync(`${root}package.json`, 'utf8')) as { version: string };
  expect(readFileSync(`${root}deploy/helm/kvorum/Chart.yaml`, 'utf8')).toContain(`appVersion: ${version}\n`);
});
