// Follows "Try JWTs on one machine" of docs/guides/jwts.md in an empty directory.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { blocksOf, readPage, root, withEndpoints } from './doc-examples.js';
import { cleanUpAll, startCommand, startProgram, temporaryDirectory } from './processes.js';

afterAll(cleanUpAll);

test('the steps of docs/guides/jwts.md give a JWT the rights of its user', async () => {
  const cwd = temporaryDirectory();
  const endpoints = (await freePorts(1)).map((port) => `127.0.0.1:${port}`);
  const page = withEndpoints(readPage('guides/jwts.md'), endpoints);
  writeFileSync(join(cwd, 'issue.mjs'), blocksOf(page, 'js').join(''));
  writeFileSync(join(cwd, 'cluster.json'), blocksOf(page, 'json').join(''));
  const [firstTerminal = '', ...secondTerminal] = blocksOf(page, 'sh');
  const [issue = [], start = []] = firstTerminal.split('\n').map((line) => line.split(' ').slice(1));

  expect(await startProgram(process.execPath, issue, { cwd }).result).toMatchObject({ code: 0 });
  startCommand(start, { cwd });
  const script = ['kvorum() { "$NODE" "$CLI" "$@"; }', ...secondTerminal].join('\n');
  const environment = { NODE: process.execPath, CLI: join(root, 'bin/kvorum.js') };
  const { code, stdout, stderr } = await startProgram('sh', ['-ec', script], { cwd, environment }).result;

  const [value, denial] = [...script.matchAll(/ # (.*)/g)].map(([, comment]) => comment);
  expect(stderr).toContain(denial);
  expect(stdout).toContain(value);
  expect(code).toBe(7);
});
