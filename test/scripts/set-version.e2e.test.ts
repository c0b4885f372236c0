// `npm version` changes the version wherever the repository states it.

import { execFileSync } from 'node:child_process';
import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { root } from '../docs/markdown.js';
import { cleanUpAll, temporaryDirectory } from '../e2e/processes.js';

afterAll(cleanUpAll);

test('npm version sets the chart, the tarball and the image, and commits them', () => {
  const cwd = temporaryDirectory();
  const run = (program: string, ...args: string[]) => execFileSync(program, args, { cwd, encoding: 'utf8' });
  for (const path of ['package.json', 'README.md', 'docs', 'deploy', 'scripts'])
    cpSync(root + path, join(cwd, path), { recursive: true });
  run('git', 'init', '--quiet');
  for (const setting of ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false', 'tag.gpgsign=false'])
    run('git', 'config', ...setting.split('='));
  run('git', 'add', '.');
  run('git', 'commit', '--quiet', '--message=start');
  const listNames = () =>
    run('git', 'grep', '-hoE', String.raw`kvorum[-:][0-9]+\.[0-9]+\.[0-9a-z.-]*`)
      .trim()
      .split('\n');
  const { length } = listNames();

  run('npm', 'version', '98.0.0-rc.1');
  run('npm', 'version', '98.7.6');

  expect(listNames()).toHaveLength(length);
  expect(new Set(listNames())).toEqual(new Set(['kvorum-98.7.6.tgz', 'kvorum:98.7.6']));
  const chart = readFileSync(join(cwd, 'deploy/helm/kvorum/Chart.yaml'), 'utf8');
  expect(chart).toContain('\nversion: 98.7.6\nappVersion: 98.7.6\n');
  expect(run('git', 'status', '--porcelain')).toBe('');
});
