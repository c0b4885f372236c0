// Copies the version of package.json to the chart, and into the names of the tarball and the image in the manual.
// `npm version` runs it. It stages the changed files, so that they become part of npm's commit.

import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';

const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
const anyVersion = String.raw`\d+\.\d+\.\d+(?:-[\w.-]+?)?`;
const patterns = [
  new RegExp(String.raw`(?<=\bkvorum-)${anyVersion}(?=\.tgz)`, 'g'),
  new RegExp(String.raw`(?<=\bkvorum:)${anyVersion}(?=\s)`, 'g'),
];
const chartPath = 'deploy/helm/kvorum/Chart.yaml';
const chartPattern = /(?<=^(?:version|appVersion): ).*$/gm;

const git = (...args) => execFileSync('git', args, { encoding: 'utf8' });

for (const path of git('ls-files', '-z', 'README.md', 'docs/*.md', 'deploy').split('\0').filter(Boolean)) {
  const before = readFileSync(path, 'utf8');
  let after = before;
  for (const pattern of path === chartPath ? [chartPattern] : patterns) after = after.replace(pattern, version);
  if (after === before) continue;
  writeFileSync(path, after);
  git('add', '--', path);
  console.log(`set the version in ${path}`);
}
