// `kvorum dev` starts from copies of its data directories.

import { cpSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { cleanUpAll, runUntil, temporaryDirectory } from '../../e2e/processes.js';
import { firstPort, startDev, untilReady } from './dev-command.js';

afterEach(cleanUpAll);

describe('kvorum dev', () => {
  test('returns to an earlier state when copies of its directories are restored', async () => {
    const directory = join(temporaryDirectory(), 'data');
    const port = await firstPort();
    const session = async (parts: readonly string[]): Promise<string> => {
      const dev = startDev(directory, port);
      await untilReady(dev);
      const { stdout } = await runUntil([...parts, '--endpoints', dev.endpoints]);
      dev.command.child.kill('SIGTERM');
      expect((await dev.command.result).code).toBe(0);
      return stdout;
    };
    await session(['put', 'copied', 'before']);
    cpSync(directory, `${directory}.copy`, { recursive: true });
    await session(['put', 'copied', 'after']);
    rmSync(directory, { recursive: true });
    renameSync(`${directory}.copy`, directory);
    expect(await session(['get', 'copied'])).toBe('before');
    expect(await session(['put', 'copied', 'again'])).toBe('revision 2\n');
  });
});
