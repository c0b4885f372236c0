// The lines of a text that may be longer than memory. Errors name the file and the line.

import { UsageError } from '../terminal/exit-codes.js';

/**
 * Room for the largest key and value, every byte as six characters. Not much more: at 8 MiB of text the
 * pattern of entry-lines.ts runs out of stack.
 */
const lineBytesMax = 7 * 1_048_576;
const lineFeed = 0x0a;

/** Without their ends. Throws `UsageError` for what cannot be read, or is no text in UTF-8. */
export async function* linesOf(source: AsyncIterable<unknown>, name: string): AsyncGenerator<string, void> {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  let number = 0;
  const decoded = (bytes: Uint8Array): string => {
    number++;
    try {
      return decoder.decode(bytes);
    } catch {
      throw new UsageError(`${name}, line ${number}: invalid UTF-8; save the file as UTF-8`);
    }
  };
  let parts: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of source as AsyncIterable<Buffer>) {
      let from = 0;
      for (let end = chunk.indexOf(lineFeed); end >= 0; end = chunk.indexOf(lineFeed, from)) {
        yield decoded(Buffer.concat([...parts, chunk.subarray(from, end)]));
        parts = [];
        bytes = 0;
        from = end + 1;
      }
      parts.push(chunk.subarray(from));
      bytes += chunk.length - from;
      if (bytes > lineBytesMax) {
        throw new UsageError(`${name}, line ${number + 1}: the line is longer than ${lineBytesMax} bytes`);
      }
    }
  } catch (error) {
    if (!(error instanceof Error) || !('syscall' in error)) throw error;
    throw new UsageError(`cannot read ${name}: ${error.message}`);
  }
  if (bytes > 0) yield decoded(Buffer.concat(parts));
}
