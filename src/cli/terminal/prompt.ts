// Prompts the user for a line of input on the terminal.

import { createInterface } from 'node:readline/promises';

/** Returns the typed line, or an empty string on Ctrl-D. Ctrl-C ends the process as usual. */
export async function ask(question: string): Promise<string> {
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  // Readline intercepts Ctrl-C, and does not settle `question` when its input closes, so both are handled
  // here.
  const closed = new Promise<string>((resolve) => terminal.once('close', () => resolve('')));
  terminal.once('SIGINT', () => process.kill(process.pid, 'SIGINT'));
  try {
    return (await Promise.race([terminal.question(question), closed])).trim();
  } finally {
    terminal.close();
  }
}
