// Encodes a large JSON document without ever holding it, or one of its large values, in a string.
//
// `JSON.stringify` of a whole response makes several strings of that size. V8 moves a large string that is alive during
// a young collection to the old generation, where it stays until a full collection. So the document is stringified in
// small pieces, which die young, and each is written to a reused buffer.

/**
 * The length of a piece, before escapes. It is well below 128 KiB, from which V8 treats a string as a large object. It
 * is a multiple of three, so that only the last piece of base64 has padding.
 */
const pieceLength = 48 * 1_024;
/** About what a field or an item takes apart from its text: a name, a number and punctuation. */
const fieldOverheadLength = 16;

const scratchBytes = 2 * 1_048_576;
/** Holds the document that is being written. All writers share it, because each finishes synchronously. */
let scratch: Buffer | undefined;

type TextEncoding = 'utf8' | 'base64';

/** Bytes that stand for a string in a document. */
class LongText {
  readonly bytes: Buffer;
  readonly encoding: TextEncoding;

  constructor(bytes: Buffer, encoding: TextEncoding) {
    this.bytes = bytes;
    this.encoding = encoding;
  }

  toJSON(): string {
    return this.bytes.toString(this.encoding);
  }
}

/** Stands for `bytes.toString(encoding)` in a document. For `utf8`, the bytes must be valid UTF-8. */
export function toJsonText(bytes: Buffer, encoding: TextEncoding): string | LongText {
  return bytes.length > pieceLength ? new LongText(bytes, encoding) : bytes.toString(encoding);
}

export interface JsonOutput {
  /** Appends text as it is. */
  text(text: string): void;
  /** Appends what `JSON.stringify` returns for plain objects, arrays, primitives and the results of `toJsonText`. */
  json(value: unknown): void;
}

/**
 * Returns what `write` appends: as a string if it is short, and otherwise as UTF-8. `write` must not call this
 * function. `escape` is applied to each piece of JSON, and a piece never ends within a character.
 */
export function writeJson(write: (output: JsonOutput) => void, escape?: (json: string) => string): string | Buffer {
  const writer = new JsonWriter(escape);
  write(writer);
  return writer.end();
}

/** Like `writeJson`, but always returns UTF-8. */
export function writeJsonBytes(write: (output: JsonOutput) => void, escape?: (json: string) => string): Buffer {
  const written = writeJson(write, escape);
  return typeof written === 'string' ? Buffer.from(written) : written;
}

class JsonWriter implements JsonOutput {
  private readonly escape: ((json: string) => string) | undefined;
  private pendingText = '';
  private buffer: Buffer | undefined;
  private usedBytes = 0;

  constructor(escape: JsonWriter['escape']) {
    this.escape = escape;
  }

  text(text: string): void {
    if (this.pendingText.length + text.length < pieceLength / 4) {
      this.pendingText += text;
      return;
    }
    // Joining the two would copy them once more.
    this.append(this.pendingText);
    this.append(text);
    this.pendingText = '';
  }

  json(value: unknown): void {
    if (!isObject(value) || estimateLength(value) <= pieceLength) this.text(this.stringify(value));
    else if (value instanceof LongText) this.writeLongText(value);
    else if (Array.isArray(value)) this.writeArray(value);
    else this.writeObject(value);
  }

  end(): string | Buffer {
    if (this.buffer === undefined) return this.pendingText;
    return Buffer.from(this.append(this.pendingText).subarray(0, this.usedBytes));
  }

  private stringify(value: unknown): string {
    const json = JSON.stringify(value);
    return this.escape === undefined ? json : this.escape(json);
  }

  private writeLongText({ bytes, encoding }: LongText): void {
    this.text('"');
    for (let start = 0, end = 0; start < bytes.length; start = end) {
      end = Math.min(start + pieceLength, bytes.length);
      while (encoding === 'utf8' && isContinuationByte(bytes[end] ?? 0)) end++;
      const piece = bytes.toString(encoding, start, end);
      this.text(encoding === 'base64' ? piece : this.stringify(piece).slice(1, -1));
    }
    this.text('"');
  }

  private writeArray(items: readonly unknown[]): void {
    for (let start = 0, end = 0; start < items.length; start = end) {
      this.text(start === 0 ? '[' : ',');
      for (let length = 0; end < items.length; end++) {
        length += estimateLength(items[end]);
        if (length > pieceLength) break;
      }
      if (end === start) this.json(items[end++]);
      else this.text(this.stringify(items.slice(start, end)).slice(1, -1));
    }
    this.text(']');
  }

  private writeObject(object: object): void {
    let separator = '';
    this.text('{');
    for (const [name, field] of Object.entries(object)) {
      if (field === undefined) continue;
      this.text(`${separator}${this.stringify(name)}:`);
      this.json(field);
      separator = ',';
    }
    this.text('}');
  }

  /** Writes the text to the buffer, and returns the buffer. */
  private append(text: string): Buffer {
    let buffer = this.buffer ?? (scratch ??= Buffer.allocUnsafeSlow(scratchBytes));
    // A UTF-16 code unit takes at most three bytes.
    const neededBytes = this.usedBytes + 3 * text.length;
    if (neededBytes > buffer.length) {
      const larger = Buffer.allocUnsafeSlow(2 * neededBytes);
      buffer.copy(larger, 0, 0, this.usedBytes);
      buffer = larger;
    }
    this.usedBytes += buffer.write(text, this.usedBytes);
    this.buffer = buffer;
    return buffer;
  }
}

/** About the length of the value's JSON. It stops counting once that exceeds a piece. */
function estimateLength(value: unknown): number {
  if (!isObject(value)) return fieldOverheadLength + (typeof value === 'string' ? value.length : 0);
  if (value instanceof LongText) return value.bytes.length;
  let length = fieldOverheadLength;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length && length <= pieceLength; at++) length += estimateLength(value[at]);
  } else {
    for (const name in value) length += estimateLength((value as Record<string, unknown>)[name]);
  }
  return length;
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

function isContinuationByte(byte: number): boolean {
  return (byte & 0xc0) === 0x80;
}
