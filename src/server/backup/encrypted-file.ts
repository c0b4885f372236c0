// Checks scheduled backups that the node cannot decrypt. Such a backup is verified before it is encrypted, and its
// name carries a digest of the encrypted bytes, which shows later that the file is still what was verified.

import { createHash, type Hash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { basename } from 'node:path';
import { findClusterId, readFileStart } from '../../backup/age-header.js';
import type { BackupHeader } from '../../backup/header.js';
import { KvorumError } from '../../base/errors.js';

/** What identifies a scheduled backup, encrypted or not. */
export type BackupOrigin = Pick<BackupHeader, 'clusterId' | 'savedMs'>;

const namePattern = /(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)(\d{3})Z-([0-9a-f]{16})\.backup\.age$/;

export function isEncryptedName(name: string): boolean {
  return namePattern.test(name);
}

/** The digest covers the date too, so a file under another backup's date does not match. */
export class FileDigest {
  private readonly hash: Hash = createHash('sha256');

  async *hashChunks(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    for await (const chunk of chunks) {
      this.hash.update(chunk);
      yield chunk;
    }
  }

  async hashFile(path: string, step: () => Promise<void>): Promise<void> {
    for await (const chunk of createReadStream(path, { highWaterMark: 1_048_576 }) as AsyncIterable<Buffer>) {
      this.hash.update(chunk);
      await step();
    }
  }

  /** The end of the file's name, which follows its date. */
  nameSuffix(savedMs: number): string {
    return `-${this.hash.update(String(savedMs)).digest('hex').slice(0, 16)}.backup.age`;
  }
}

/** Rejects with `CORRUPT` unless the file at `path` has the digest in `name`. */
export async function checkDigest(
  path: string,
  name: string,
  savedMs: number,
  step: () => Promise<void>,
): Promise<void> {
  const digest = new FileDigest();
  await digest.hashFile(path, step);
  if (name.endsWith(digest.nameSuffix(savedMs))) return;
  throw new KvorumError('CORRUPT', `${path} differs from the encrypted backup that was written`);
}

/** Reads the cluster from the file's header and the date from its name; `undefined` if either is missing. */
export async function readEncryptedOrigin(path: string): Promise<BackupOrigin | undefined> {
  const [nameEnd = ''] = namePattern.exec(basename(path)) ?? [];
  const savedMs = Date.parse(nameEnd.replace(namePattern, '$1-$2-$3T$4:$5:$6.$7Z'));
  const stream = createReadStream(path);
  try {
    const clusterId = findClusterId(await readFileStart((stream as AsyncIterable<Buffer>)[Symbol.asyncIterator]()));
    return clusterId === undefined || Number.isNaN(savedMs) ? undefined : { clusterId, savedMs };
  } finally {
    stream.destroy();
  }
}
