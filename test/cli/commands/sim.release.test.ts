// `kvorum sim` with a seed that needs much memory.

import { afterAll, describe, expect, test } from 'vitest';
import { cleanUpAll, runCommand, temporaryDirectory } from '../../e2e/processes.js';

afterAll(cleanUpAll);

describe('seeds', () => {
  test('have enough memory for six watchers of large values', async () => {
    const args = ['sim', '--seeds', '1', '--seed', '9402598', '--no-shrink'];
    const { code, stdout, stderr } = await runCommand(args, { cwd: temporaryDirectory() });
    expect([code, stdout], stderr).toEqual([0, expect.stringContaining('1 passed, 0 failed')]);
  });
});
