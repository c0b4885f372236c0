// The rolling upgrade with a round trip between the members.

import { afterEach, expect, test } from 'vitest';
import { formatLevels } from '../../src/kv/format-level.js';
import { cleanUpAll } from '../e2e/processes.js';
import { buildOf, previousRelease, releases } from './builds.js';
import { rollingUpgrade } from './rolling-upgrade.js';

afterEach(cleanUpAll);

test('a cluster of the previous release is upgraded under load with a round trip of 30 ms', async () => {
  const result = await rollingUpgrade(await buildOf(releases[previousRelease]), 30);
  expect(result.toLevel).toBe(formatLevels.max);
});
