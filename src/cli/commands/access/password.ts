// Reads a password from the terminal or from stdin. It is never an argument, because every user on the machine
// can read command lines.

import { decodeFileText } from '../../../base/file-text.js';
import { UsageError } from '../../terminal/exit-codes.js';
import { readStdin } from '../../terminal/options.js';
import { promptSecret } from '../../terminal/prompt.js';

/** On a terminal, a new password is typed twice. From stdin, it is one line. Throws `UsageError`. */
export async function readPassword(user: string, kind: 'new' | 'current'): Promise<string> {
  const password = process.stdin.isTTY ? await promptPassword(user, kind) : decodePasswordLine(await readStdin());
  if (password === '') throw new UsageError('no password was given; type it at the prompt, or pass it on stdin');
  return password;
}

async function promptPassword(user: string, kind: 'new' | 'current'): Promise<string> {
  if (kind === 'current') return promptSecret(`Password for ${user}: `);
  const password = await promptSecret(`New password for ${user}: `);
  if (password === '' || password === (await promptSecret('Repeat it: '))) return password;
  throw new UsageError('the two passwords differ; nothing was changed');
}

function decodePasswordLine(bytes: Uint8Array): string {
  let line: string;
  try {
    line = decodeFileText(bytes).replace(/[\r\n]+$/, '');
  } catch {
    throw new UsageError('the password on stdin is not UTF-8 text');
  }
  if (/[\r\n]/.test(line)) throw new UsageError('stdin has several lines; pass only the password');
  return line;
}
