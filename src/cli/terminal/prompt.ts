// Prompts the user for a line of input on the terminal.

import { createInterface, type Interface } from 'node:readline/promises';
import { Writable } from 'node:stream';

/** Returns the typed line, or an empty string on Ctrl-D. Ctrl-C ends the process as usual. */
export async function promptLine(question: string): Promise<string> {
  return (await readLine(createInterface({ input: process.stdin, output: process.stderr }), question)).trim();
}

/** Like `promptLine`, but does not echo or trim the line. */
export async function promptSecret(question: string): Promise<string> {
  const output = new Writable({ write: (_chunk, _encoding, done) => done() });
  // Creating the interface turns the terminal's echo off, so do it before printing the question.
  const terminal = createInterface({ input: process.stdin, output, terminal: true, historySize: 0 });
  process.stderr.write(question);
  const line = await readLine(terminal, '');
  process.stderr.write('\n');
  return line;
}

async function readLine(terminal: Interface, question: string): Promise<string> {
  // Readline intercepts Ctrl-C, and does not settle `question` when its input closes, so both are handled
  // here.
  const closed = new Promise<string>((resolve) => terminal.once('close', () => resolve('')));
  terminal.once('SIGINT', () => process.kill(process.pid, 'SIGINT'));
  try {
    return await Promise.race([terminal.question(question), closed]);
  } finally {
    terminal.close();
  }
}
