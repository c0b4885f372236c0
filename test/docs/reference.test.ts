// Generates the reference pages for settings, metrics, error codes and log events from their declarations.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { errorCodes } from '../../src/base/errors.js';
import { metrics } from '../../src/server/observability/metrics.js';
import { clusterFileFields, type ClusterFileField } from '../cluster-file-fields.js';
import { logEventRows } from './log-events.js';
import { code, expectSections, root, table } from './markdown.js';
import { settingComment } from './setting-comments.js';
import { settingsTable, tuningSettings } from './settings-table.js';

function fieldRow({ path, isRequired, types, choices }: ClusterFileField): string[] {
  const type = types.join(' or ') + (choices.length > 0 ? `: ${choices.map(code).join(', ')}` : '');
  return [code(path), type, settingComment(path) + (isRequired ? ' Required.' : '')];
}

test('the settings page lists every stable field of the cluster file', async () => {
  const otherFields = clusterFileFields().filter((field) => !tuningSettings.some(({ path }) => path === field.path));
  await expectSections('reference/settings.md', {
    fields: table(['setting', 'type', 'description'], otherFields.map(fieldRow)),
    settings: settingsTable(tuningSettings.filter(({ isExperimental }) => !isExperimental)),
  });
});

test('the metrics page matches the declared metrics', async () => {
  const rows = Object.entries(metrics).map(([name, metric]) => [
    code(name),
    metric.type,
    'labelName' in metric ? code(metric.labelName) : '',
    metric.help,
  ]);
  await expectSections('reference/metrics.md', {
    metrics: table(['metric', 'type', 'label', 'description'], rows),
  });
});

test('the errors page matches the declared error codes and their doc comments', async () => {
  const source = readFileSync(`${root}src/base/errors.ts`, 'utf8');
  const comments = new Map(
    [...source.matchAll(/^ {2}\/\*\*((?:(?!\*\/)[^])*)\*\/\n {2}([A-Z_]+):/gm)].map(([, text = '', name]) => [
      name,
      text.replace(/\s*\n\s*\*?/g, '').trim(),
    ]),
  );
  const rows = Object.entries(errorCodes)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, { retryable }]) => [
      code(name),
      retryable ? 'yes' : 'no',
      comments.get(name) ?? expect.unreachable(`${name} has no doc comment`),
    ]);
  await expectSections('reference/errors.md', { codes: table(['code', 'retryable', 'meaning'], rows) });
});

test('the log events page matches the declared events', async () => {
  await expectSections('reference/log-events.md', {
    events: table(['event', 'level', 'message', 'fields'], logEventRows()),
  });
});
