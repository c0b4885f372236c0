// The environment variables with which a node's process starts.

import { expect, test } from 'vitest';
import { nodeEnvironment } from '../../src/local/node-environment.js';

test("glibc's arenas are limited on Linux, unless the user has set a limit", () => {
  expect(nodeEnvironment({}, 'linux')).toEqual({ MALLOC_ARENA_MAX: '2' });
  expect(nodeEnvironment({ MALLOC_ARENA_MAX: '8' }, 'linux')).toEqual({});
  expect(nodeEnvironment({}, 'darwin')).toEqual({});
});
