// Git must not pick up the keys of `kvorum cert`, and must still see the user's own files.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { initCa } from '../../src/cli/certificates/ca.js';
import { issueCertificates } from '../../src/cli/certificates/issue.js';

const git = (cwd: string, ...args: string[]): string => execFileSync('git', args, { cwd, stdio: 'pipe' }).toString();
const untrackedIn = (project: string): string[] =>
  git(project, 'ls-files', '--others', '--exclude-per-directory=.gitignore').trim().split('\n');

function makeProject(): string {
  const project = mkdtempSync(join(tmpdir(), 'kvorum-git-'));
  onTestFinished(() => rmSync(project, { recursive: true, force: true }));
  git(project, 'init');
  writeFileSync(join(project, 'app.js'), '');
  return project;
}

test('a new directory is ignored as a whole, also where only a request is made', () => {
  const project = makeProject();
  initCa(join(project, 'certs'), 'shop', 1, Date.now());
  const cluster = { path: 'cluster.json', name: 'shop', hostByNodeId: new Map<string, string>() };
  const wanted = { kind: 'user', names: ['orders'], hosts: [], cluster, days: 1 } as const;
  issueCertificates(join(project, 'far'), wanted, Date.now());
  expect(untrackedIn(project)).toEqual(['app.js']);
});

test('in a directory with other files only keys are ignored', () => {
  const project = makeProject();
  initCa(project, 'shop', 1, Date.now());
  expect(untrackedIn(project)).toEqual(['.gitignore', 'app.js', 'ca.crt']);
});

test('an existing .gitignore is kept, with a warning', () => {
  const project = makeProject();
  writeFileSync(join(project, '.gitignore'), 'dist\n');
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  initCa(project, 'shop', 1, Date.now());
  expect(readFileSync(join(project, '.gitignore'), 'utf8')).toBe('dist\n');
  expect(String(write.mock.calls)).toMatch('may let Git add keys or data: add *.key');
});
