// Runs the examples of the guides to tasks and sagas against a real cluster.

import { afterAll, beforeAll, expect, test } from 'vitest';
import { cleanUpAll, startSingleNode } from './processes.js';
import { runExamples } from './run-examples.js';

let endpoints: readonly string[];

beforeAll(async () => {
  ({ endpoints } = (await startSingleNode()).cluster);
});
afterAll(cleanUpAll);

test('the examples of the guide to tasks print what their comments say', async () => {
  expect(await runExamples('guides/tasks.md', endpoints)).toEqual([
    'sent in attempt 2',
    'delayed true',
    '2',
    '0',
    '2 2',
    'dead ada is not an address',
    '{"to":"ada"}',
    '50',
    'true false',
    '3',
    'daily succeeded 0',
    'true',
  ]);
});

test('the examples of the guide to sagas confirm and undo orders, and wait for an approval', async () => {
  expect(await runExamples('guides/sagas.md', endpoints)).toEqual([
    'parcel to NO',
    'task checkout/order-2, attempt 1: no carrier goes there',
    'dead',
    'captured,released 1',
    'approval',
    'book shipped,pen shipped',
  ]);
});
