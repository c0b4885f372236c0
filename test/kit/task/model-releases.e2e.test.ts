// The model-based test of tasks with workers and senders of earlier releases, taken from git, beside the current ones.

import { expect, test } from 'vitest';
import { variants } from '../../iterations.js';
import { previousRelease, releases } from '../../upgrade/builds.js';
import { loadKitOf } from './model/previous-kit.js';
import { checkModel } from './model/run.js';

/** All of them run one task format, so the releases between the oldest and the newest only repeat the test. */
const versions = [
  ...variants('0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0'),
  previousRelease,
] as (keyof typeof releases)[];

test.each(versions)(
  'beside workers of %s, every task ends or shows a true cause, and every write commits once',
  async (version) => {
    const situations = await checkModel(5, 1, await loadKitOf(releases[version]));
    expect(situations.get('a worker of the previous release ran')).toBeGreaterThan(0);
  },
);
