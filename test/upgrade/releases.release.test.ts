// Rolling upgrades from the releases between 0.1.0 and the previous one. releases.e2e.test.ts covers those two.

import { afterEach, expect, test } from 'vitest';
import { formatLevels } from '../../src/kv/format-level.js';
import { buildOf, releases } from './builds.js';
import { rollingUpgrade } from './rolling-upgrade.js';
import { cleanUpAll } from '../e2e/processes.js';

afterEach(cleanUpAll);

test('a cluster of 0.2.0 is upgraded under load, with its client library still connected', async () => {
  const result = await rollingUpgrade(await buildOf(releases['0.2.0']));
  expect(result).toMatchObject({
    fromLevel: 9,
    toLevel: formatLevels.max,
    refusedBefore: ['increment step with a TTL'],
  });
});

test('a cluster of 0.3.0 is upgraded under load, with its client library still connected', async () => {
  const result = await rollingUpgrade(await buildOf(releases['0.3.0']));
  expect(result).toMatchObject({
    fromLevel: 10,
    toLevel: formatLevels.max,
    refusedBefore: ['increment step with a TTL'],
  });
});

test('a cluster of 0.5.0 is upgraded under load, with its client library still connected', async () => {
  const result = await rollingUpgrade(await buildOf(releases['0.5.0']));
  expect(result).toMatchObject({ fromLevel: 11, toLevel: formatLevels.max, refusedBefore: [] });
});

test('a cluster of 0.7.0 is upgraded under load, with its client library still connected', async () => {
  const result = await rollingUpgrade(await buildOf(releases['0.7.0']));
  expect(result).toMatchObject({ fromLevel: 13, toLevel: formatLevels.max, refusedBefore: [] });
});
