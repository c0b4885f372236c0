// Reads and writes the files of a certificate directory. Writes are atomic and durable: after a crash or
// power loss, each file has either its old or its new content. Errors include the file name.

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
import { shellCommand } from '../../base/printed-command.js';
import { decodePemText, readKey, type TextWithSource } from '../../certificates/pem.js';
import { defaultCertDirectory } from '../../certificates/file-names.js';
import { UsageError } from '../terminal/exit-codes.js';
import { makeDirectory } from '../terminal/directories.js';
import { ignoreInGit } from '../terminal/git-ignore.js';

/** The command line to suggest to the user, with `--folder` unless it is the default. */
export function suggestedCommand(subcommand: string, directory: string, ...names: string[]): string {
  const folder = directory === defaultCertDirectory ? [] : ['--folder', directory];
  return shellCommand`kvorum cert ${subcommand} ${names} ${folder}`;
}

/** Creates the directory if it is missing, and keeps the keys that will be written to it out of Git. */
export function prepareKeyDirectory(directory: string): void {
  makeDirectory('--folder', directory);
  // The second pattern matches temporary files that `writeTemporaryFile` leaves in a crash.
  ignoreInGit(directory, ['*.key', '*.key.*.tmp']);
}

/** The size limit for a certificate or key file. It is larger than a system's entire CA bundle. */
const fileBytesMax = 1_048_576;

export function readText(path: string, decode = decodePemText): TextWithSource {
  return withFileError(`read ${path}`, () => {
    const { size } = statSync(path);
    if (size <= fileBytesMax) return { source: path, text: decode(readFileSync(path)) };
    throw new UsageError(`${path} has ${size} bytes; the limit for certificate and key files is ${fileBytesMax}`);
  });
}

export function readKeyFile(path: string): KeyObject {
  const text = readText(path);
  if (!text.text.includes('ENCRYPTED')) return readKey(text);
  throw new UsageError(
    `${path} is encrypted, and kvorum cert does not support passphrases: decrypt it first with ${shellCommand`openssl pkey -in ${path} -out <file>`}`,
  );
}

/** The file names, sorted. */
export function listFiles(directory: string): string[] {
  return withFileError(`read ${directory}`, () => readdirSync(directory).sort());
}

const fileModes = { secret: 0o600, open: 0o644 } as const;

type FileVisibility = keyof typeof fileModes;

/** Throws `UsageError` if the file exists. Never overwrites it, even with a concurrent writer. */
export function createFile(path: string, text: string, visibility: FileVisibility): void {
  withFileError(`create ${path}`, () => {
    const temporaryPath = writeTemporaryFile(path, text, visibility);
    try {
      linkSync(temporaryPath, path);
    } catch (error) {
      // Some file systems do not support hard links.
      if ((error as NodeJS.ErrnoException).code === 'EEXIST' || existsSync(path)) throw error;
      renameSync(temporaryPath, path);
    } finally {
      rmSync(temporaryPath, { force: true });
    }
    syncParentDirectory(path);
  });
}

export function replaceFile(path: string, text: string, visibility: FileVisibility): void {
  withFileError(`write ${path}`, () => {
    renameSync(writeTemporaryFile(path, text, visibility), path);
    syncParentDirectory(path);
  });
}

/** Replaces `to` if it exists. */
export function moveFile(from: string, to: string): void {
  withFileError(`replace ${to}`, () => {
    renameSync(from, to);
    syncParentDirectory(to);
  });
}

/** Writes and syncs a temporary file, whose name cannot be mistaken for a key or certificate. */
function writeTemporaryFile(path: string, text: string, visibility: FileVisibility): string {
  const temporaryPath = `${path}.${randomBytes(4).toString('hex')}.tmp`;
  const file = openSync(temporaryPath, 'wx', fileModes[visibility]);
  try {
    writeFileSync(file, text);
    fsyncSync(file);
  } catch (error) {
    rmSync(temporaryPath, { force: true });
    throw error;
  } finally {
    closeSync(file);
  }
  return temporaryPath;
}

function syncParentDirectory(path: string): void {
  // Windows cannot sync a directory. Its file systems order renames themselves.
  if (process.platform === 'win32') return;
  const directory = openSync(dirname(path), 'r');
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

function withFileError<T>(activity: string, action: () => T): T {
  try {
    return action();
  } catch (cause) {
    if (cause instanceof UsageError) throw cause;
    throw new UsageError(`cannot ${activity}: ${(cause as Error).message}`, { cause });
  }
}
