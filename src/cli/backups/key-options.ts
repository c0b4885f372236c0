// The options that name the age keys of encrypted backups. `keys.ts` reads and validates the keys.

import { Option } from 'commander';
import { parseNonEmpty } from '../terminal/options.js';

export interface IdentityFlags {
  readonly identity?: readonly string[];
}

/** The parser accepts any text, because Commander would print a private key that was given by mistake. */
export function recipientOption(flags: string, description: string): Option {
  return new Option(flags, `${description} (age1...); repeat the option, or separate several by commas`)
    .env('KVORUM_BACKUP_RECIPIENTS')
    .argParser((text, earlier: string[] = []) => [...earlier, ...text.split(',').map((part) => part.trim())]);
}

export function recipientsFileOption(): Option {
  const text = 'encrypt the backup to the age public keys in this file; repeat the option for several files';
  return new Option('--recipients-file <file>', text).argParser(appendPath);
}

export function identityOption(description = 'decrypt encrypted backups'): Option {
  const text = `${description} with the age private keys in this file; repeat the option to try several files`;
  return new Option('--identity <file>', text).env('KVORUM_BACKUP_IDENTITY').argParser(appendPath);
}

function appendPath(path: string, earlier: readonly string[] = []): string[] {
  return [...earlier, parseNonEmpty(path)];
}
