// The entry points that users bundle, or compile to CommonJS. `npm run test:toolchains` runs the real tools.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../e2e/doc-examples.js';

test.each([
  ['import.meta, on which Jest and webpack fail', /import\.meta/],
  ["a default import of Node's modules, which ts-jest leaves undefined", /^import \w+(, .*)? from 'node:/m],
])('the client, the kit and kvorum/testing do not use %s', (_name, pattern) => {
  const entries = ['client', 'kit', 'testing'].map((name) => `src/${name}/index.ts`);
  const output = execFileSync(process.execPath, ['scripts/list-imports.js', ...entries], {
    cwd: root,
    encoding: 'utf8',
  });
  const files = output.trim().split('\n');
  expect(files).toContain('src/testing/explore/explore.ts');
  expect(files.filter((file) => pattern.test(readFileSync(join(root, file), 'utf8')))).toEqual([]);
});
