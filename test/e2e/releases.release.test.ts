// Rolling upgrades from the releases before the previous one, which are built from git.

import { afterEach, expect, test } from 'vitest';
import { formatLevels } from '../../src/kv/format-level.js';
import { buildOf, releases } from '../upgrade/builds.js';
import { rollingUpgrade } from '../upgrade/rolling-upgrade.js';
import { cleanUpAll } from './processes.js';

afterEach(cleanUpAll);

test('a cluster of 0.1.0 is upgraded under load, with its client library still connected', async () => {
  const result = await rollingUpgrade(await buildOf(releases['0.1.0']));
  expect(result).toMatchObject({ fromLevel: 6, toLevel: formatLevels.max });
  expect(result.refusedBefore).toEqual(expect.arrayContaining(['raiseRevision', 'large value']));
});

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
