// Reads the age keys that the command line names.

import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { checkIdentities, checkRecipients, identityPrefix } from '../../backup/encryption.js';
import { UsageError } from '../terminal/exit-codes.js';
import type { IdentityFlags } from './key-options.js';

export interface RecipientFlags {
  readonly recipient?: readonly string[];
  readonly recipientsFile?: string;
}

const keyFileBytesMax = 131_072;

/** Returns `undefined` if the backup is not to be encrypted. Throws `UsageError` or `CONFIG`. */
export async function readRecipients({ recipient, recipientsFile }: RecipientFlags): Promise<string[] | undefined> {
  if (recipient !== undefined) await checkRecipients(recipient, '--recipient');
  if (recipientsFile === undefined) return recipient && [...recipient];
  const listed = await readKeyFile('--recipients-file', recipientsFile);
  await checkRecipients(listed, `--recipients-file ${recipientsFile}`);
  return [...(recipient ?? []), ...listed];
}

/** Returns no identities without the option. Throws `UsageError` or `CONFIG`. */
export async function readIdentities({ identity }: IdentityFlags): Promise<string[]> {
  if (identity === undefined) return [];
  const identities = await readKeyFile('--identity', identity);
  await checkIdentities(identities, `--identity ${identity}`);
  return identities;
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
