// The options that name the age keys of encrypted backups. `keys.ts` reads and validates the keys.

import { Option } from 'commander';
import { parseNonEmpty } from '../terminal/options.js';

export interface IdentityFlags {
  readonly identity?: string;
}

/** The parser accepts any text, because Commander would print a private key that was given by mistake. */
export function recipientOption(flags: string, description: string): Option {
  return new Option(flags, `${description} (age1...); repeat the option, or separate several by commas`)
    .env('KVORUM_BACKUP_RECIPIENTS')
    .argParser((text, earlier: string[] = []) => [...earlier, ...text.split(',').map((part) => part.trim())]);
}

export function identityOption(description = 'decrypt encrypted backups'): Option {
  return new Option('--identity <file>', `${description} with the age private keys in this file`)
    .env('KVORUM_BACKUP_IDENTITY')
    .argParser(parseNonEmpty);
}
