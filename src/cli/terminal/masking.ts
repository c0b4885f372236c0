// Keeps the credentials that a user has put into an argument or a variable out of all messages, whichever code repeats
// them.

import { findCredentials, maskCredentials } from '../../base/credentials.js';
import { escapeControls } from '../../base/escapes.js';

/** These variables hold keys and values of the store. */
const dataVariablePattern = /^KVORUM_(KEY|VALUE|PREVIOUS|GUARD|OUTER_GUARDS|LOCK_\w+)$/;

let credentials: readonly string[] = [];

/** From now on, `maskInput` masks the credentials in these words and in kvorum's variables. */
export function setMaskedInput(words: readonly string[]): void {
  const variables = Object.entries(process.env).flatMap(([name, value = '']) =>
    name.startsWith('KVORUM_') && !dataVariablePattern.test(name) ? [value] : [],
  );
  const found = [...words.map((word) => word.replace(/^--[\w-]+=/, '')), ...variables].flatMap(findCredentials);
  // A message may have escaped them.
  const forms = found.flatMap((secret) => [secret, escapeControls(secret), JSON.stringify(secret).slice(1, -1)]);
  credentials = [...new Set(forms)].sort((a, b) => b.length - a.length);
}

export function maskInput(message: string): string {
  return maskCredentials(message, credentials);
}
