// Streams the lines of a text that may not fit in memory. Errors include the file name and line number.

import { encodingOf, isWideText, wideTextMessage } from '../../base/file-text.js';
import { UsageError } from '../terminal/exit-codes.js';

/**
 * The maximum line length. It fits the largest key and value with every byte escaped as six characters. The
 * limit cannot be much higher: at 8 MiB the string pattern in entry-lines.ts overflows the stack.
 */
const lineBytesMax = 7 * 1_048_576;
const lineFeed = 0x0a;

/** Yields lines without their line feed. Throws `UsageError` on a read error or invalid UTF-8. */
export async function* readLines(source: AsyncIterable<unknown>, name: string): AsyncGenerator<string, void> {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  let number = 0;
  const decoded = (bytes: Uint8Array): string => {
    number++;
    let line: string;
    try {
      line = decoder.decode(bytes);
    } catch {
      throw new UsageError(`${name}, line ${number}: invalid UTF-8; save the file as UTF-8`);
    }
    if (number === 1 && isWideText(line)) throw new UsageError(`${name} ${wideTextMessage}`);
    return line;
  };
  let parts: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of toUtf8(source as AsyncIterable<Buffer>, name)) {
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

/** Converts UTF-16, which `>` writes in Windows PowerShell. */
async function* toUtf8(source: AsyncIterable<Buffer>, name: string): AsyncGenerator<Buffer, void> {
  let encoding: string | undefined;
  let decoder: InstanceType<typeof TextDecoder> | undefined;
  const convert = (chunk?: Buffer): Buffer => {
    try {
      return Buffer.from(decoder?.decode(chunk, { stream: chunk !== undefined }) ?? '');
    } catch {
      throw new UsageError(`${name}: invalid UTF-16; save the file as UTF-8`);
    }
  };
  for await (const chunk of source) {
    encoding ??= encodingOf(chunk);
    if (encoding !== 'utf-8') decoder ??= new TextDecoder(encoding, { fatal: true });
    yield decoder === undefined ? chunk : convert(chunk);
  }
  yield convert();
}
