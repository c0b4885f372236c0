// Parses JSON that people edit. `JSON.parse` keeps only the last of two equal keys, and on Node 20 does not
// report the line of an error, so the text is scanned first.

/**
 * The deepest nesting allowed. It is far more than any configuration needs, and far less than the call stack
 * allows.
 */
const depthMax = 64;

const whitespace = /[ \t\r\n]*/y;
const stringPart = /[^"\\\u0000-\u001f]+|\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})/y;
const literal = /(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null)(?![\w.])/y;

/** Throws a `SyntaxError` whose message starts with `line L, column C: `. */
export function parseJsonStrictly(text: string): unknown {
  new JsonScanner(text).document();
  return JSON.parse(text);
}

class JsonScanner {
  private readonly text: string;
  private offset = 0;

  constructor(text: string) {
    this.text = text;
  }

  document(): void {
    this.value(0);
    this.skip(whitespace);
    if (this.offset < this.text.length) throw this.unexpected('the end of the file');
  }

  private value(depth: number): void {
    if (depth > depthMax) throw this.error(`values are nested more than ${depthMax} levels deep`);
    if (this.accept('{')) {
      const keyOffsets = new Map<string, number>();
      this.items('}', () => this.property(keyOffsets, depth));
    } else if (this.accept('[')) {
      this.items(']', () => this.value(depth + 1));
    } else if (this.peek() === '"') {
      this.string();
    } else if (!this.skip(literal)) {
      throw this.unexpected('a value');
    }
  }

  private items(close: string, item: () => void): void {
    if (this.accept(close)) return;
    for (;;) {
      item();
      if (this.accept(close)) return;
      if (!this.accept(',')) throw this.unexpected(`a comma or ${close}`);
      const commaOffset = this.offset - 1;
      if (this.peek() === close) throw this.error(`remove the comma before ${close}`, commaOffset);
    }
  }

  private property(keyOffsets: Map<string, number>, depth: number): void {
    if (this.peek() !== '"') throw this.unexpected('a key in double quotes');
    const start = this.offset;
    const key = this.string();
    const earlier = keyOffsets.get(key);
    if (earlier !== undefined) {
      const message = `duplicate key ${JSON.stringify(key)}, first used on line ${this.position(earlier).line}`;
      throw this.error(message, start);
    }
    keyOffsets.set(key, start);
    if (!this.accept(':')) throw this.unexpected('a colon');
    this.value(depth + 1);
  }

  private string(): string {
    const start = this.offset++;
    while (this.skip(stringPart));
    if (this.text[this.offset] === '\\') throw this.error('invalid escape; write a backslash as \\\\');
    if (this.text[this.offset] !== '"') throw this.unexpected('a closing double quote');
    return JSON.parse(this.text.slice(start, ++this.offset)) as string;
  }

  /** The next character that is not whitespace. */
  private peek(): string | undefined {
    this.skip(whitespace);
    return this.text[this.offset];
  }

  private accept(character: string): boolean {
    if (this.peek() !== character) return false;
    this.offset++;
    return true;
  }

  private skip(pattern: RegExp): boolean {
    pattern.lastIndex = this.offset;
    if (!pattern.test(this.text)) return false;
    this.offset = pattern.lastIndex;
    return true;
  }

  private unexpected(expected: string): SyntaxError {
    const rest = this.text.slice(this.offset, this.offset + 10);
    if (/^(?:\/[/*]|#)/.test(rest)) return this.error('JSON does not allow comments');
    return this.error(`expected ${expected}, found ${describeStart(rest)}`);
  }

  private error(message: string, offset = this.offset): SyntaxError {
    const { line, column } = this.position(offset);
    return new SyntaxError(`line ${line}, column ${column}: ${message}`);
  }

  private position(offset: number): { readonly line: number; readonly column: number } {
    const lines = this.text.slice(0, offset).split(/\r\n|\r|\n/);
    return { line: lines.length, column: (lines.at(-1)?.length ?? 0) + 1 };
  }
}

/**
 * Describes the start of the remaining text for an error message. A non-ASCII character is shown as its code
 * point, because a no-break space or a curly quote is easy to miss.
 */
function describeStart(rest: string): string {
  const codePoint = rest.codePointAt(0);
  if (codePoint === undefined) return 'the end of the file';
  if (/^[\r\n]/.test(rest)) return 'the end of the line';
  if (/^[!-~]/.test(rest)) return /^[ -~]+/.exec(rest)?.[0].trimEnd() ?? '';
  return `the character U+${codePoint.toString(16).toUpperCase().padStart(4, '0')}`;
}
