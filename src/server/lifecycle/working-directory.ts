// Keeps a node from founding an empty cluster because its working directory has changed, or `--data-dir` is missing. A
// relative data directory is also looked for beside the cluster file, and below the working directory of the node's last
// start. A small file beside the cluster file remembers both directories of that start.

import { mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { KvorumError } from '../../base/errors.js';
import { shellCommand } from '../../base/printed-command.js';
import { hasIdentity } from '../../storage/data-dir/identity.js';
import { NodeDisk } from '../../storage/disk/node-disk.js';
import { readStartRecord } from './start-record.js';

const stateDirectory = '.kvorum';

/** Absolute paths. */
interface LastStart {
  readonly workingDirectory: string;
  readonly dataDirectory: string;
}

/**
 * The data directory of a node that was given none: `.kvorum/<name>` beside the cluster file, unless the node already
 * has its data in that place below a working directory. Throws `CONFIG` if it could be either of two.
 */
export function chooseDataDirectory(name: string, clusterFile: string | undefined): string {
  const here = join(stateDirectory, name);
  if (clusterFile === undefined) return here;
  const beside = join(dirname(clusterFile), here);
  const used = findUsedDirectories(here, name, clusterFile);
  const fileOf = (directory: string): string | undefined => readStartRecord(new NodeDisk(directory))?.clusterFile;
  const own = used.filter((directory) => fileOf(directory) === resolve(clusterFile));
  // A directory without a recorded file belongs to a node that has always used its working directory.
  const isHereUnclaimed = used.includes(here) && fileOf(here) === undefined;
  const candidates = isHereUnclaimed ? [here, ...own] : own;
  const [first, second] = candidates;
  if (first !== undefined && second === undefined) return first;
  const last = readLastStart(name, clusterFile)?.dataDirectory;
  const others = used.length === 0 && last !== undefined && isUsed(last) ? [last] : used;
  if (first === undefined && (others.length === 0 || isUsed(beside))) return beside;
  const choices = first === undefined ? [...others, beside] : candidates;
  const flags = choices.map((directory) => shellCommand`--data-dir ${resolve(directory)}`);
  throw new KvorumError(
    'CONFIG',
    `cannot determine which data directory is that of node ${name}: give ${flags.join(' or ')}`,
  );
}

/** Throws `CONFIG` if the relative directory is new, but the node has data there from another working directory. */
export function checkWorkingDirectory(dataDirectory: string, name: string, clusterFile: string | undefined): void {
  if (clusterFile === undefined || isAbsolute(dataDirectory) || isUsed(dataDirectory)) return;
  const [other] = findUsedDirectories(dataDirectory, name, clusterFile);
  if (other === undefined) return;
  const [keep, renew] = [other, resolve(dataDirectory)].map((path) => shellCommand`--data-dir ${path}`);
  throw new KvorumError(
    'CONFIG',
    `node ${name} has data in ${other}, but in this working directory ${dataDirectory} is empty: give ${keep}, or ${renew} to start empty`,
  );
}

/** Remembers where the data is, unless that is the default place. */
export function recordWorkingDirectory(dataDirectory: string, name: string, clusterFile: string | undefined): void {
  if (clusterFile === undefined || resolve(dataDirectory) === resolve(dirname(clusterFile), stateDirectory, name))
    return;
  const path = lastStartFile(name, clusterFile);
  const start: LastStart = { workingDirectory: process.cwd(), dataDirectory: resolve(dataDirectory) };
  // The working directory that led to this data stays recorded.
  if (readLastStart(name, clusterFile)?.dataDirectory === start.dataDirectory && isAbsolute(dataDirectory)) return;
  try {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, JSON.stringify(start));
  } catch {
    // A node need not be able to write beside its cluster file. It then cannot create its default directory there either.
  }
}

/** Where a node has used `relativePath`, without duplicates. Below the present working directory it stays relative. */
function findUsedDirectories(relativePath: string, name: string, clusterFile: string): string[] {
  const bases = [readLastStart(name, clusterFile)?.workingDirectory ?? [], dirname(clusterFile)].flat();
  const used = [relativePath, ...bases.map((base) => resolve(base, relativePath))].filter(isUsed);
  const realPaths = used.map((directory) => realpathSync(directory));
  return used.filter((_, at) => realPaths.indexOf(realPaths[at] ?? '') === at);
}

function readLastStart(name: string, clusterFile: string): LastStart | undefined {
  try {
    return JSON.parse(readFileSync(lastStartFile(name, clusterFile), 'utf8')) as LastStart;
  } catch {
    return undefined;
  }
}

function lastStartFile(name: string, clusterFile: string): string {
  return join(dirname(clusterFile), stateDirectory, `${name}.last-start.json`);
}

function isUsed(directory: string): boolean {
  return hasIdentity(new NodeDisk(directory));
}
