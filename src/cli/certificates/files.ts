// How the files in a folder of certificates are read and written. After a crash or a power loss at any moment
// each is there whole, as it was or as it was to be. Errors name the file.

import { randomBytes, type KeyObject } from 'node:crypto';
import {
  closeSync,
  existsSync,
  fsyncSync,
  linkSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { decodeText, readKey, type NamedText } from '../../certificates/pem.js';
import { defaultFolder } from '../../certificates/folder.js';
import { UsageError } from '../terminal/exit-codes.js';
import { makeFolder } from '../terminal/folders.js';
import { ignoreInGit } from '../terminal/git-ignore.js';

/** As a command is called again that was called with `--folder`. */
export function commandFor(words: string, folder: string): string {
  if (folder === defaultFolder) return `kvorum cert ${words}`;
  const quoted = /^[\w./-]+$/.test(folder) ? folder : `'${folder.replaceAll("'", "'\\''")}'`;
  return `kvorum cert ${words} --folder ${quoted}`;
}

/** Creates the directory if it is missing, and keeps the keys that will be written to it out of Git. */
export function prepareKeyDirectory(directory: string): void {
  makeFolder('--folder', directory);
  // The second pattern is for what a crash leaves of `writeBeside`.
  ignoreInGit(directory, ['*.key', '*.key.*.tmp']);
}

/** More than all authorities that a system trusts take. */
const fileBytesMax = 1_048_576;

export function readText(path: string): NamedText {
  return attempt(`read ${path}`, () => {
    const { size } = statSync(path);
    if (size <= fileBytesMax) return { source: path, text: decodeText(readFileSync(path)) };
    throw new UsageError(
      `${path} has ${size} bytes; the limit for certificate and key files is ${fileBytesMax}`,
    );
  });
}

export function readKeyFile(path: string): KeyObject {
  const text = readText(path);
  if (!text.text.includes('ENCRYPTED')) return readKey(text);
  throw new UsageError(
    `${path} is encrypted, and kvorum cert does not support passphrases: decrypt it first with openssl pkey -in ${path} -out …`,
  );
}

/** Their names, in order. */
export function filesIn(folder: string): string[] {
  return attempt(`read ${folder}`, () => readdirSync(folder).sort());
}

const modes = { secret: 0o600, open: 0o644 } as const;

type Secrecy = keyof typeof modes;

/** Throws `UsageError` when there is one: it stays as it is, whoever else writes at the same time. */
export function createFile(path: string, text: string, secrecy: Secrecy): void {
  attempt(`create ${path}`, () => {
    const unfinished = writeBeside(path, text, secrecy);
    try {
      linkSync(unfinished, path);
    } catch (error) {
      // Some file systems have no links.
      if ((error as NodeJS.ErrnoException).code === 'EEXIST' || existsSync(path)) throw error;
      renameSync(unfinished, path);
    } finally {
      rmSync(unfinished, { force: true });
    }
    syncFolderOf(path);
  });
}

export function replaceFile(path: string, text: string, secrecy: Secrecy): void {
  attempt(`write ${path}`, () => {
    renameSync(writeBeside(path, text, secrecy), path);
    syncFolderOf(path);
  });
}

/** In the place of what is there. */
export function moveFile(from: string, to: string): void {
  attempt(`replace ${to}`, () => {
    renameSync(from, to);
    syncFolderOf(to);
  });
}

/** What a crash leaves of it has a name that no other file is looked for by. */
function writeBeside(path: string, text: string, secrecy: Secrecy): string {
  const unfinished = `${path}.${randomBytes(4).toString('hex')}.tmp`;
  const file = openSync(unfinished, 'wx', modes[secrecy]);
  try {
    writeFileSync(file, text);
    fsyncSync(file);
  } catch (error) {
    rmSync(unfinished, { force: true });
    throw error;
  } finally {
    closeSync(file);
  }
  return unfinished;
}

function syncFolderOf(path: string): void {
  // Windows cannot; its file systems order changes of names by themselves.
  if (process.platform === 'win32') return;
  const folder = openSync(dirname(path), 'r');
  try {
    fsyncSync(folder);
  } finally {
    closeSync(folder);
  }
}

function attempt<T>(doing: string, action: () => T): T {
  try {
    return action();
  } catch (cause) {
    if (cause instanceof UsageError) throw cause;
    throw new UsageError(`cannot ${doing}: ${(cause as Error).message}`, { cause });
  }
}
