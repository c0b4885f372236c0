// Parses JSON that people edit or that callers send. `JSON.parse` keeps only the last of two equal keys, rounds
// large integers, and has no limits.

/**
 * The deepest nesting allowed. It is far more than any configuration needs, and far less than the call stack
 * allows.
 */
const depthMax = 64;

const whitespacePattern = /[ \t\r\n]*/y;
const stringPartPattern = /[^"\\\u0000-\u001f]+|\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})/y;
const literalPattern = /(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null)(?![\w.])/y;

export interface JsonOptions {
  /** The most values, at all levels together. More throw a `RangeError`. Default: no limit. */
  readonly valuesMax?: number;
  /** The most properties of one object. More throw a `RangeError`. Default: no limit. */
  readonly propertiesMax?: number;
  /** Converts a number, given as it was written. Default: `Number`. */
  readonly parseNumber?: (written: string) => unknown;
}

/** Throws a `SyntaxError` whose message starts with `line L, column C: `. */
export function parseJsonStrictly(text: string, options: JsonOptions = {}): unknown {
  return new JsonParser(text, options).parseDocument();
}

class JsonParser {
  private readonly text: string;
  private readonly options: JsonOptions;
  private offset = 0;
  private valueCount = 0;

  constructor(text: string, options: JsonOptions) {
    this.text = text;
    this.options = options;
  }

  parseDocument(): unknown {
    const value = this.parseValue(0);
    this.skip(whitespacePattern);
    if (this.offset < this.text.length) throw this.syntaxError('the end of the file');
    return value;
  }

  private parseValue(depth: number): unknown {
    const { valuesMax = Infinity, parseNumber = Number } = this.options;
    if (depth > depthMax) throw this.createError(`values are nested more than ${depthMax} levels deep`);
    if (++this.valueCount > valuesMax) throw new RangeError(`it has more than ${valuesMax} values`);
    if (this.consumeIf('{')) {
      const keyOffsets = new Map<string, number>();
      const properties: [string, unknown][] = [];
      this.parseItems('}', () => properties.push(this.parseProperty(keyOffsets, depth)));
      // Unlike an assignment, this makes `__proto__` an ordinary property.
      return Object.fromEntries(properties);
    }
    if (this.consumeIf('[')) {
      const items: unknown[] = [];
      this.parseItems(']', () => items.push(this.parseValue(depth + 1)));
      return items;
    }
    if (this.peek() === '"') return this.parseString();
    const start = this.offset;
    if (!this.skip(literalPattern)) throw this.syntaxError('a value');
    const written = this.text.slice(start, this.offset);
    return /^[tfn]/.test(written) ? JSON.parse(written) : parseNumber(written);
  }

  private parseItems(close: string, item: () => void): void {
    if (this.consumeIf(close)) return;
    for (;;) {
      item();
      if (this.consumeIf(close)) return;
      if (!this.consumeIf(',')) throw this.syntaxError(`a comma or ${close}`);
      const commaOffset = this.offset - 1;
      if (this.peek() === close) throw this.createError(`remove the comma before ${close}`, commaOffset);
    }
  }

  private parseProperty(keyOffsets: Map<string, number>, depth: number): [string, unknown] {
    if (this.peek() !== '"') throw this.syntaxError('a key in double quotes');
    const start = this.offset;
    const key = this.parseString();
    const earlier = keyOffsets.get(key);
    if (earlier !== undefined) {
      const message = `duplicate key ${JSON.stringify(key)}, first used on line ${this.lineAndColumnAt(earlier).line}`;
      throw this.createError(message, start);
    }
    const { propertiesMax = Infinity } = this.options;
    if (keyOffsets.set(key, start).size > propertiesMax)
      throw new RangeError(`an object has more than ${propertiesMax} properties`);
    if (!this.consumeIf(':')) throw this.syntaxError('a colon');
    return [key, this.parseValue(depth + 1)];
  }

  private parseString(): string {
    const start = this.offset++;
    while (this.skip(stringPartPattern));
    if (this.text[this.offset] === '\\') throw this.createError('invalid escape; write a backslash as \\\\');
    if (this.text[this.offset] !== '"') throw this.syntaxError('a closing double quote');
    return JSON.parse(this.text.slice(start, ++this.offset)) as string;
  }

  /** The next character that is not whitespace. */
  private peek(): string | undefined {
    this.skip(whitespacePattern);
    return this.text[this.offset];
  }

  private consumeIf(character: string): boolean {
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

  private syntaxError(expected: string): SyntaxError {
    const rest = this.text.slice(this.offset, this.offset + 10);
    if (/^(?:\/[/*]|#)/.test(rest)) return this.createError('JSON does not allow comments');
    return this.createError(`expected ${expected}, found ${describeUnexpectedText(rest)}`);
  }

  private createError(message: string, offset = this.offset): SyntaxError {
    const { line, column } = this.lineAndColumnAt(offset);
    return new SyntaxError(`line ${line}, column ${column}: ${message}`);
  }

  private lineAndColumnAt(offset: number): { readonly line: number; readonly column: number } {
    const { text } = this;
    let line = 1;
    let lineStart = 0;
    for (let at = 0; at < offset; at++) {
      if (text[at] !== '\n' && (text[at] !== '\r' || text[at + 1] === '\n')) continue;
      line++;
      lineStart = at + 1;
    }
    return { line, column: offset - lineStart + 1 };
  }
}

/**
 * Describes the start of the remaining text for an error message. A non-ASCII character is shown as its code
 * point, because a no-break space or a curly quote is easy to miss.
 */
function describeUnexpectedText(rest: string): string {
  const codePoint = rest.codePointAt(0);
  if (codePoint === undefined) return 'the end of the file';
  if (/^[\r\n]/.test(rest)) return 'the end of the line';
  if (/^[!-~]/.test(rest)) return /^[ -~]+/.exec(rest)?.[0].trimEnd() ?? '';
  return `the character U+${codePoint.toString(16).toUpperCase().padStart(4, '0')}`;
}
