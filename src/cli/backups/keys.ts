// Reads the age keys that the command line names, and checks that a file named `*.age` is encrypted.

import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { checkIdentities, checkRecipients, identityPrefix } from '../../backup/encryption.js';
import { UsageError } from '../terminal/exit-codes.js';
import { printMessage } from '../terminal/output.js';
import type { IdentityFlags } from './key-options.js';

export interface RecipientFlags {
  readonly recipient?: readonly string[];
  readonly recipientsFile?: readonly string[];
}

const keyFileBytesMax = 131_072;

/**
 * The keys to encrypt the backup `file` to, or `undefined` if it is not to be encrypted. Throws `UsageError` or
 * `CONFIG`, also if the name of the file promises an encryption for which there is no key.
 */
export async function readRecipients(
  file: string | undefined,
  { recipient, recipientsFile = [] }: RecipientFlags,
): Promise<string[] | undefined> {
  if (recipient !== undefined) await checkRecipients(recipient, '--recipient');
  const listed: string[] = [];
  for (const path of recipientsFile) {
    const keys = await readKeyFile('--recipients-file', path);
    await checkRecipients(keys, `--recipients-file ${path}`);
    listed.push(...keys);
  }
  const recipients = [...(recipient ?? []), ...listed];
  if (recipientsFile.length > (recipient === undefined ? 1 : 0))
    await checkRecipients(recipients, 'all keys of --recipient and --recipients-file together');
  if (recipients.length > 0) return recipients;
  if (file === undefined || !hasAgeExtension(file)) return undefined;
  throw new UsageError(
    `${file} would not be encrypted, although its name ends with .age: give a public key with --recipient, --recipients-file or KVORUM_BACKUP_RECIPIENTS, or choose another name`,
  );
}

/** The keys of all files, and none without the option. Throws `UsageError` or `CONFIG`. */
export async function readIdentities({ identity = [] }: IdentityFlags): Promise<string[]> {
  const identities: string[] = [];
  for (const path of identity) {
    const keys = await readKeyFile('--identity', path);
    await checkIdentities(keys, `--identity ${path}`);
    identities.push(...keys);
  }
  return identities;
}

/** Warns if a file that is not encrypted has the name of one that is. */
export function warnIfNamedAsEncrypted(file: string): void {
  if (hasAgeExtension(file)) printMessage(`warning: ${file} is not encrypted, although its name ends with .age`);
}

/** Throws `UsageError` if the name of an export promises encryption. */
export function checkExportName(file: string | undefined): void {
  if (file === undefined || !hasAgeExtension(file)) return;
  throw new UsageError(
    `${file} would not be encrypted, although its name ends with .age: an export is plain text, so choose another name, or omit the file and pipe the output to age`,
  );
}

function hasAgeExtension(file: string): boolean {
  return file.toLowerCase().endsWith('.age');
}

/** The lines of the file, without comments and blank lines. The file may be a pipe. */
async function readKeyFile(flag: string, path: string): Promise<string[]> {
  if (path.includes(identityPrefix)) throw new UsageError(`${flag} takes the path of a file, not the key itself`);
  const bytes = await buffer(createReadStream(path, { end: keyFileBytesMax })).catch((error: unknown) => {
    throw new UsageError(`cannot read ${flag} ${path}: ${(error as Error).message}`);
  });
  if (bytes.length > keyFileBytesMax) {
    throw new UsageError(`${flag} ${path} is not a key file: it has more than ${keyFileBytesMax} bytes`);
  }
  const lines = bytes.toString().split('\n');
  return lines.map((line) => line.trim()).filter((line) => line !== '' && !line.startsWith('#'));
}
