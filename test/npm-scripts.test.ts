// The npm scripts must also run on Windows.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from './e2e/doc-examples.js';

const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
  scripts: Record<string, string>;
};

test('the npm scripts use only syntax that both sh and cmd.exe have', () => {
  // The release checks need Linux anyway.
  const commands = Object.values(scripts)
    .filter((script) => script !== scripts['test:release'])
    .flatMap((script) => script.replace(/".*?"/g, '').split(/ (?:&&|\|\|) /));
  // cmd.exe has no `exec`, so it runs exec.cmd, whose only command must be its arguments.
  const batchLines = readFileSync(join(root, 'exec.cmd'), 'utf8').trim().split(/\r?\n/);
  expect(batchLines.filter((line) => !line.startsWith('@rem '))).toEqual(['@%*']);
  const portable = /^(exec node|node|npm|vitest|eslint|prettier) [^'$`;|&<>]*$/;
  expect(commands.filter((command) => !portable.test(command))).toEqual([]);
});
