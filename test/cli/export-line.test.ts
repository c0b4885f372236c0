// The line that `kvorum dev` prints to set a variable keeps its value as text.

import { expect, test } from 'vitest';
import { exportLine } from '../../src/cli/terminal/export-line.js';

test.each([
  ['linux', '127.0.0.1:7401,127.0.0.1:7402', 'export NAME=127.0.0.1:7401,127.0.0.1:7402'],
  ['linux', '/my $HOME/`id`/ca.crt', "export NAME='/my $HOME/`id`/ca.crt'"],
  ['darwin', "/ada's/ca.crt", String.raw`export NAME='/ada'\''s/ca.crt'`],
  ['darwin', '=ls', "export NAME='=ls'"],
  ['darwin', '/a:=ls', "export NAME='/a:=ls'"],
  ['win32', "C:\\ada's\\ca.crt", "$env:NAME = 'C:\\ada''s\\ca.crt'"],
] as const)('on %s, the value %s is exported unchanged', (platform, value, line) => {
  expect(exportLine('NAME', value, platform)).toBe(line);
});
